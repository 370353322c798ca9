/**
 * Decides whether a clone starts from a backup, from which backup, and when such a clone is abandoned.
 *
 * A member is never cloned from a backup while the epoch lists it as a synchronous standby: commits may wait
 * for the member, and a failover may need its pledge (invariant F1 in `roadmap/0002-failover.md`). If other
 * standbys can replace it, the member first asks the leader to remove it from the synchronous standbys.
 */
import { type Backup, isBackupOf, restoreSourceOf } from "../../cluster/backup/backup.ts";
import { standingsOf } from "../../cluster/backup/faults.ts";
import { givenUpTimeline, laterThan } from "../../cluster/backup/histories.ts";
import { RESTORED_LOSS } from "../../cluster/backup/restore.ts";
import { chooseBackup } from "../../cluster/backup/restore-plan.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import {
  type BackupAttempt,
  type BackupToClone,
  wantsBackup,
} from "../../cluster/replication/backup-clone.ts";
import { type ClusterState, isNamedByReign, type Lineage, type Reign } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import { standbySettings, upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { standbyOf } from "./choose-upstream.ts";

type Clone = Extract<Action, { kind: "clone" }>;

/**
 * How long a member waits to be removed from the synchronous standbys. After that it is cloned from the
 * primary.
 */
export const LEAVING_MS_MAX = 15_000;

/** A clone from a backup is abandoned after this time without progress. */
export const ATTEMPT_STILL_MS_MAX = 20 * 60_000;
/** The shorter limit on the time without progress that applies while commits need the member. */
export const NEEDED_STILL_MS_MAX = 15_000;
/**
 * While commits need the member, a clone may also be without progress for this fraction of the time that it
 * has worked. Hours of work are not discarded for a pause of seconds, because a clone from the primary would
 * take hours too.
 */
const PAUSE_SHARE = 0.1;

/** The member's parameters that PostgreSQL needs to replay WAL on a restored backup. */
const FOR_REPLAY: readonly string[] = [
  "shared_preload_libraries",
  "dynamic_library_path",
  "max_prepared_transactions",
  "max_wal_size",
];

/**
 * Returns the plan for a member that needs the given clone: from a backup if that is wanted and possible, and
 * otherwise from the clone's own source.
 */
export function planClone(view: MemberView, reign: Reign, clone: Clone): Plan {
  const { state, selfId, backups } = view;
  const reason = clone.replace === null ? "cloning" : "recloning";
  // A standby cluster does not clone from backups, because a restored backup has to catch up with a primary
  // of this cluster.
  if (state.following != null || !wantsBackup(state, selfId))
    return { ...act(reason, clone), detail: clone.replace };
  const instead = (whyNoBackup: string): Plan => ({
    ...act(reason, { ...clone, whyNoBackup }),
    detail: [clone.replace ?? [], `not from a backup: ${whyNoBackup}`].flat().join("; "),
  });
  if (view.backupCloneProblem != null) return instead(view.backupCloneProblem);
  if (backups == null) return act("listing-backups", { kind: "list-backups" });
  const backup = backupToClone(view, reign);
  if (typeof backup === "string") return instead(backup);
  if (isNamedByReign(state, selfId))
    return mayLeaveCohort(view, reign)
      ? wait("leaving-cohort", clone.replace)
      : instead("commits or a failover may have to wait for this member");
  // The restored backup catches up with the primary, because only the primary retains WAL until it is
  // archived.
  const source = upstreamOf(state, reign.primaryId);
  return { ...act("cloning-from-backup", { ...clone, source, backup }), detail: clone.replace };
}

/** Checks whether it is worth waiting for the leader to remove this member from the synchronous standbys. */
export function mayLeaveCohort(view: MemberView, reign: Reign): boolean {
  return doOthersSuffice(view, reign) && (view.leavingCohortMs ?? 0) < LEAVING_MS_MAX;
}

function doOthersSuffice({ selfId, observations }: MemberView, reign: Reign): boolean {
  const others = reign.cohort.standbyIds.filter((id) => {
    const observation = observations.get(id);
    return id !== selfId && observation !== undefined && standbyOf(observation, reign) !== null;
  });
  return others.length >= reign.cohort.k;
}

/**
 * Returns the plan that aborts a clone from a backup if the clone makes no progress or is no longer wanted.
 * Null if no such clone runs, or if it may continue.
 */
export function decideGivingUp(view: MemberView): Plan | null {
  const why = view.backupAttempt == null ? null : whyGiveUp(view, view.backupAttempt);
  // The member's PostgreSQL is not running, so the stop action only aborts the clone.
  return why === null ? null : { ...act("giving-up-backup", { kind: "stop", mode: "fast" }), detail: why };
}

function whyGiveUp(view: MemberView, { step, workedMs, stillMs }: BackupAttempt): string | null {
  if (view.backupCloneProblem != null) return view.backupCloneProblem;
  if (!wantsBackup(view.state, view.selfId)) return "an operator chose to clone from the primary";
  const still = `backup ${step}: no progress for ${Math.round(stillMs / 1_000)} s`;
  if (stillMs >= ATTEMPT_STILL_MS_MAX) return still;
  const isLong = stillMs >= Math.max(NEEDED_STILL_MS_MAX, workedMs * PAUSE_SHARE);
  return isLong && isNeededForCommits(view) ? `${still}, and commits need this member` : null;
}

/**
 * Checks whether commits depend on this member. The result is false without a running primary, because no
 * other source could be cloned then.
 */
function isNeededForCommits(view: MemberView): boolean {
  const { state, primary } = view;
  const { reign } = state;
  if (reign === null || primary?.isConnected !== true || primary.status.postgres.kind !== "primary")
    return false;
  return !doOthersSuffice(view, reign) || !isWritable(state, reign.primaryId, primary.status.postgres);
}

/** Chooses the backup to clone from. @returns a string with the reason if no backup is usable. */
function backupToClone(view: MemberView, { lineage }: Reign): BackupToClone | string {
  const { state, backups, primary } = view;
  const { systemIdentifier } = state;
  if (backups == null || lineage === null || systemIdentifier === null) return "the timeline is not known";
  if ("problem" in backups) return backups.problem;
  const restoreCommand = restoreCommandOf(state.spec);
  if (restoreCommand === "") return "restore_command is not set";
  const foreign = primary?.status.archive?.foreignFrom ?? primary?.status.archive?.conflicts?.[0];
  if (foreign !== undefined) return `the archive contains ${foreign} from another server`;
  const backup = newestFitting(state, lineage, backups.report.backups);
  if (typeof backup === "string") return backup;
  const postgres = primary?.status.postgres;
  const timelineMark = postgres?.kind === "primary" ? postgres.timelineMark : null;
  const parameters = Object.entries(standbySettings(view, null).parameters ?? {});
  return {
    name: backup.name,
    bytes: backup.bytes,
    source: restoreSourceOf(backups.report, backup),
    systemIdentifier,
    restoreCommand,
    timeline: lineage.timeline,
    ancestors: lineage.ancestors,
    ...(timelineMark == null ? {} : { timelineMark }),
    parameters: Object.fromEntries(parameters.filter(([name]) => FOR_REPLAY.includes(name))),
  };
}

function newestFitting(state: ClusterState, lineage: Lineage, backups: readonly Backup[]): Backup | string {
  const own = backups.filter((each) => isBackupOf(state, each));
  if (own.length === 0) return "this host sees no backup of this cluster";
  // Backups from before the last restore are unusable, because the WAL that a restore writes may be missing
  // from the archive.
  const restores = (state.failovers ?? []).filter(({ loss }) => loss === RESTORED_LOSS);
  const since = own.filter(({ startedAtMs }) => restores.every(({ atMs }) => atMs < startedAtMs));
  if (since.length === 0) return "no backup was made since the last restore";
  const newest = chooseBackup(
    laterThan(givenUpTimeline(state), since),
    { kind: "latest", value: "" },
    lineage,
    null,
  );
  if (newest === null) return "no backup belongs to the primary's timeline history";
  const flaw = standingsOf(state, own).find(({ backup }) => backup === newest)?.flaw;
  if (flaw != null) return flaw;
  return newest.lacksTablespace === true ? `a tablespace was created after backup ${newest.name}` : newest;
}
