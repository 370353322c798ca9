import { describe, expect, test } from "bun:test";
import { AssertionError } from "../../../../src/base/assert.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import type { Member, RecordedData } from "../../../../src/cluster/member.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { isNeededByEpoch, memberById, memberName, standbyNameOf } from "../../../../src/cluster/state.ts";
import { refusalOf, stateAfter } from "../../../support/applied-commands.ts";
import { clusterState, cohort, epoch, id, member, reign } from "../../../support/situation.ts";

function command(change: Change, atMs = 5_000): Command {
  return { id: "c", atMs, by: "admin", change };
}

const accepted = (state: ClusterState, ...changes: readonly Change[]) =>
  changes.map((change) => command(change)).reduce(stateAfter, state);
const refused = (state: ClusterState, change: Change) => refusalOf(state, command(change));

const remove = (name: string): Change => ({
  kind: "remove-member",
  memberId: id(name),
  operationId: `remove-${name}`,
});
const forget = (name: string): Change => ({ kind: "forget-member", memberId: id(name) });
const voting = (name: string, wish: "auto" | "voter" | "learner"): Change => ({
  kind: "set-member-voting",
  memberId: id(name),
  voting: wish,
});
const settled = (...names: readonly string[]) =>
  clusterState({ reign: reign({ cohort: cohort(1, ...names) }) });
const BOTH = settled("m2", "m3");

test("a member that is lost while it is cloned can be removed: its clone never ends", () => {
  const clone: Change = { kind: "reinitialize-member", memberId: id("m3"), operationId: "clone" };
  const removed = accepted(BOTH, clone, remove("m3"));
  expect(removed.operations.map(({ kind, status }) => `${kind} ${status}`)).toEqual([
    "reinitialize failed",
    "remove running",
  ]);
});

test("a member's new addresses are stored, and the rest of it stays", () => {
  const addresses = {
    apiAddress: "10.1.0.3:8008",
    peerAddress: "10.1.0.3:8009",
    postgresAddress: "10.1.0.3:5432",
  };
  const before = memberById(BOTH, id("m3"));
  const moved = accepted(BOTH, { kind: "move-member", memberId: id("m3"), addresses });
  expect(memberById(moved, id("m3"))).toEqual({ ...before, ...addresses } as Member);
  expect(refused(BOTH, { kind: "move-member", memberId: id("m9"), addresses })).toBe("member-unknown");
});

test("how much of the log a member had never gets less", () => {
  const note = (index: number): Change => ({
    kind: "note-log",
    memberId: id("m3"),
    index: index as LogIndex,
  });
  const noted = accepted(BOTH, note(40), note(30));
  expect(memberById(noted, id("m3"))).toMatchObject({ logIndex: 40, logNotedAtMs: 5_000 });
  expect(refused(BOTH, { ...note(1), memberId: id("m9") } as Change)).toBe("member-unknown");
});

test("one entry notes several members", () => {
  const data = { dataId: "own", position: { epoch: 1, timeline: 1, lsn: 9 } } as RecordedData;
  const others = [{ memberId: id("m2"), index: 41 as LogIndex, data }];
  const note: Change = { kind: "note-log", memberId: id("m3"), index: 40 as LogIndex, others };
  const noted = accepted(BOTH, note);
  expect(memberById(noted, id("m3"))).toMatchObject({ logIndex: 40, logNotedAtMs: 5_000 });
  expect(memberById(noted, id("m2"))).toMatchObject({ logIndex: 41, logNotedAtMs: 5_000, noted: data });
});

describe("removing a member", () => {
  test("starts with an operation; from then on the member is not part of the desired group", () => {
    const leaving = accepted(BOTH, remove("m3"));
    expect(memberById(leaving, id("m3"))?.isLeaving).toBe(true);
    expect(leaving.operations).toMatchObject([
      { id: "remove-m3", kind: "remove", memberId: id("m3"), status: "running", by: "admin" },
    ]);
    expect(refused(leaving, remove("m3"))).toBe("member-leaving");
    expect(refused(leaving, voting("m3", "voter"))).toBe("member-leaving");
    expect(refused(leaving, { kind: "reinitialize-member", memberId: id("m3"), operationId: "o" })).toBe(
      "member-leaving",
    );
    const switchover: Change = {
      kind: "begin-switchover",
      targetId: id("m3"),
      operationId: "s",
      epoch: epoch(1),
    };
    expect(refused(leaving, switchover)).toBe("operation-running");
    expect(refused({ ...leaving, operations: [] }, switchover)).toBe("member-leaving");
  });

  test("is refused for the primary, for the last member, for an unknown one, and for one with a running operation", () => {
    expect(refused(BOTH, remove("m1"))).toBe("member-is-primary");
    expect(refused(BOTH, remove("m9"))).toBe("member-unknown");
    const alone = clusterState({ members: [member("m2")], reign: null });
    expect(refused(alone, remove("m2"))).toBe("last-member");
    const both = clusterState({ members: [member("m2"), member("m3")], reign: null });
    expect(refused(accepted(both, remove("m2")), remove("m3"))).toBe("last-member");
    const busy = accepted(BOTH, {
      kind: "begin-switchover",
      targetId: id("m3"),
      operationId: "s",
      epoch: epoch(1),
    });
    expect(refused(busy, remove("m3"))).toBe("operation-running");
  });

  test("ends only when no rule of the epoch names the member", () => {
    const leaving = accepted(BOTH, remove("m3"));
    expect(isNeededByEpoch(leaving, id("m3"))).toBe(true);
    expect(refused(leaving, forget("m3"))).toBe("member-needed");
    const pending = { ...leaving, reign: reign({ cohort: cohort(1, "m2"), pendingCohort: cohort(1, "m3") }) };
    expect(refused(pending, forget("m3"))).toBe("member-needed");
    const inherited = {
      ...leaving,
      reign: reign({ cohort: cohort(1, "m2"), inheritedRules: [cohort(1, "m3")] }),
    };
    expect(refused(inherited, forget("m3"))).toBe("member-needed");
    const released = { ...leaving, reign: reign({ cohort: cohort(1, "m2") }) };
    const gone = accepted(released, forget("m3"));
    expect(gone.members.map(({ name }) => name)).toEqual(["m1", "m2"]);
    expect(gone.removed).toEqual([{ id: id("m3"), name: "m3", atMs: 5_000 }]);
    expect(gone.operations[0]).toMatchObject({ status: "succeeded", finishedAtMs: 5_000 });
    expect(memberName(gone, id("m3"))).toBe("m3");
    expect(refused(gone, forget("m3"))).toBe("member-unknown");
  });

  test("does not end for a member whose removal was not requested", () =>
    expect(refused(settled("m2"), forget("m3"))).toBe("member-needed"));

  test("keeps a limited number of records of removed members, the newest", () => {
    const removed = Array.from({ length: 200 }, (_, at) => ({ id: id(`x${at}`), name: `x${at}`, atMs: at }));
    const leaving = accepted(settled("m2"), remove("m3"));
    const after = accepted({ ...leaving, removed }, forget("m3")).removed ?? [];
    expect(after).toHaveLength(200);
    expect(after.at(0)?.name).toBe("x1");
    expect(after.at(-1)?.name).toBe("m3");
  });

  test("is cancelled for a member that had to be appointed primary", () => {
    const leaving = accepted(BOTH, remove("m3"));
    const fence: Change = { kind: "fence", epoch: epoch(1), reason: "member-lost", preferredId: null };
    const appointed = accepted(leaving, fence, {
      kind: "appoint",
      memberId: id("m3"),
      previousEpoch: epoch(1),
      cohort: cohort(1, "m2"),
      position: null,
      timelines: [],
      reason: "member-lost",
      passedOver: [],
    });
    expect(memberById(appointed, id("m3"))?.isLeaving).toBeUndefined();
    expect(appointed.operations[0]).toMatchObject({ kind: "remove", status: "failed" });
  });
});

describe("replacing a member", () => {
  const bound = accepted(BOTH, {
    kind: "create-join-token",
    tokenId: "j",
    secretHash: "h",
    expiresAtMs: 10_000,
    replaces: id("m3"),
  });
  const join = (name: string, as: string): Change => ({
    kind: "add-member",
    member: { ...member(as, { data: "none" }), name },
    joinTokenId: "j",
  });

  test("gives the new member the name and starts the removal of the old one, in one command", () => {
    const joined = accepted(bound, join("m3", "m7"));
    expect(joined.members.map(({ name }) => name)).toEqual(["m1", "m2", "m3", "m3-00000003"]);
    expect(memberById(joined, id("m7"))).toMatchObject({ name: "m3" });
    expect(memberById(joined, id("m3"))).toMatchObject({ name: "m3-00000003", isLeaving: true });
    expect(joined.operations).toMatchObject([{ kind: "remove", memberId: id("m3"), status: "running" }]);
  });

  test("hands its tags on where the new host says nothing, and its zone only to the same address", () => {
    const tags = { failoverPriority: 5, isNoFailover: true, isNoSync: true, custom: { dc: "ams" } };
    const tagged = accepted(bound, {
      kind: "set-member-tags",
      memberId: id("m3"),
      tags: { ...tags, zone: "a" },
    });
    const fresh = member("m7", { data: "none" });
    const tagsOf = (state: typeof tagged, own: Partial<typeof fresh>) => {
      const change: Change = {
        kind: "add-member",
        member: { ...fresh, name: "m3", ...own },
        joinTokenId: "j",
      };
      return memberById(accepted(state, change), id("m7"))?.tags;
    };
    expect(tagsOf(tagged, {})).toEqual(tags);
    expect(tagsOf(tagged, { apiAddress: member("m3").apiAddress })).toEqual({ ...tags, zone: "a" });
    const own = { failoverPriority: 9, zone: "b" };
    expect(tagsOf(tagged, { tags: { ...fresh.tags, ...own } })).toEqual({ ...tags, ...own });
  });

  // Two walreceivers of one name would both be counted: a commit could be acknowledged by nobody who pledges.
  test("never lets two PostgreSQLs receive WAL under one name", () => {
    const joined = accepted(bound, join("m3", "m7"));
    expect(standbyNameOf(joined, id("m3"))).toBe("guacamole:m3");
    expect(standbyNameOf(joined, id("m7"))).toBe("guacamole:m3-00000007");
    const again = accepted(
      { ...joined, reign: reign({ cohort: cohort(1, "m2") }) },
      forget("m3"),
      { kind: "create-join-token", tokenId: "k", secretHash: "h", expiresAtMs: 10_000, replaces: id("m7") },
      { kind: "add-member", member: { ...member("m8"), name: "m3" }, joinTokenId: "k" },
    );
    expect(["m3", "m7", "m8"].map((name) => standbyNameOf(again, id(name)))).toEqual([
      "guacamole:m3",
      "guacamole:m3-00000007",
      "guacamole:m3-00000008",
    ]);
  });

  test("needs the right name, and a member that can be removed", () => {
    expect(refused(bound, join("m4", "m7"))).toBe("name-bound");
    const token: Change = { kind: "create-join-token", tokenId: "k", secretHash: "h", expiresAtMs: 10_000 };
    expect(refused(BOTH, { ...token, replaces: id("m1") })).toBe("member-is-primary");
    expect(refused(BOTH, { ...token, replaces: id("m9") })).toBe("member-unknown");
  });

  test("cancels the token if its member is removed", () => {
    const leaving = accepted(bound, remove("m3"));
    expect(refused(leaving, join("m3", "m7"))).toBe("member-leaving");
    const gone = accepted({ ...leaving, reign: reign({ cohort: cohort(1, "m2") }) }, forget("m3"));
    expect(gone.joinTokens).toEqual([]);
  });
});

describe("voting", () => {
  test("is set for one member at a time", () =>
    expect(memberById(accepted(BOTH, voting("m2", "learner")), id("m2"))?.voting).toBe("learner"));

  test("needs at least one member that may vote", () => {
    const learning = accepted(BOTH, voting("m1", "learner"), voting("m2", "learner"));
    expect(refused(learning, voting("m3", "learner"))).toBe("last-voter");
    expect(refused(accepted(learning, remove("m2")), voting("m3", "learner"))).toBe("last-voter");
  });

  test("cannot ask for more voters than there are members that may vote", () => {
    const one = { ...BOTH, spec: { ...BOTH.spec, consensus: { votersMax: 1 } } };
    const wanted = accepted(one, voting("m1", "voter"), voting("m1", "voter"));
    expect(refused(wanted, voting("m2", "voter"))).toBe("too-many-voters");
  });
});

test("setting tags changes only those that are named", () => {
  const change: Change = { kind: "set-member-tags", memberId: id("m2"), tags: { failoverPriority: 7 } };
  expect(memberById(accepted(BOTH, change), id("m2"))?.tags).toEqual({
    failoverPriority: 7,
    isNoFailover: false,
  });
  expect(refused(BOTH, { ...change, memberId: id("m9") })).toBe("member-unknown");
  const placed = accepted(BOTH, { ...change, tags: { zone: "a", isNoSync: true } });
  expect(memberById(placed, id("m2"))?.tags).toMatchObject({ zone: "a", isNoSync: true });
  expect(memberById(accepted(placed, { ...change, tags: { zone: "" } }), id("m2"))?.tags).toEqual({
    failoverPriority: 0,
    isNoFailover: false,
    isNoSync: true,
  });
});

describe("the feature level", () => {
  const raise = (level: number): Change => ({ kind: "raise-feature-level", level });

  test("rises, and never falls", () => {
    const risen = accepted({ ...BOTH, featureLevel: FEATURE_LEVEL - 1 }, raise(FEATURE_LEVEL));
    expect(risen.featureLevel).toBe(FEATURE_LEVEL);
    expect(refused(risen, raise(FEATURE_LEVEL))).toBe("feature-level-reached");
    expect(refused(risen, raise(FEATURE_LEVEL - 1))).toBe("feature-level-reached");
  });

  test("stops a binary that does not know it", () =>
    expect(() => apply(BOTH, command(raise(FEATURE_LEVEL + 1)))).toThrow(AssertionError));

  test("an announced cohort can be replaced by another, and its rule counts until that is settled", () => {
    const change: Change = { kind: "change-cohort", epoch: epoch(1), cohort: cohort(0, "m2", "m3") };
    const pending = reign({ pendingCohort: cohort(2, "m2", "m3") });
    const changed = accepted({ ...BOTH, reign: pending }, change).reign;
    expect(changed?.inheritedRules).toEqual([cohort(2, "m2", "m3")]);
    expect(changed?.pendingCohort).toEqual(cohort(0, "m2", "m3"));
  });
});
