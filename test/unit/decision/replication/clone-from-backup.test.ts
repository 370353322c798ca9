import { expect, test } from "bun:test";
import { ActionFailed } from "../../../../src/agent/execute.ts";
import type { LocalPostgres } from "../../../../src/agent/ports.ts";
import { BackupCloneWatch } from "../../../../src/agent/replication/backup-clone-watch.ts";
import type { Backup } from "../../../../src/cluster/backup/backup.ts";
import { RESTORE_LOSS_TEXT } from "../../../../src/cluster/backup/restore.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { decideSyncStandbys } from "../../../../src/decision/failover/decide-sync-standbys.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { type Action, wait } from "../../../../src/decision/plan.ts";
import {
  BACKUP_STALL_MS_MAX,
  LEAVE_SYNC_WAIT_MS_MAX,
  NEEDED_MEMBER_STALL_MS_MAX,
} from "../../../../src/decision/replication/clone-from-backup.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  memberView,
  observation,
  primary,
  reign,
  SHORT_SPEC,
  SYSTEM,
  standby,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const backup = (name: string, on: number, at: number, more: Partial<Backup> = {}): Backup => ({
  name,
  member: "m3",
  startedAtMs: at,
  endedAtMs: at,
  startWal: "",
  end: { timeline: timeline(on), lsn: lsn(at) },
  bytes: 1,
  isVerified: true,
  systemIdentifier: SYSTEM,
  ...more,
});

const listed = (...backups: readonly Backup[]) => ({
  backups: { report: { directory: "/backups", backups, running: null, problem: null } },
});

const SPEC: ClusterState["spec"] = {
  ...SHORT_SPEC,
  postgres: { parameters: { cluster: { restore_command: "cp /wal/%f %p" } } },
  backups: { cloneFrom: "backup" },
};

/** m2 is to be replaced, and no rule names it. Timeline 1 was left at 50. */
function viewOf(view: Partial<MemberView> = {}, state: Partial<ClusterState> = {}): MemberView {
  return memberView({
    state: clusterState({
      spec: SPEC,
      reign: reign({ cohort: cohort(1, "m3") }),
      members: [member("m1"), member("m2", { data: "replace" }), member("m3")],
      ...state,
    }),
    observations: new Map([[id("m3"), observation("m3", { postgres: standby() })]]),
    ...listed(backup("old", 1, 40)),
    ...view,
  });
}

function cloneOf(view: MemberView): Extract<Action, { kind: "clone" }> {
  const [action] = decideMember(view).actions;
  if (action?.kind !== "clone") throw new Error("no clone is planned");
  return action;
}

test("backups are listed only if the spec or the operator asks for one", () => {
  const chosen = (cloneFrom: "backup" | "primary") => [
    member("m1"),
    member("m2", { data: "replace", cloneFrom }),
  ];
  const reasonOf = (state: Partial<ClusterState>) => decideMember(viewOf({ backups: null }, state)).reason;
  expect(reasonOf({})).toBe("listing-backups");
  expect(reasonOf({ spec: SHORT_SPEC })).toBe("recloning");
  expect(reasonOf({ spec: SHORT_SPEC, members: chosen("backup") })).toBe("listing-backups");
  expect(reasonOf({ members: chosen("primary") })).toBe("recloning");
});

test("the newest backup of this cluster and this history is taken", () => {
  const others = [backup("lost fork", 1, 60), backup("other cluster", 2, 70, { systemIdentifier: "7" })];
  const view = viewOf(listed(backup("older", 1, 30), backup("fits", 1, 40), ...others));
  expect(cloneOf(view).backup).toMatchObject({ source: { value: "/backups/fits" }, timeline: 2 });
});

const foreign = observation("m1", {
  postgres: primary(1, ["m3"]),
  more: { archive: { lastWal: null, foreignFrom: "00000002.history" } },
});
const restored = [{ loss: RESTORE_LOSS_TEXT, atMs: 45 } as FailoverRecord];

test.each<[string, MemberView]>([
  [wording("clone-from-backup-sees-no-backup"), viewOf(listed())],
  [wording("on-primary-history"), viewOf(listed(backup("lost fork", 1, 60)))],
  [wording("since-last-restore"), viewOf({}, { failovers: restored })],
  [wording("tablespace-is-newer"), viewOf(listed(backup("b", 2, 60, { lacksTablespace: true })))],
  [
    wording("restore-command-is-not-set"),
    viewOf({}, { spec: { ...SHORT_SPEC, backups: { cloneFrom: "backup" } } }),
  ],
  [wording("from-another-server"), viewOf({ primary: foreign })],
  ["it was damaged", viewOf({ backupCloneProblem: "it was damaged" })],
  [wording("may-wait-for-this-member"), viewOf({}, { reign: reign({ cohort: cohort(1, "m2") }) })],
  [
    wording("may-wait-for-this-member"),
    viewOf({ leavingSyncStandbysMs: LEAVE_SYNC_WAIT_MS_MAX }, { reign: reign() }),
  ],
])("the primary is copied, with the reason '%s'", (why, view) => {
  expect(cloneOf(view).backup).toBeUndefined();
  expect(cloneOf(view).whyNoBackup).toContain(why);
});

test("F1: a member that any rule names is not cloned from a backup, but waits to be released", () => {
  const [both, other] = [cohort(1, "m2", "m3"), cohort(1, "m3")];
  for (const rules of [
    { cohort: both, pendingCohort: other },
    { pendingCohort: both },
    { inheritedRules: [both] },
  ])
    expect(decideMember(viewOf({}, { reign: reign({ cohort: other, ...rules }) }))).toMatchObject({
      reason: "leaving-cohort",
      actions: [],
    });
});

test("the leader releases it only while enough others stream", () => {
  const decide = (...streaming: readonly string[]) => {
    const { state } = viewOf({}, { reign: reign() });
    const postgres = primary(1, streaming);
    const m2 = { postgres: standby(), more: { reason: "leaving-cohort" } };
    return decideSyncStandbys(
      clusterView(state, { m1: { postgres }, m2, m3: { postgres: standby() } }),
      reign(),
      postgres,
    );
  };
  expect(decide("m2", "m3")).toMatchObject({ change: { cohort: cohort(1, "m3") } });
  expect(decide("m2")).toBeNull();
});

test("a backup gets one try until the member streams, and a cancelled one does not count", async () => {
  const watch = new BackupCloneWatch(() => 0);
  const local = {} as LocalPostgres;
  const fail = (code: "unavailable" | "program-failed") =>
    expect(
      watch.perform(cloneOf(viewOf()), local, () => Promise.reject(new ActionFailed("clone", code, "no"))),
    ).rejects.toThrow();
  await fail("unavailable");
  expect(watch.seen(false).backupCloneProblem).toBeNull();
  await fail("program-failed");
  expect(watch.seen(false).backupCloneProblem).toBe("no");
  watch.recordPlan(wait("streaming"));
  expect(watch.seen(false).backupCloneProblem).toBeNull();
  await watch.perform(cloneOf(viewOf()), local, async () => {});
  expect(watch.seen(false).backupCloneProblem).toContain(wording("has-not-streamed"));
});

const serving = (...streaming: readonly string[]) => ({
  primary: observation("m1", { postgres: primary(1, streaming) }),
});
const copying = (stillMs: number, workedMs = 0) => ({
  postgres: { kind: "starting", detail: "clone" } as const,
  backupAttempt: { step: "b: copying", workedMs, stillMs },
});

test.each<[string, string | null, MemberView]>([
  ["pauses", null, viewOf({ ...serving("m3"), ...copying(BACKUP_STALL_MS_MAX - 1) })],
  [
    "stands still",
    wording("backup-no-progress-for", "b: copying", "1200"),
    viewOf({ ...serving("m3"), ...copying(BACKUP_STALL_MS_MAX) }),
  ],
  ["goes on while commits wait", null, viewOf({ ...serving(), ...copying(NEEDED_MEMBER_STALL_MS_MAX - 1) })],
  [
    "pauses while commits wait",
    wording("commits-need"),
    viewOf({ ...serving(), ...copying(NEEDED_MEMBER_STALL_MS_MAX) }),
  ],
  [
    "pauses while the other standby is silent",
    wording("commits-need"),
    viewOf({ ...serving("m3"), ...copying(NEEDED_MEMBER_STALL_MS_MAX), observations: new Map() }),
  ],
  [
    "pauses after an hour of work",
    null,
    viewOf({ ...serving(), ...copying(NEEDED_MEMBER_STALL_MS_MAX, 3_600_000) }),
  ],
  [
    "pauses without a primary",
    null,
    viewOf({ primary: null, ...copying(NEEDED_MEMBER_STALL_MS_MAX), observations: new Map() }),
  ],
  [
    "the spec no longer wants",
    wording("operator-has-chosen-primary"),
    viewOf(copying(0), { spec: SHORT_SPEC }),
  ],
])("a clone from a backup that %s is given up with the reason: %p", (_what, why, view) => {
  const { reason, detail, actions } = decideMember(view);
  if (why === null) return expect(actions).toEqual([]);
  expect({ reason, actions }).toMatchObject({ reason: "giving-up-backup", actions: [{ kind: "stop" }] });
  expect(detail).toContain(why);
});

test("only another step or more bytes are progress, and the next clone says why the backup was given up", () => {
  let nowMs = 0;
  const watch = new BackupCloneWatch(() => nowMs);
  const look = (step: string, doneBytes: number) => {
    nowMs += BACKUP_STALL_MS_MAX;
    watch.recordWork({
      kind: "clone",
      phase: `from backup b: ${step}`,
      doneBytes,
      totalBytes: nowMs,
      copyingMs: nowMs,
    });
    const plan = decideMember(viewOf({ ...copying(0), ...watch.seen(true) }));
    watch.recordPlan(plan);
    return plan.actions.length;
  };
  expect([look("copying", 1), look("copying", 2), look("verifying", 2), look("verifying", 2)]).toEqual([
    0, 0, 0, 1,
  ]);
  watch.recordWork(null);
  expect(cloneOf(viewOf(watch.seen(false))).whyNoBackup).toContain(wording("no-progress", "b: verifying"));
});
