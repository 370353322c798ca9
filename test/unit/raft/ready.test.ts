import { describe, expect, test } from "bun:test";
import { AssertionError } from "../../../src/base/assert.ts";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import type { Engine, Ready } from "../../../src/raft/engine/engine.ts";
import type { MessageBody } from "../../../src/raft/engine/state.ts";
import { Bench, config, id, M1, M2, M3 } from "../../support/consensus/raft-bench.ts";
import { wording } from "../../support/wording/wording.ts";

const LATE = wording("what-was-handed-out");

function leaderWithWork(): { readonly bench: Bench; readonly ready: Ready | null } {
  const bench = new Bench().becomeLeader().acknowledgeAll();
  bench.engine.propose([new Uint8Array(1)]);
  return { bench, ready: bench.engine.ready() };
}

describe("the work that the engine returns", () => {
  test("is returned once: afterwards there is nothing to do", () => {
    const { bench, ready } = leaderWithWork();
    expect(ready).toMatchObject({ entries: [{ index: 2 }], committed: [] });
    bench.persist(ready);
    expect(bench.engine.ready()).toBeNull();
    bench.acknowledge(M2, 2);
    expect(bench.store.commands.map(({ index }) => Number(index))).toEqual([2]);
    expect(bench.engine.ready()).toBeNull();
  });

  const calls: readonly { readonly name: string; readonly call: (engine: Engine) => unknown }[] = [
    { name: "tick", call: (engine) => engine.tick() },
    {
      name: "step",
      call: (engine) => engine.step({ type: "timeout-now", from: M2, to: M1, term: 1 as Term }),
    },
    { name: "propose", call: (engine) => engine.propose([]) },
    { name: "changeConfig", call: (engine) => engine.changeConfig({ voters: [M1], learners: [] }) },
    { name: "readIndex", call: (engine) => engine.readIndex(1) },
    { name: "transferLeadership", call: (engine) => engine.transferLeadership(null) },
    { name: "campaign", call: (engine) => engine.campaign() },
    { name: "reportSnapshotEnded", call: (engine) => engine.reportSnapshotEnded(M2) },
    { name: "reportUnreachable", call: (engine) => engine.reportUnreachable(M2) },
    { name: "reportProcessExited", call: (engine) => engine.reportProcessExited(M2) },
    { name: "compactedTo", call: (engine) => engine.compactedTo(id(1, 1)) },
    { name: "ready", call: (engine) => engine.ready() },
  ];

  test.each(calls)("must be durable before anything else happens: $name", ({ call }) => {
    const { bench, ready } = leaderWithWork();
    expect(() => call(bench.engine)).toThrow(LATE);
    bench.persist(ready);
    expect(() => call(bench.engine)).not.toThrow();
  });

  test("is confirmed once, and nothing else can be confirmed", () => {
    const { bench, ready } = leaderWithWork();
    bench.persist(ready);
    expect(() => bench.engine.persisted()).toThrow(wording("only-what-was-handed-out"));
  });

  test("marks a leader's appends as sendable before the write, and everything else as not", () => {
    const leader = leaderWithWork().ready;
    expect(leader?.urgent.map(({ type, to }) => `${type} ${to}`)).toEqual(["append m2", "append m3"]);
    expect(leader?.messages).toEqual([]);
    const follower = new Bench().step(M2, 1, { type: "vote", last: id(0, 0), isTransfer: true });
    follower.step(M2, 1, { type: "append", previous: id(0, 0), entries: [], commit: 0 as LogIndex });
    const answers = follower.engine.ready();
    expect(answers?.urgent).toEqual([]);
    expect(answers?.messages.map(({ type }) => type)).toEqual(["vote-response", "append-response"]);
    const candidate = new Bench().losePatience();
    candidate.take();
    candidate.step(M2, 1, { type: "pre-vote-response", isGranted: true });
    const votes = candidate.engine.ready();
    expect(votes?.urgent).toEqual([]);
    expect(votes?.messages.map(({ type, to }) => `${type} ${to}`)).toEqual(["vote m2", "vote m3"]);
  });

  test("is empty if nothing happened", () => {
    const bench = new Bench();
    expect(bench.engine.ready()).toBeNull();
    bench.engine.tick();
    expect(bench.engine.ready()).toBeNull();
  });

  test("contains a plain copy of what a leader knows of the followers, which does not change later", () => {
    const bench = new Bench({ learners: [M3], voters: [M1, M2] }).becomeLeader().acknowledgeAll();
    const before = bench.status;
    const copy = structuredClone(before);
    expect(before.followers).toEqual([
      { id: M2, matchIndex: 1 as LogIndex, isActive: true, state: "replicate", isCaughtUp: true },
      { id: M3, matchIndex: 1 as LogIndex, isActive: true, state: "replicate", isCaughtUp: true },
    ]);
    bench.propose("x");
    bench.acknowledgeAll();
    expect(before).toEqual(copy);
    expect(bench.status).toMatchObject({ lastIndex: 2, followers: [{ matchIndex: 2 }, { matchIndex: 2 }] });
  });
});

describe("the engine stops at what cannot be", () => {
  const UNKNOWN = { type: "gossip" } as unknown as MessageBody;
  const SNAPSHOT = {
    type: "snapshot",
    meta: { ...id(9, 1), config: { index: 0 as LogIndex, config: config([M1]) } },
  } as const;

  test.each<[string, () => unknown]>([
    ["a tick in which no time has passed", () => new Bench().engine.tick(0)],
    ["a snapshot without its contents", () => new Bench().step(M2, 1, SNAPSHOT)],
    ["an unknown message", () => new Bench({ term: 2 }).step(M2, 2, UNKNOWN)],
    ["an unknown message of an older term", () => new Bench({ term: 2 }).step(M2, 1, UNKNOWN)],
    ["a second leader of its own term", () => new Bench().becomeLeader().heartbeat(M2, 1)],
    ["a follower that has more than its leader", () => new Bench().becomeLeader().acknowledge(M2, 2)],
  ])("%s", (_, act) => expect(act).toThrow(AssertionError));
});
