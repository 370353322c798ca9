/** The loops of a primary and of a standby, with a model of the standby's cache. */
import { expect, test } from "bun:test";
import { HotBlocksLoop } from "../../../../src/agent/replication/hot-blocks-loop.ts";
import { WarmLoop } from "../../../../src/agent/replication/warm-loop.ts";
import { ok } from "../../../../src/base/result.ts";
import type { AdjacentBlocks, FileRange } from "../../../../src/cluster/replication/hot-blocks.ts";
import { clusterState, id, member, primary, reign, SHORT_SPEC, standby } from "../../../support/situation.ts";

const BLOCK = 8_192;
const STATE = clusterState({ spec: { ...SHORT_SPEC, cache: { warmStandbys: true } } });

/** Each file has three blocks, one in each tier. */
function world(fileCount: number, roomBytes = Infinity) {
  const seen = { nowMs: 0, turnover: 0, lists: 0, reads: [] as string[], onRead: () => {} };
  const cached = new Map<string, number>();
  const clock = {
    nowMs: () => seen.nowMs,
    wallMs: () => seen.nowMs,
    sleep: async (ms: number) => {
      seen.nowMs += ms;
    },
  };
  const parts = Array.from({ length: fileCount }, (_, n) => ({
    path: `f${n}`,
    offset: 0,
    blockBytes: BLOCK,
  }));
  const supervisorWith = (bitsOf: (path: string) => number) => ({
    request: async (asked: { parts?: FileRange[]; path: string; runs?: AdjacentBlocks[] }) => {
      for (const { offset } of asked.runs ?? []) {
        seen.reads.push(`${asked.path}:${offset / BLOCK}`);
        cached.set(asked.path, bitsOf(asked.path) | (1 << (offset / BLOCK)));
        seen.onRead();
      }
      const found = asked.parts?.map(({ path }) => ({ blockCount: 3, cached: bitsOf(path).toString(16) }));
      return { ok: true, found, roomBytes };
    },
  });
  const consensus = {
    state: STATE,
    get observations(): ReadonlyMap<string, object> {
      return new Map([[id("m1"), { status: lister.reports() }]]);
    },
  };
  const lister: HotBlocksLoop = new HotBlocksLoop({
    selfId: id("m1"),
    consensus,
    clock,
    status: () => ({ postgres: { ...primary(1, ["m2"]), isEstablished: true } }),
    supervisor: supervisorWith(() => 7),
    probe: { turnover: async () => seen.turnover },
    listBuffers: async () => {
      seen.lists += 1;
      return { parts: parts.map((part) => ({ ...part, tiers: ["1", "2"] })), bufferCount: 2 * fileCount };
    },
  } as never);
  const reader = new WarmLoop({
    selfId: id("m2"),
    consensus,
    clock,
    status: () => ({ postgres: standby() }),
    supervisor: supervisorWith((path) => cached.get(path) ?? 0),
    ask: async (_: unknown, _call: unknown, { from }: { from: number }) => ok(lister.fileRangesFrom(from)),
  } as never);
  return { seen, cached, consensus, lister, reader };
}

test("an idle primary lists once, and a standby that has everything reads nothing", async () => {
  const { seen, lister, reader } = world(128);
  for (const turnover of [0, 5, 9]) {
    seen.turnover = turnover;
    await lister.iterate();
    await reader.iterate();
    seen.nowMs += 60_000;
  }
  expect([seen.lists, seen.reads.length]).toEqual([1, 3 * 128]);
  seen.turnover = 1_000;
  await lister.iterate();
  expect(seen.lists).toBe(2);
});

test("a primary lists nothing that no standby would read", async () => {
  const { seen, consensus, lister } = world(1);
  const excluded = { ...member("m2"), tags: { ...member("m2").tags, isNoFailover: true } };
  consensus.state = { ...STATE, members: [member("m1"), excluded, member("m3", { kind: "witness" })] };
  await lister.iterate();
  expect(seen.lists).toBe(0);
});

test("a switchover renews only an old list", async () => {
  const { seen, consensus, lister } = world(1);
  await lister.iterate();
  consensus.state = { ...STATE, switchover: { operationId: "s", epoch: reign().epoch, targetId: id("m2") } };
  const listsAt = async (nowMs: number) => {
    Object.assign(seen, { nowMs, turnover: nowMs });
    await lister.iterate();
    return seen.lists;
  };
  expect([await listsAt(30_000), await listsAt(90_000)]).toEqual([1, 2]);
});

test("a standby reads the hottest blocks first, at its pace and within its memory", async () => {
  const { seen, lister, reader } = world(2, 4 * BLOCK);
  await lister.iterate();
  await reader.iterate();
  expect([seen.reads, seen.nowMs]).toEqual([["f0:0", "f1:0", "f0:1"], 3]);
  expect(reader.reports().cache).toMatchObject({ cachedBytes: 3 * BLOCK, isMemoryShort: true });
});

test("after an eviction, cached blocks are read again only now and then", async () => {
  const { seen, cached, lister, reader } = world(1);
  await lister.iterate();
  const readsAfterEviction = async () => {
    cached.set("f0", 3);
    await reader.iterate();
    return seen.reads.splice(0);
  };
  expect(await readsAfterEviction()).toEqual(["f0:0", "f0:1", "f0:2"]);
  expect(await readsAfterEviction()).toEqual(["f0:2"]);
});

test("a promoted standby finishes only the hottest tier", async () => {
  const { seen, consensus, lister, reader } = world(2);
  await lister.iterate();
  seen.onRead = () => {
    consensus.state = { ...STATE, reign: reign({ primaryId: id("m2") }) };
  };
  await reader.iterate();
  expect([seen.reads, reader.reports().cache]).toEqual([["f0:0", "f1:0"], null]);
});
