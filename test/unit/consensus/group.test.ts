import { afterEach, describe, expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { PROPOSALS_MAX } from "../../../src/consensus/proposals/proposals.ts";
import { EXIT_DIVERGED, EXIT_REMOVED } from "../../../src/consensus/worker-protocol.ts";
import type { EngineLimits } from "../../../src/raft/engine/limits.ts";
import { openDatabase } from "../../../src/store/database.ts";
import { readStateText, replaceState } from "../../../src/store/state-row.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { wording } from "../../support/wording/wording.ts";
import { command, M1, M2, tokenCommand } from "../store/sample.ts";
import { eventually, type MemberSetup, Members, status, until } from "./members.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const APPLIED = { kind: "applied", outcome: { ok: true } } as const;

let members: Members;
afterEach(() => members.close());

interface Group {
  readonly setups: ReadonlyMap<MemberId, MemberSetup>;
  /** Only those that run. */
  at(id: MemberId): Consensus;
  leader(): Consensus | undefined;
}

/** Three voters; everybody knows what the present release knows. */
async function three(limits: Partial<EngineLimits> = {}): Promise<Group> {
  members = new Members(limits);
  const first = await members.form();
  const one = await members.start(first);
  await until(one, () => one.raft.isReady);
  const setups = new Map([[M1, first]]);
  for (const id of [M2, M3]) {
    const setup = await members.join(one);
    setups.set(id, setup);
    await members.start(setup);
  }
  await members.promote(one, M2, M3);
  return {
    setups,
    at: (id) => members.running.get(id) as Consensus,
    leader: () => [...members.running.values()].find(({ raft }) => raft.role === "leader" && raft.isReady),
  };
}

const tokens = (consensus: Consensus) => consensus.state.tokens.map((token) => token.id);

async function leaderOf(
  group: Group,
  isRight: (leader: Consensus) => boolean = () => true,
): Promise<Consensus> {
  await eventually(() => {
    const leader = group.leader();
    return leader !== undefined && isRight(leader);
  });
  return group.leader() as Consensus;
}

describe("a member that is removed", () => {
  const leave = (name: string, id: MemberId) =>
    command(`leave ${name}`, { kind: "remove-member", memberId: id, operationId: `remove ${name}` });
  const forget = (name: string, id: MemberId) =>
    command(`forget ${name}`, { kind: "forget-member", memberId: id });

  test("stops, says why, and says it again after a restart; the others continue", async () => {
    const group = await three();
    const one = group.at(M1);
    expect(await one.propose(leave("m3", M3), WAIT_MS_MAX)).toEqual(APPLIED);
    await members.changeConfig(one, { voters: [M1, M2], learners: [] });
    expect(members.fatal.has(M3)).toBe(false);
    expect(await one.propose(forget("m3", M3), WAIT_MS_MAX)).toEqual(APPLIED);
    await eventually(() => members.fatal.has(M3));
    expect(members.fatal.get(M3)?.exitCode).toBe(EXIT_REMOVED);
    expect(members.fatal.get(M3)?.message).toContain(wording("was-removed-from-its-cluster"));
    const again = await members
      .start(group.setups.get(M3) as MemberSetup)
      .catch((error: Error) => error.message);
    expect(again).toContain(wording("was-removed-from-its-cluster"));
    expect(await group.at(M2).propose(tokenCommand("after"), WAIT_MS_MAX)).toEqual(APPLIED);
  });

  test("answers the requests that were waiting, so that its loops can stop", async () => {
    const group = await three();
    const [one, third] = [group.at(M1), group.at(M3)];
    await one.propose(leave("m3", M3), WAIT_MS_MAX);
    await members.changeConfig(one, { voters: [M1, M2], learners: [] });
    // A request of each kind is under way when the Raft thread ends.
    const askUntilRemoved = async (ask: () => Promise<unknown>) => {
      while (!members.fatal.has(M3)) await Promise.allSettled([ask()]);
    };
    await Promise.all([
      askUntilRemoved(() => third.propose(tokenCommand("late"), WAIT_MS_MAX)),
      askUntilRemoved(() => third.barrier(WAIT_MS_MAX)),
      askUntilRemoved(() => third.readEvents(0, 1)),
      askUntilRemoved(() => third.outcomeOf("late")),
      one.propose(forget("m3", M3), WAIT_MS_MAX),
    ]);
    expect(members.fatal.get(M3)?.exitCode).toBe(EXIT_REMOVED);
  });

  test("learns of its removal when it comes back", async () => {
    const group = await three();
    const one = group.at(M1);
    await members.stop(M3);
    expect(await one.propose(leave("m3", M3), WAIT_MS_MAX)).toEqual(APPLIED);
    await members.changeConfig(one, { voters: [M1, M2], learners: [] });
    expect(await one.propose(forget("m3", M3), WAIT_MS_MAX)).toEqual(APPLIED);
    members.journal(M3).length = 0;
    await members.start(group.setups.get(M3) as MemberSetup);
    await eventually(() => members.fatal.has(M3));
    expect(members.fatal.get(M3)?.exitCode).toBe(EXIT_REMOVED);
    // It disturbs nobody: it never stood for election.
    expect(rolesOf(M3)).not.toContain("candidate");
  });

  test("transfers the leadership first, if it is the leader", async () => {
    const group = await three();
    const one = await leaderOf(group);
    const id = idOf(one);
    const others = [M1, M2, M3].filter((each) => each !== id);
    expect(await one.propose(leave("it", id), WAIT_MS_MAX)).toEqual(APPLIED);
    for (const journal of members.journals.values()) journal.length = 0;
    one.changeConfig({ voters: others, learners: [] });
    const next = await leaderOf(group, (leader) => leader !== one);
    expect(next.raft.voterIds).toEqual(others);
    expect(await next.propose(forget("it", id), WAIT_MS_MAX)).toEqual(APPLIED);
    await eventually(() => members.fatal.has(id));
    expect(members.fatal.get(id)?.exitCode).toBe(EXIT_REMOVED);
    expect(await next.propose(tokenCommand("after"), WAIT_MS_MAX)).toEqual(APPLIED);
    expect(others.some(wasHandedLeadership)).toBe(true);
  });
});

test("a leader that stops transfers the leadership to the most advanced voter, without an election timeout", async () => {
  const group = await three();
  for (let round = 0; round < 4; round += 1) {
    const id = idOf(await leaderOf(group));
    for (const journal of members.journals.values()) journal.length = 0;
    await members.stop(id);
    await leaderOf(group);
    expect([...members.running.keys()].some(wasHandedLeadership)).toBe(true);
    const back = await members.start(group.setups.get(id) as MemberSetup);
    await until(back, () => back.raft.leaderId !== null);
    expect(await back.propose(tokenCommand(`round${round}`), WAIT_MS_MAX)).toEqual(APPLIED);
  }
});

test("a read never returns a state older than the last commit before it, whoever leads", async () => {
  const group = await three();
  const ids = [M1, M2, M3];
  let isOver = false;
  const changing = (async () => {
    for (let at = 0; !isOver; at += 1) {
      const leader = await leaderOf(group);
      leader.transferLeadership(ids[at % 3] as MemberId);
      await Bun.sleep(20);
    }
  })();
  const terms = new Set<number>();
  for (let at = 0; at < 30 || (terms.size <= 3 && at < 1_000); at += 1) {
    const writer = group.at(ids[at % 3] as MemberId);
    const reader = group.at(ids[(at + 1) % 3] as MemberId);
    const wish = tokenCommand(`token${at}`);
    const written = await writer.propose(wish, WAIT_MS_MAX);
    expect(written.kind).toBe("applied");
    const read = await reader.barrier(WAIT_MS_MAX);
    expect(read.kind).toBe("reached");
    expect(tokens(reader)).toContain(`token${at}`);
    terms.add(reader.raft.term);
  }
  isOver = true;
  await changing;
  expect(terms.size).toBeGreaterThan(3);
});

test("a read that nobody can confirm is unknown", async () => {
  const group = await three();
  await members.stop(M2);
  await members.stop(M3);
  const one = group.at(M1);
  expect(await one.barrier(1)).toMatchObject({ kind: "unknown" });
  await until(one, () => one.raft.role !== "leader");
  expect(await one.barrier(100)).toMatchObject({ kind: "unknown" });
});

describe("too many commands at once are refused without any effect", () => {
  test("by the leader, whose log would grow without commits", async () => {
    members = new Members({ uncommittedBytesMax: 2000 });
    const one = await members.start(await members.form());
    await until(one, () => one.raft.isReady);
    const ids = Array.from({ length: 200 }, (_, at) => `many${at}`);
    const results = await Promise.all(ids.map((id) => one.propose(tokenCommand(id), WAIT_MS_MAX)));
    const kinds = new Set(results.map(({ kind }) => kind));
    expect([...kinds].toSorted()).toEqual(["applied", "overloaded"]);
    const happened = ids.filter((_, at) => results[at]?.kind === "applied");
    expect(
      tokens(one)
        .filter((id) => id.startsWith("many"))
        .toSorted(),
    ).toEqual(happened.toSorted());
  });

  test("by the member that is asked, while there is no leader", async () => {
    const group = await three();
    await members.stop(M2);
    await members.stop(M3);
    const one = group.at(M1);
    await until(one, () => one.raft.leaderId === null);
    const asked = Array.from({ length: PROPOSALS_MAX + 5 }, (_, at) =>
      one.propose(tokenCommand(`t${at}`), 300),
    );
    const kinds = (await Promise.all(asked)).map(({ kind }) => kind);
    expect(kinds.filter((kind) => kind === "overloaded")).toHaveLength(5);
    expect(kinds.filter((kind) => kind === "not-proposed")).toHaveLength(PROPOSALS_MAX);
  });
});

describe("a member whose state differs from the majority's", () => {
  /** As if a bug or a bad disk had changed what is agreed, below every checksum. */
  function alter({ databasePath }: MemberSetup): void {
    const database = openDatabase(databasePath);
    const state = readStateText(database) ?? "";
    const altered = state.replace('"scope":"viewer"', '"scope":"admin"');
    expect(altered).not.toBe(state);
    replaceState(database, altered);
    database.close();
  }

  async function publishing(group: Group): Promise<void> {
    for (const id of [M1, M2, M3]) group.at(id).publish(status(id, 1));
  }

  test("is found and stops, and says what to do", async () => {
    const group = await three();
    const one = group.at(M1);
    expect(await one.propose(tokenCommand("viewer"), WAIT_MS_MAX)).toEqual(APPLIED);
    await eventually(() => tokens(group.at(M3)).includes("viewer"));
    await members.stop(M3);
    alter(group.setups.get(M3) as MemberSetup);
    await members.start(group.setups.get(M3) as MemberSetup);
    await publishing(group);
    expect(await one.propose(tokenCommand("next"), WAIT_MS_MAX)).toEqual(APPLIED);
    await eventually(() => members.fatal.has(M3));
    expect(members.fatal.get(M3)?.exitCode).toBe(EXIT_DIVERGED);
    expect(members.fatal.get(M3)?.message).toContain(wording("differs-from-majority"));
    expect(await one.propose(tokenCommand("after"), WAIT_MS_MAX)).toEqual(APPLIED);
    expect([...members.fatal.keys()]).toEqual([M3]);
  });

  /** Returns a group whose leader, M3, will differ from the others once a command changes the tokens. */
  async function groupWithAlteredLeader(): Promise<Group> {
    const group = await three();
    const one = group.at(M1);
    expect(await one.propose(tokenCommand("viewer"), WAIT_MS_MAX)).toEqual(APPLIED);
    await eventually(() => tokens(group.at(M3)).includes("viewer"));
    await members.stop(M3);
    alter(group.setups.get(M3) as MemberSetup);
    const back = await members.start(group.setups.get(M3) as MemberSetup);
    await until(back, () => back.raft.leaderId !== null);
    await eventually(() => {
      group.leader()?.transferLeadership(M3);
      return back.raft.role === "leader" && back.raft.isReady;
    });
    await publishing(group);
    return group;
  }

  async function expectOnlyM3ToStop(group: Group): Promise<void> {
    await eventually(() => members.fatal.size > 0);
    expect([...members.fatal.keys()]).toEqual([M3]);
    expect(members.fatal.get(M3)?.exitCode).toBe(EXIT_DIVERGED);
    const next = await leaderOf(group);
    expect(await next.propose(tokenCommand("after"), WAIT_MS_MAX)).toEqual(APPLIED);
    expect([...members.fatal.keys()]).toEqual([M3]);
  }

  test("ends itself if it is the leader", async () => {
    const group = await groupWithAlteredLeader();
    expect(await group.at(M3).propose(tokenCommand("next"), WAIT_MS_MAX)).toEqual(APPLIED);
    await expectOnlyM3ToStop(group);
  });

  test("as the leader, stops no healthy member while the third member is behind", async () => {
    const group = await groupWithAlteredLeader();
    const altered = group.at(M3);
    await until(altered, () => altered.observations.has(M1));
    await members.stop(M1);
    expect(await altered.propose(tokenCommand("next"), WAIT_MS_MAX)).toEqual(APPLIED);
    const isUndecided = (id: MemberId) =>
      members.journal(id).some((line) => line.startsWith("state.undecided"));
    await eventually(() => members.fatal.size > 0 || [M2, M3].some(isUndecided));
    expect([...members.fatal.keys()]).toEqual([]);
    await members.start(group.setups.get(M1) as MemberSetup);
    await expectOnlyM3ToStop(group);
  });
});

test("a new leader gets every member's status at once", async () => {
  const group = await three();
  for (const id of [M1, M2, M3]) group.at(id).publish(status(id, 1, "before"));
  const one = group.at(M1);
  await until(one, () => one.observations.get(M3)?.status.reason === "before");
  const two = group.at(M2);
  await until(two, () => two.observations.get(M3)?.status.reason === "before");
  // Nobody publishes anything any more: what the new leader hears is sent because it leads.
  one.transferLeadership(M2);
  await until(two, () => two.raft.role === "leader" && two.raft.isReady);
  const sinceMs = two.raft.leadingSinceMs as number;
  for (const id of [M1, M3]) {
    await eventually(() => (two.observations.get(id)?.heardAtMs ?? 0) >= sinceMs);
    expect(two.observations.get(id)?.status.reason).toBe("before");
  }
});

/** Every role that this member has had since its journal was last cleared. */
function rolesOf(id: MemberId): readonly string[] {
  return members.journal(id).flatMap((line) => /^raft\.role .*"role":"([a-z-]+)"/.exec(line)?.[1] ?? []);
}

function idOf(one: Consensus): MemberId {
  return [...members.running].find(([, each]) => each === one)?.[0] as MemberId;
}

/** Whose election timeout passes asks first whether others would vote; who is handed leadership stands at once. */
function wasHandedLeadership(id: MemberId): boolean {
  const roles = rolesOf(id);
  return roles.some((role, at) => role === "candidate" && roles[at - 1] !== "pre-candidate");
}
