/**
 * Describes the recovery window, from what a member has verified in the archive
 * (`agent/backup/archive-check.ts`), and explains in words what is unknown.
 */
import { type ArchiveCheckVerdict, restoreCommandHashOf } from "../../cluster/backup/checked-wal.ts";
import { RESTORE_LOSS_TEXT } from "../../cluster/backup/restore.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  reachablePrimaryOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { toInstant, toWholeSecondInstant } from "../http/instant.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";
import type { ArchiveDocument } from "./archive-documents.ts";

type Restorability = Pick<ArchiveDocument, "restorable" | "restorableNote">;

/**
 * Returns the recovery window and its explanation.
 * @param listedBackups the names of the backups in a fresh listing. The lists in the members' statuses are
 * some seconds old.
 * @param hasListingFailed true if a host could not list its backups for that listing.
 */
export function describeRestorable(
  snapshot: ClusterSnapshot,
  listedBackups?: readonly string[],
  hasListingFailed = false,
): Restorability {
  const { reign } = snapshot.state;
  const checker = currentVerdictOf(snapshot);
  const backup = checker?.verdict.restorable?.backup;
  const replacedAtMs = historyReplacedAtMs(snapshot.state);
  const replacementSentences = replacedAtMs === null ? [] : [describeReplacedHistory(replacedAtMs)];
  if (checker === null || (backup !== undefined && listedBackups?.includes(backup) === false)) {
    const why = `${NO_WINDOW_KNOWN}: ${whyUnchecked(snapshot, listedBackups)}.`;
    return { restorable: null, restorableNote: [why, ...replacementSentences].join(" ") };
  }
  const { name, verdict } = checker;
  const { fromMs: backupMs = 0, untilMs = -1 } = verdict.restorable ?? {};
  const fromMs = Math.max(backupMs, replacedAtMs ?? 0);
  const restorable = fromMs <= untilMs ? { from: toInstant(fromMs), until: toInstant(untilMs) } : null;
  const isArchiving =
    reign !== null &&
    reachablePrimaryOf(snapshot) !== null &&
    !statusOf(snapshot, reign.primaryId)?.archiveFailure;
  const unverifiedText = describeUnverifiedWal(name, verdict);
  const sinceWhat = verdict.restorable === null ? "a backup" : "the last restore or data loss";
  const sentences =
    restorable === null
      ? [
          `${NO_WINDOW_KNOWN}: ${unverifiedText ?? `no WAL has been seen in the archive since ${sinceWhat}. ${ARCHIVING_DELAY_NOTE}`}.`,
        ]
      : [
          `Checked on ${name}.`,
          ...describeStorageDoubts(snapshot, hasListingFailed),
          ...(unverifiedText === null ? [] : [`For later times, ${unverifiedText}.`]),
          ...(isArchiving ? [] : [NOT_ARCHIVING]),
        ];
  // A restore or data loss from before the oldest usable backup does not shorten the window, so it is not
  // mentioned.
  if (backupMs <= (replacedAtMs ?? 0)) sentences.push(...replacementSentences);
  return { restorable, restorableNote: sentences.join(" ") };
}

/**
 * Returns a sentence if there is evidence that the backup storage has become unreadable. The result of the
 * archive check does not show that, because a failure does not cause verified files to be fetched again.
 */
function describeStorageDoubts(snapshot: ClusterSnapshot, hasListingFailed: boolean): readonly string[] {
  const { reign, jobs } = snapshot.state;
  const failures = [
    ...(reign !== null && statusOf(snapshot, reign.primaryId)?.archiveFailure ? ["archiving fails"] : []),
    ...(jobs?.backup?.failed === undefined ? [] : ["the last backup failed"]),
    ...(hasListingFailed ? ["a host could not list the backups"] : []),
  ];
  return failures.length === 0 ? [] : [`The storage may be unreadable now: ${failures.join(", and ")}.`];
}

/**
 * Warns if `restore_command` does not return a file that a backup needs, and that is older than the last
 * archived file.
 */
export function describeUnreadableWal(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const missing = currentVerdictOf(snapshot)?.verdict.missing;
  if (missing == null) return [];
  return [
    {
      code: "archive-unreadable",
      text: `A backup needs ${missing.wal}, but restore_command does not return it on ${missing.member}: ${missing.why}.`,
      hint: remedyForMissingWal(missing),
    },
  ];
}

function remedyForMissingWal({ wal, member, refused }: NonNullable<ArchiveCheckVerdict["missing"]>): string {
  if (refused === undefined)
    return `Check that the archive is mounted and readable: try restore_command with that file on ${member}, as PostgreSQL's system user. If the file itself is gone, run 'guacamole backup create'.`;
  const moveAdvice = `move ${wal} out of the archive. It is then archived again, as long as a member has it.`;
  switch (refused.result) {
    case "cut-short":
      return `The archive has only the beginning of that file. ${refused.member} has all of it, but archive_command does not replace the short one: ${moveAdvice}`;
    case "other":
      return `The archive's copy of that file differs from the one on ${refused.member}, and nothing was overwritten. If the archive belongs to this cluster alone, ${moveAdvice}`;
    case "refused":
      return `${refused.member} has that file, but archiving it again did not help. If archive_command failed, PostgreSQL's log there says why. If a damaged file is in the way, ${moveAdvice} If the gap cannot be closed, run 'guacamole backup create'.`;
  }
}

const NO_WINDOW_KNOWN = "No PITR window is known";
const NOT_ARCHIVING = "WAL is not being archived, so a target time must be before the last archived commit.";
const ARCHIVING_DELAY_NOTE = "PostgreSQL archives a WAL file when it is full, or after 'archive_timeout'";

/** Returns the archive check status of each reachable member. */
export function archiveChecksOf(snapshot: ClusterSnapshot) {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const check = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.archive?.check;
    return check === undefined ? [] : [{ name, ...check }];
  });
}

/**
 * Returns the member that has verified the archive, with its verdict. A verdict applies only if it was
 * reached with the current `restore_command`.
 */
function currentVerdictOf(snapshot: ClusterSnapshot): { name: string; verdict: ArchiveCheckVerdict } | null {
  for (const { name, verdict } of archiveChecksOf(snapshot))
    if (verdict !== null && verdict.commandMark === restoreCommandHashOf(snapshot.state))
      return { name, verdict };
  return null;
}

function whyUnchecked(snapshot: ClusterSnapshot, listedBackups: readonly string[] | undefined): string {
  const { members, spec } = snapshot.state;
  if (members.every(({ id }) => statusOf(snapshot, id)?.archive === undefined))
    return "no member reports that WAL is archived";
  if (restoreCommandOf(spec) === "") return "no restore_command is set";
  const checks = archiveChecksOf(snapshot);
  const findsNoBackup = checks.length > 0 && checks.every(({ backupCount }) => backupCount === 0);
  if (listedBackups === undefined ? findsNoBackup : listedBackups.length === 0)
    return "guacamole finds no backup of its own, and does not track those of other tools";
  const checksWithBackup = checks.filter(({ newestBackupAtMs }) => newestBackupAtMs !== null);
  if (checksWithBackup.length > 0 && checksWithBackup.every(({ isUnable }) => isUnable))
    return `the archive cannot be checked on ${checksWithBackup.map(({ name }) => name).join(", ")}; the member's log says why`;
  // Only members that have listed all backups are considered, because a member that has not seen the newest
  // backup yet cannot rule it out.
  const upToDateChecks = checks.filter(
    ({ backupCount }) => (backupCount ?? 0) >= (listedBackups?.length ?? 1),
  );
  if (checksWithBackup.length > 0 || upToDateChecks.length === 0)
    return "the backups and their WAL are not checked yet";
  const hasProvenDamage = snapshot.state.jobs?.rehearsal?.faults?.some(({ isProven }) => isProven) === true;
  if (hasProvenDamage || upToDateChecks.some(({ withDamagedPages }) => withDamagedPages !== undefined))
    return "every backup of the current timeline has damaged pages, or is affected by damage that a restore test found. Fix the cause, then run 'guacamole backup create --type full'";
  return upToDateChecks.some(({ lacksTablespace }) => lacksTablespace)
    ? "a tablespace was created after the last backup, and recovery would stop there. Run 'guacamole backup create'"
    : "no backup leads to the current timeline. Run 'guacamole backup create'";
}

/**
 * Explains which WAL is missing or not verified yet. Returns null if `restore_command` has returned every
 * needed file.
 */
function describeUnverifiedWal(
  name: string,
  { missing, neededCount, returnedCount }: ArchiveCheckVerdict,
): string | null {
  if (missing !== null)
    return `restore_command does not return ${missing.wal} on ${missing.member} (${missing.why})`;
  if (returnedCount === neededCount) return null;
  return `${name} is verifying the WAL archive (${returnedCount} of ${neededCount} files)`;
}

function describeReplacedHistory(atMs: number): string {
  return `Times before the restore or data loss at ${toWholeSecondInstant(atMs)} are not checked.`;
}

/**
 * Returns when a restore or an accepted data loss last replaced the cluster's history, or null if that never
 * happened. A restore that was stored without a replaced history shows only in the record of its failover.
 */
function historyReplacedAtMs({ replacedHistories = [], failovers = [] }: ClusterState): number | null {
  const restore = failovers.findLast(({ loss }) => loss === RESTORE_LOSS_TEXT);
  const afterMs = restore?.phases.find(({ phase }) => phase === "revoked")?.afterMs ?? 0;
  const moments = [
    replacedHistories.at(-1)?.untilMs ?? [],
    restore === undefined ? [] : restore.atMs + afterMs,
  ].flat();
  return moments.length === 0 ? null : Math.max(...moments);
}
