import { expect, test } from "bun:test";
import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { BarrierResult } from "../../../src/cluster/consensus.ts";
import { type ReadPorts, Reads } from "../../../src/consensus/reads.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, M2 } from "../store/sample.ts";

const index = (value: number) => value as LogIndex;

/** Every promise that is settled has told so. */
const settled = () => new Promise<void>((resolve) => setImmediate(resolve));

function world(ports: Partial<ReadPorts> = {}, countMax = 10) {
  const at = { leader: null as MemberId | null | undefined, applied: 0 };
  const asked: number[] = [];
  const reads = new Reads(
    {
      leader: () => at.leader,
      appliedIndex: () => index(at.applied),
      requestLocalIndex: (id) => {
        asked.push(id);
        return null;
      },
      requestLeaderIndex: () => Promise.reject(new Error("gone")),
      ...ports,
    },
    countMax,
  );
  const add = (deadlineMs = 60_000) =>
    new Promise<BarrierResult>((resolve) => reads.add(deadlineMs, resolve));
  return { at, asked, reads, add };
}

test("a read waits until everything that was committed before it is applied here", async () => {
  const { at, asked, reads, add } = world();
  at.applied = 4;
  const read = add();
  expect(asked).toEqual([1]);
  reads.onLocalReadIndexes([{ id: 1, index: index(6) }]);
  await settled();
  at.applied = 5;
  reads.onRaftStatusChanged();
  expect(await Promise.race([read, Promise.resolve("waits")])).toBe("waits");
  at.applied = 7;
  reads.onRaftStatusChanged();
  expect(await read).toEqual({ kind: "reached", index: index(7) });
});

test("reads that arrive during a question to the leader share the next one, never the present one", async () => {
  const { at, asked, reads, add } = world();
  at.applied = 9;
  const first = add();
  const later = [add(), add()];
  expect(asked).toEqual([1]);
  reads.onLocalReadIndexes([{ id: 1, index: index(5) }]);
  expect((await first).kind).toBe("reached");
  await settled();
  expect(asked).toEqual([1, 2]);
  reads.onLocalReadIndexes([{ id: 2, index: index(5) }]);
  expect((await Promise.all(later)).map(({ kind }) => kind)).toEqual(["reached", "reached"]);
});

test("a failed attempt is repeated under another number, and a late answer to the first confirms nothing", async () => {
  const { at, asked, reads, add } = world();
  const read = add();
  reads.onLocalReadIndexes([{ id: 1, index: null }]);
  while (asked.length < 2) await settled();
  expect(asked).toEqual([1, 2]);
  reads.onLocalReadIndexes([{ id: 1, index: index(0) }]);
  expect(await Promise.race([read, settled().then(() => "waits")])).toBe("waits");
  reads.onLocalReadIndexes([{ id: 2, index: index(3) }]);
  await settled();
  at.applied = 3;
  reads.onRaftStatusChanged();
  expect((await read).kind).toBe("reached");
});

test("after a change of the leader the new one is asked, and late answers of the old one do not count", async () => {
  const answers = new Map<MemberId, (value: LogIndex) => void>();
  const { at, reads, add } = world({
    requestLeaderIndex: (leader) => new Promise((resolve) => answers.set(leader, resolve)),
  });
  at.leader = M1;
  at.applied = 10;
  const read = add();
  at.leader = M2;
  reads.onRaftStatusChanged();
  answers.get(M1)?.(index(1));
  expect(await Promise.race([read, settled().then(() => "waits")])).toBe("waits");
  while (!answers.has(M2)) await settled();
  answers.get(M2)?.(index(10));
  expect(await read).toEqual({ kind: "reached", index: index(10) });
});

test("without an answer in time a read is unknown, with the reason", async () => {
  const nobody = world();
  nobody.at.leader = undefined;
  expect(await nobody.add(1)).toEqual({ kind: "unknown", reason: wording("reads-no-leader-is-known") });
  const gone = world();
  gone.at.leader = M2;
  expect(await gone.add(1)).toEqual({ kind: "unknown", reason: "gone" });
  const refused = world({ requestLocalIndex: () => "too many" });
  expect(await refused.add(1)).toEqual({ kind: "unknown", reason: "too many" });
});

test("too many waiting reads are refused, and closing answers the remaining ones", async () => {
  const { reads, add } = world({}, 2);
  const waiting = [add(), add()];
  expect(await add()).toMatchObject({
    kind: "unknown",
    reason: expect.stringContaining(wording("overloaded-reads-of-this-member")),
  });
  const forOther = reads.indexForOther().then(
    () => "answered",
    (error: Error) => error.message,
  );
  reads.close();
  expect((await Promise.all(waiting)).every(({ kind }) => kind === "unknown")).toBe(true);
  expect(await forOther).toContain(wording("leadership-was-lost"));
});
