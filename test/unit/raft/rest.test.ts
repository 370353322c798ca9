import { describe, expect, test } from "bun:test";
import { Bench, id, M1, M2, M3, TIMING } from "../../support/consensus/raft-bench.ts";
import { RaftGroup } from "../../support/consensus/raft-group.ts";

const { heartbeatTicks, electionTicksMin, electionTicksMax } = TIMING;
const timing = { slackTicks: 12 };
const REST_TICKS = heartbeatTicks + timing.slackTicks;
const PRE_VOTE = { type: "pre-vote", last: id(9, 9), isTransfer: false } as const;

const resting = (count = 3) => RaftGroup.of(count, { timing }).elect(M1);

/** How many ticks pass until this member sends that. */
function ticksUntil(bench: Bench, type: "heartbeat" | "pre-vote"): number {
  bench.take();
  let ticks = 0;
  for (; !bench.hasSent(type) && ticks < 100; ticks += 1) bench.tick();
  return ticks;
}

describe("a group at rest", () => {
  test("beats rarely, and keeps its leader although that is longer than the shortest election timeout", () => {
    const group = resting();
    expect(ticksUntil(group.member(M1), "heartbeat")).toBe(REST_TICKS);
    group.exchange().tick(20 * REST_TICKS);
    expect(group.roles).toEqual(["m1 leader 1", "m2 follower 1", "m3 follower 1"]);
    expect(group.member(M1).status.followers.map(({ isCaughtUp }) => isCaughtUp)).toEqual([true, true]);
  });

  test.each<[string, (group: RaftGroup) => unknown]>([
    ["an entry is not acknowledged", (group) => group.member(M1).propose("a")],
    ["a connection broke", (group) => group.member(M1).engine.reportUnreachable(M3)],
    ["the leadership is being transferred", (group) => group.member(M1).engine.transferLeadership(M2)],
    ["an answer is missing", (group) => group.isolate(M3).tick(2 * REST_TICKS)],
  ])("beats quickly when %s", (_, disturb) => {
    const group = resting();
    disturb(group);
    expect(ticksUntil(group.member(M1), "heartbeat")).toBeLessThanOrEqual(heartbeatTicks);
  });

  test("a follower waits longer only while it is connected, and only for its first election", () => {
    const group = resting();
    expect(ticksUntil(group.member(M2), "pre-vote")).toBe(timing.slackTicks + electionTicksMax);
    expect(ticksUntil(group.member(M2), "pre-vote")).toBe(electionTicksMax);
    group.member(M3).engine.reportUnreachable(M1);
    expect(ticksUntil(group.member(M3), "pre-vote")).toBe(electionTicksMax);
  });
});

describe("a leader that is gone by proof", () => {
  test.each([3, 5, 7])("is replaced within a heartbeat, in the next term: %d voters", (count) => {
    const group = resting(count).isolate(M1);
    for (const { engine } of group.all) engine.reportProcessExited(M1);
    group.tick(heartbeatTicks);
    expect(group.member(M2).status).toMatchObject({ role: "leader", term: 2 });
    group.tick(2 * electionTicksMax);
    expect(group.member(M3).status).toMatchObject({ leaderId: M2, term: 2 });
  });

  test("is replaced by the second in turn if the first lacks an entry", () => {
    const group = resting().cut(M1, M2);
    group.member(M1).propose("a");
    group.exchange().isolate(M1);
    for (const { engine } of group.all) engine.reportProcessExited(M1);
    expect(group.tick(2 * heartbeatTicks).member(M3).status).toMatchObject({ role: "leader", term: 2 });
  });

  test("stays if only one member believes so", () => {
    const group = resting().cut(M1, M2);
    group.member(M2).engine.reportProcessExited(M1);
    expect(group.tick(5 * electionTicksMax).member(M1).status).toMatchObject({ role: "leader", term: 1 });
  });

  test("the end of another member frees nobody of its loyalty", () => {
    const bench = new Bench({ term: 1 }).heartbeat(M2, 1);
    bench.engine.reportProcessExited(M3);
    bench.tick(electionTicksMin - 1).take();
    expect(bench.receive(M3, 2, PRE_VOTE).take()).toEqual([]);
  });
});

describe("the time until the next heartbeat", () => {
  const restingLeader = () => new Bench({ timing }).becomeLeader().acknowledgeAll();

  test("counts down on a leader, and no other member has one", () => {
    const bench = restingLeader();
    expect(bench.engine.ticksUntilHeartbeat).toBe(REST_TICKS);
    expect(bench.tick(5).engine.ticksUntilHeartbeat).toBe(REST_TICKS - 5);
    expect(new Bench({ timing }).engine.ticksUntilHeartbeat).toBeNull();
  });

  test("is one tick if the rest ends when a quick heartbeat is overdue", () => {
    const bench = restingLeader().tick(5);
    bench.propose("a");
    expect(bench.engine.ticksUntilHeartbeat).toBe(1);
  });

  test("is short while a read waits", () => {
    const { engine } = restingLeader();
    engine.readIndex(1);
    expect(engine.ticksUntilHeartbeat).toBe(heartbeatTicks);
  });

  test("is short once an answer is later than one quick heartbeat", () => {
    const { engine } = restingLeader();
    engine.tick(REST_TICKS + heartbeatTicks, 0);
    expect(engine.ticksUntilHeartbeat).toBe(REST_TICKS);
    engine.tick(1, 0);
    expect(engine.ticksUntilHeartbeat).toBe(heartbeatTicks);
  });
});

describe("a follower at rest", () => {
  const follower = () => new Bench({ term: 1, timing, integer: (_min, max) => max }).heartbeat(M2, 1);
  const wouldVote = (bench: Bench) => bench.receive(M3, 2, PRE_VOTE).takeOf("pre-vote-response").length > 0;

  test.each([
    ["at once", 0, electionTicksMin],
    ["after the slack", timing.slackTicks + 4, electionTicksMin - 4],
  ])(
    "whose connection to the leader breaks %s is loyal for the shortest timeout, without slack",
    (_, before, after) => {
      const bench = follower().tick(before);
      bench.engine.reportUnreachable(M2);
      expect([wouldVote(bench.tick(after - 1)), wouldVote(bench.tick())]).toEqual([false, true]);
    },
  );

  test("keeps its slack if the connection to another follower breaks", () => {
    const bench = follower();
    bench.engine.reportUnreachable(M3);
    expect(wouldVote(bench.tick(electionTicksMin))).toBe(false);
  });
});

describe("proof that a process has exited", () => {
  test.each([
    [M2, 1],
    [M3, 1 + heartbeatTicks],
  ])("makes %s forget its leader, and campaign after %d ticks", (member, ticks) => {
    const bench = new Bench({ id: member, term: 1 }).heartbeat(M1, 1);
    bench.engine.reportProcessExited(M1);
    expect(bench.status.leaderId).toBeNull();
    expect(ticksUntil(bench, "pre-vote")).toBe(ticks);
  });

  test("is not believed by the leader that it names", () => {
    const { engine } = new Bench().becomeLeader();
    engine.reportProcessExited(M1);
    expect(engine.status()).toMatchObject({ role: "leader", leaderId: M1 });
  });
});
