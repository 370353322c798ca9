import { describe, expect, test } from "bun:test";
import type { Change } from "../../../../src/cluster/command.ts";
import { whyDataUnknown } from "../../../../src/cluster/failover/known-data.ts";
import type { UpgradePlan } from "../../../../src/cluster/major-upgrade/major-upgrade.ts";
import type { UpgradeAdvance } from "../../../../src/cluster/major-upgrade/upgrade-changes.ts";
import { type ClusterState, memberById } from "../../../../src/cluster/state.ts";
import { type ClusterSnapshot, writability } from "../../../../src/decision/cluster-snapshot.ts";
import { appointment, changed, refusalOf } from "../../../support/site/site-situation.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  SYSTEM,
  status,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const NEW_SYSTEM = "7000000000000000018";
const PLAN: UpgradePlan = {
  goal: "upgrade",
  from: 17,
  to: 18,
  epoch: epoch(1),
  primaryId: id("m1"),
  standbyIds: [id("m2"), id("m3")],
  keeps: { memberId: id("m3"), forMs: 60_000 },
  archive: { archive_command: "to the new place" },
};
const BEGIN: Change = { kind: "begin-upgrade", operationId: "op-up", plan: PLAN, notes: [] };
const ROLL_BACK: Change = { kind: "begin-rollback", operationId: "op-back" };
const FINISH: Change = { kind: "end-way-back", why: "all is well" };
const UNDOING = { to: "undoing", why: "it failed" } as const;

function advance(next: UpgradeAdvance, operationId = "op-up"): Change {
  return { kind: "advance-upgrade", operationId, advance: next, notes: [] };
}

const COMMIT = advance({ to: "commit" });
const COMMIT_BACK = advance({ to: "commit" }, "op-back");

/** m4 takes no part. */
const serving = clusterState({
  members: ["m1", "m2", "m3", "m4"].map((name) => member(name)),
});
const checking = changed(serving, BEGIN);
const stopping = changed(checking, advance({ to: "stopping" }));
const relinking = changed(
  stopping,
  { kind: "fence", epoch: epoch(1), reason: "switchover", preferredId: id("m1") },
  advance({ to: "upgrading", endLsn: lsn(100) }),
  advance({ to: "relinking", made: { systemIdentifier: NEW_SYSTEM, bundleHash: "00", tookMs: 1 } }),
);
const committed = changed(relinking, COMMIT);
const ending = changed(committed, appointment(2), ROLL_BACK);

const dataOf = ({ members }: ClusterState) => members.map(({ data }) => data);
const archiveOf = ({ spec }: ClusterState) => spec.postgres?.parameters?.cluster?.["archive_command"];

test("the pause is not called a failover", () => {
  const snapshot = { state: relinking, observations: new Map() } as unknown as ClusterSnapshot;
  expect(writability(snapshot).reason).toBe(wording("has-stopped-for-change", "m1"));
});

describe("the commit", () => {
  test("begins a fenced epoch on the new data, with its own archive", () => {
    expect(committed).toMatchObject({ systemIdentifier: NEW_SYSTEM, formerSystems: [SYSTEM] });
    expect(committed.reign).toMatchObject({
      epoch: 2,
      cohort: cohort(1, "m2"),
      inheritedRules: [],
      lineage: { timeline: 1, ancestors: [] },
      fence: { preferredId: id("m1") },
    });
    expect(archiveOf(committed)).toBe("to the new place");
  });

  test("stops the standby that is kept, and gives up only the data of a member that took no part", () => {
    expect(committed.wayBack).toMatchObject({
      memberId: id("m3"),
      systemIdentifier: SYSTEM,
      untilMs: NOW_MS + 60_000,
    });
    expect(committed.members.filter(({ stopped }) => stopped).map(({ name }) => name)).toEqual(["m3"]);
    expect(dataOf(committed)).toEqual(["ready", "ready", "ready", "replace"]);
  });

  test("puts no doubt on a host that has not switched yet", () => {
    const noted = { dataId: "new", position: { epoch: epoch(2), timeline: timeline(1), lsn: lsn(200) } };
    const state = { ...committed, members: [member("m1"), member("m2", { noted })] };
    const doubt = (systemIdentifier: string) =>
      whyDataUnknown(
        { state, observations: new Map() },
        status("m1", { postgres: pledgedStandby(100, { systemIdentifier }) }),
      );
    expect(doubt(SYSTEM)).toBeNull();
    expect(doubt(NEW_SYSTEM)?.why).toContain(wording("lacks-wal"));
  });
});

describe("an undo", () => {
  test("of the checks ends the operation", () => {
    const state = changed(checking, advance(UNDOING));
    expect([state.upgrade, state.operations.at(-1)?.status, state.reign]).toEqual([
      null,
      "failed",
      serving.reign,
    ]);
  });

  test("before the fence ends with the stop that does not come", () => {
    const abort: Change = { kind: "abort-switchover", operationId: "op-up", reason: "m1 is silent" };
    expect(changed(stopping, advance(UNDOING), abort)).toMatchObject({ upgrade: null, switchover: null });
    expect(refusalOf(changed(relinking, advance(UNDOING)), abort)).toBe("stale-operation");
  });

  test("lets the old major have a primary again", () => {
    const state = changed(relinking, advance(UNDOING), appointment(1));
    expect(state).toMatchObject({
      systemIdentifier: SYSTEM,
      switchover: null,
      reign: { epoch: 2, fence: null },
    });
    expect([state.members, state.spec]).toEqual([serving.members, serving.spec]);
  });
});

describe("a rollback", () => {
  test("fences the new major first", () => {
    expect(ending).toMatchObject({
      systemIdentifier: NEW_SYSTEM,
      reign: { fence: { reason: "major-rollback" } },
    });
    expect(ending.operations.map(({ status }) => status)).toEqual(["failed", "running"]);
  });

  test("records that archiving ends, if the old major had none", () => {
    const { unconfirmed } = changed(ending, COMMIT_BACK);
    expect(unconfirmed).toMatchObject([{ subject: "archive" }]);
  });

  test("makes the kept data the cluster's, with its history and its archive, and gives up all other", () => {
    const state = changed(ending, COMMIT_BACK);
    expect(state).toMatchObject({ systemIdentifier: SYSTEM, formerSystems: [NEW_SYSTEM], wayBack: null });
    expect(state.reign).toMatchObject({
      epoch: 4,
      primaryId: id("m3"),
      lineage: serving.reign?.lineage,
      cohort: cohort(1),
    });
    expect(dataOf(state)).toEqual(["replace", "replace", "ready", "replace"]);
    expect([memberById(state, id("m3"))?.stopped, archiveOf(state)]).toEqual([undefined, undefined]);
  });

  test("that is undone leaves the way back open", () => {
    const state = changed(ending, advance(UNDOING, "op-back"), appointment(3));
    expect(state).toMatchObject({ systemIdentifier: NEW_SYSTEM, wayBack: committed.wayBack });
  });
});

test("the end of the way back lets its standby run", () => {
  const state = changed(committed, FINISH);
  expect([state.wayBack, memberById(state, id("m3"))?.stopped]).toEqual([null, undefined]);
});

test.each<[string, ClusterState, Change, string]>([
  [
    "an upgrade that was planned in another epoch",
    serving,
    { ...BEGIN, plan: { ...PLAN, epoch: epoch(0) } },
    "stale-epoch",
  ],
  ["a second upgrade", checking, { ...BEGIN, operationId: "op-2" }, "operation-running"],
  ["an upgrade while the way back is open", committed, BEGIN, "way-back-open"],
  ["pg_upgrade before the fence", stopping, advance({ to: "upgrading", endLsn: lsn(100) }), "stale-epoch"],
  ["a commit before the relinking", stopping, COMMIT, "stale-operation"],
  ["a commit after an undo", changed(relinking, advance(UNDOING)), COMMIT, "stale-operation"],
  ["an undo after the commit", committed, advance(UNDOING), "stale-operation"],
  ["an appointment while files are linked", relinking, appointment(1), "operation-running"],
  [
    "the end of the stop while files are linked",
    relinking,
    { kind: "abort-switchover", operationId: "op-up", reason: "tired" },
    "stale-operation",
  ],
  [
    "a start of the standby that is kept",
    committed,
    { kind: "start-member", memberId: id("m3"), operationId: "op-2" },
    "way-back-open",
  ],
  ["a rollback after the end of the way back", changed(committed, FINISH), ROLL_BACK, "no-way-back"],
  ["a second rollback", ending, { ...ROLL_BACK, operationId: "op-2" }, "operation-running"],
  ["an appointment during a rollback", ending, appointment(3), "operation-running"],
  ["the end of the way back during a rollback", ending, FINISH, "operation-running"],
])("%s is refused", (_, state, change, code) => {
  expect(refusalOf(state, change)).toBe(code);
});
