/**
 * Decides which backups are retained, each with its reason, and from which position on the archive is
 * retained. The decision covers the entire cluster, and both backup tools.
 *
 * It starts with the backups that the retention policy needs, and each doubt retains more. A backup replaces
 * older ones only if it is verified, no restore test has failed with it, and the archive has returned the WAL
 * that it needs (`roadmap/0022-backups.md`).
 */
import type { Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import { parseWalSegment, segmentName } from "../../base/wal-names.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { type Backup, backupSetsOf } from "../../cluster/backup/backup.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import { type ArchiveCheckProgress, restoreCommandHashOf } from "../../cluster/backup/checked-wal.ts";
import {
  type BackupRetentionVerdict,
  type HostStorage,
  type KeepReason,
  operationReadingBackups,
  type RetentionProblem,
  type WalRemovalBoundary,
} from "../../cluster/backup/expiry.ts";
import { assessBackups } from "../../cluster/backup/faults.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import { isUnconfirmed } from "../../cluster/monitoring/apply-unconfirmed.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { type ClusterState, memberName, type ReplacedHistory } from "../../cluster/state.ts";
import {
  oldestRestorable,
  positionOnHistory,
  stillValidCheckProgress,
  timelineOfSegment,
} from "./check-archive.ts";
import { nowWithoutUnseenJump } from "./steady-clock.ts";

interface NeededBackupsView {
  readonly retention: Retention;
  /** The cluster's backups, oldest first. */
  readonly backups: readonly Backup[];
  readonly history: TimelineLineage;
  readonly replaced: readonly ReplacedHistory[];
  /** Checks whether a backup of the current timeline history may replace older backups. */
  readonly isSound: (backup: Backup) => boolean;
  readonly nowMs: number;
}

interface NeededBackups {
  /** The reason why each needed backup is retained, by the backup's name. */
  readonly reasons: ReadonlyMap<string, KeepReason>;
  /**
   * True if the needed backups fulfil the retention by themselves. Otherwise older backups that no host
   * currently lists may be needed, and so may all WAL.
   */
  readonly isFulfilled: boolean;
}

export interface RetentionView {
  readonly state: ClusterState;
  readonly retention: Retention;
  /**
   * The time at which the retention was set or shortened (`retentionShortenedAtMs` in the cluster state). It
   * is also absent if the retention is only being evaluated, and is not the spec's.
   */
  readonly shortenedAtMs?: number | undefined;
  /** One entry for every member with data. */
  readonly hosts: readonly HostView[];
  /** The newest record of the archive check. Null if there is none. */
  readonly checked: ArchiveCheckProgress | null;
  /** The current time by the wall clock of the member that decides. */
  readonly nowMs: number;
}

export interface HostView {
  readonly name: string;
  /** The host's backups and running work, or the reason why they are unknown. */
  readonly storage: Result<HostStorage, string>;
  /** The status of the member's PostgreSQL. Null if there is no contact with the member. */
  readonly postgres: PostgresStatus | null;
}

/** A problem that retains backups or WAL which the retention policy would let expire. */
export interface RetentionHold extends RetentionProblem {
  /**
   * The oldest backup or WAL file that this hold retains. While this value stays the same, the removal makes
   * no progress.
   */
  readonly kept: string;
}

export interface RetentionDecision {
  /** All backups with the decision on each, oldest first. */
  readonly backups: readonly BackupRetentionVerdict[];
  /**
   * The boundary below which WAL may be removed, once the expired backups have been removed. Null if all WAL
   * is retained.
   */
  readonly cut: WalRemovalBoundary | null;
  /** The reason why nothing may be removed at present. Null if removal is allowed. */
  readonly obstacle: RetentionProblem | null;
  readonly holds: readonly RetentionHold[];
  /** The time at which the next backup leaves the recovery window. Null if none will. */
  readonly dueAtMs: number | null;
}

/**
 * The limit for the backups of one removal, whose names form one entry of the Raft log. The backup set that
 * reaches this number is still included.
 */
const BACKUPS_PER_REMOVAL_MAX = 200;
/**
 * How long the existing backups are retained after the retention was set or shortened. The change may be a
 * mistake, and a removal cannot be undone.
 */
const GRACE_PERIOD_MS = 24 * 3_600_000;

const KEEP_REASON_TEXTS: Readonly<Record<KeepReason, string>> = {
  window: "it ended within the recovery window",
  cover: "it is needed for the start of the recovery window",
  count: "it is one of the newest full backups",
  newest: "there are too few newer full backups that lead to the current timeline",
  "replaced-history": "the recovery window includes a timeline that a restore has abandoned",
  chain: "it is in the same backup set as one that is kept",
  foreign: "it may belong to another cluster",
  unproven: "no newer backup is verified to replace it",
  clock: "a clock has jumped ahead, or the hosts' clocks differ",
  standby: "pgBackRest would also remove WAL that a standby needs",
  held: "its removal is postponed",
};

/**
 * Decides which backups and which WAL are retained.
 * @param storageObstacle a further obstacle, which the caller has found by checking the storage.
 */
export function decideRetention(
  view: RetentionView,
  storageObstacle: RetentionProblem | null = null,
): RetentionDecision {
  const { state, retention, hosts, nowMs } = view;
  const storageReports = hosts.flatMap(({ storage }) => (storage.ok ? [storage.value] : []));
  const listed = storageReports.flatMap(({ store }) => store?.backups ?? []);
  // Duplicates are dropped, because hosts that share their storage list the same backups.
  const allBackups = [...new Map(listed.map((each) => [each.name, each])).values()].sort(
    (one, other) => one.endedAtMs - other.endedAtMs,
  );
  const clusterBackups = allBackups.filter(
    ({ systemIdentifier }) => systemIdentifier === state.systemIdentifier,
  );
  const history = state.reign?.lineage ?? null;
  const segmentBytes = storageReports.find(({ data }) => data !== null)?.data?.segmentBytes;
  const obstacle = removalObstacleOf(view) ?? storageObstacle;
  const retained = new RetainedBackups(clusterBackups);
  let cut: WalRemovalBoundary | null = null;
  if (history === null || segmentBytes === undefined)
    retained.hold("held", clusterBackups, obstacle ?? NO_PRIMARY_HOLD);
  else {
    cut = retainNeededBackups(
      view,
      { clusterBackups, answers: storageReports, history, segmentBytes },
      retained,
    );
    if (obstacle !== null) retained.hold("held", clusterBackups, obstacle);
  }
  const backups = allBackups.map((each): BackupRetentionVerdict => {
    const { name, type = "full", endedAtMs } = each;
    const isOurs = each.systemIdentifier === state.systemIdentifier;
    const stays = isOurs
      ? retained.reasonsByBackup.get(name)
      : { reason: "foreign" as const, why: KEEP_REASON_TEXTS.foreign };
    return { name, type, endedAtMs, stays: stays ?? null };
  });
  const { windowMs = Number.NEGATIVE_INFINITY } = retention;
  const endTimesMs = [
    ...clusterBackups.map(({ endedAtMs }) => endedAtMs),
    ...(state.replacedHistories ?? []).map(({ untilMs }) => untilMs),
  ];
  const dueTimesMs = endTimesMs.map((atMs) => atMs + windowMs).filter((atMs) => atMs > nowMs);
  return {
    backups,
    cut: obstacle === null ? cut : null,
    obstacle,
    holds: retained.holds,
    dueAtMs: dueTimesMs.length === 0 ? null : dueTimesMs.reduce((one, other) => Math.min(one, other)),
  };
}

/**
 * Collects the reasons to retain backups. The first reason that is given for a backup is the one that is
 * reported.
 */
class RetainedBackups {
  readonly reasonsByBackup = new Map<string, NonNullable<BackupRetentionVerdict["stays"]>>();
  readonly holds: RetentionHold[] = [];
  readonly #clusterBackups: readonly Backup[];

  constructor(clusterBackups: readonly Backup[]) {
    this.#clusterBackups = clusterBackups;
  }

  get kept(): readonly Backup[] {
    return this.#clusterBackups.filter(({ name }) => this.reasonsByBackup.has(name));
  }

  keep(reason: KeepReason, names: Iterable<string>, why = KEEP_REASON_TEXTS[reason]): void {
    for (const name of names)
      if (!this.reasonsByBackup.has(name)) this.reasonsByBackup.set(name, { reason, why });
  }

  /** Retains backups that the retention policy would let expire, and records the problem as a hold. */
  hold(reason: KeepReason, backups: readonly Backup[], hindrance: RetentionProblem): void {
    const names = backups.map(({ name }) => name).filter((name) => !this.reasonsByBackup.has(name));
    if (names[0] !== undefined) this.holds.push({ ...hindrance, kept: names[0] });
    this.keep(reason, names, hindrance.why);
  }
}

interface StorageFacts {
  /** The backups of this cluster, oldest first. */
  readonly clusterBackups: readonly Backup[];
  readonly answers: readonly HostStorage[];
  readonly history: TimelineLineage;
  readonly segmentBytes: number;
}

/**
 * Retains the backups that the retention policy needs, and then further backups for each reason for caution,
 * such as a flawed backup or a clock jump.
 * @returns the boundary below which WAL may be removed, or null if all WAL is retained.
 */
function retainNeededBackups(
  view: RetentionView,
  facts: StorageFacts,
  retained: RetainedBackups,
): WalRemovalBoundary | null {
  const { state, retention, nowMs } = view;
  const { clusterBackups, answers: storageReports, history, segmentBytes } = facts;
  const flaws = backupFlawsOf(view, facts);
  const isSound = ({ name }: Backup) => !flaws.has(name);
  const commonView = { retention, backups: clusterBackups, history, replaced: state.replacedHistories ?? [] };
  const neededByPolicy = neededBackups({ ...commonView, isSound: () => true, nowMs });
  for (const [name, reason] of neededByPolicy.reasons) retained.keep(reason, [name]);
  const neededWithoutFlawed = neededBackups({ ...commonView, isSound, nowMs });
  const flaw = clusterBackups.flatMap(({ name }) =>
    neededByPolicy.reasons.has(name) ? (flaws.get(name) ?? []) : [],
  )[0];
  retained.hold(
    "unproven",
    clusterBackups.filter(({ name }) => neededWithoutFlawed.reasons.has(name)),
    flaw ?? { why: KEEP_REASON_TEXTS.unproven, remedy: NEW_BACKUP_REMEDY },
  );
  const steadyMs = nowWithoutClockJumps(view, facts);
  const neededBySteadyClock = neededBackups({ ...commonView, isSound, nowMs: steadyMs });
  retained.hold(
    "clock",
    clusterBackups.filter(({ name }) => neededBySteadyClock.reasons.has(name)),
    CLOCK_JUMP_HOLD,
  );
  // The reason is `newest`, because `backup expire` does not fail for that reason. This hold may last until
  // next week's restore test.
  retained.hold("newest", lastRestoreTestedSet(state, clusterBackups), NO_NEWER_TESTED_BACKUP_HOLD);
  const { shortenedAtMs = Number.NEGATIVE_INFINITY } = view;
  if (nowMs < shortenedAtMs + GRACE_PERIOD_MS) {
    const setsBeforeShortening = backupSetsOf(clusterBackups).filter((set) =>
      set.some(({ startedAtMs }) => startedAtMs <= shortenedAtMs),
    );
    retained.hold("held", setsBeforeShortening.flat(), GRACE_PERIOD_HOLD);
  }

  const startOf = ({ startWal }: Backup) => parseWalSegment(startWal, segmentBytes)?.startLsn ?? 0;
  const oldestRetainedLsn = () => retained.kept.reduce((lsn, each) => Math.min(lsn, startOf(each)), Infinity);
  const segmentNameAt = (lsn: number) =>
    segmentName(timelineOfSegment(history, lsn, segmentBytes), lsn as Lsn, segmentBytes);
  const standby = standbyNeedingOldestWal(view, segmentBytes);
  const isStandbyBehind = standby !== null && standby.lsn < oldestRetainedLsn();
  for (const { store } of storageReports) {
    const sets =
      store?.tool === "pgbackrest"
        ? backupSetsOf(store.backups.filter((each) => each.systemIdentifier === state.systemIdentifier))
        : [];
    const names = (from: number) => sets.slice(from).flatMap((set) => set.map(({ name }) => name));
    // pgBackRest refuses to remove the last full backup of a repository, and removes WAL only up to the start
    // of a full backup.
    retained.keep("newest", names(-1));
    if (!isStandbyBehind) continue;
    const from = sets.findLastIndex(
      ([full]) => full !== undefined && isFull(full) && startOf(full) <= standby.lsn,
    );
    retained.keep("standby", names(Math.max(0, from)));
  }
  let count = 0;
  for (const set of backupSetsOf(clusterBackups.filter(({ name }) => !retained.reasonsByBackup.has(name)))) {
    if (count >= BACKUPS_PER_REMOVAL_MAX)
      retained.keep(
        "held",
        set.map(({ name }) => name),
      );
    count += set.length;
  }

  const evidence = retained.kept.find(
    (each) => isSound(each) && neededBySteadyClock.reasons.has(each.name),
  )?.startWal;
  if (!neededBySteadyClock.isFulfilled || evidence === undefined || restoreCommandOf(state.spec) === "")
    return null;
  if (isStandbyBehind) retained.holds.push({ ...standby.hindrance, kept: segmentNameAt(standby.lsn) });
  const lsn = Math.min(oldestRetainedLsn(), standby?.lsn ?? Infinity);
  return lsn === 0 ? null : { before: segmentNameAt(lsn), timeline: history.timeline, evidence };
}

/**
 * Returns the backup set of the last backup that has passed a restore test. The result is empty if restore
 * tests have no schedule, because then no other backup would ever replace this one.
 */
function lastRestoreTestedSet(
  { spec, jobs }: ClusterState,
  clusterBackups: readonly Backup[],
): readonly Backup[] {
  if (spec.backups?.rehearsal?.schedule === undefined) return [];
  const hasPassed = ({ endedAtMs }: Backup) => endedAtMs === jobs?.rehearsal?.passedAtMs;
  return backupSetsOf(clusterBackups).find((set) => set.some(hasPassed)) ?? [];
}

/**
 * Returns the current time, without the forward clock jumps that any host has seen, or that all hosts may
 * have missed.
 */
function nowWithoutClockJumps(
  { retention: { windowMs = 0 }, nowMs }: RetentionView,
  { clusterBackups, answers: storageReports }: StorageFacts,
): number {
  const watchedMs = Math.max(...storageReports.map((each) => each.watchedMs));
  const endsMs = clusterBackups.map(({ endedAtMs }) => endedAtMs);
  return Math.min(
    nowWithoutUnseenJump(nowMs, endsMs, watchedMs, windowMs),
    ...storageReports.map((each) => each.steadyMs),
  );
}

const NO_NEWER_TESTED_BACKUP_HOLD: RetentionProblem = {
  why: "no newer backup has passed a restore test",
  remedy:
    "The old backup is removed once one has. Run 'guacamole backup rehearse', schedule restore tests more often, or keep backups longer.",
};
const GRACE_PERIOD_HOLD: RetentionProblem = {
  why: "the retention was set or shortened less than a day ago",
  remedy:
    "Expired backups are removed after that day, or now with 'guacamole backup expire'. To keep them, make the retention longer.",
};
const NEW_BACKUP_REMEDY = "'guacamole backup create' makes a new one.";
const NO_PRIMARY_HOLD: RetentionProblem = {
  why: "the primary's timeline history is not known",
  remedy: "'guacamole status' shows why.",
};
const CLOCK_JUMP_HOLD: RetentionProblem = {
  why: KEEP_REASON_TEXTS.clock,
  remedy:
    "Compare 'date' on the hosts. If a clock was corrected and is right now, restart guacamole on that host. After a clock jump, or a long outage of all hosts, removal resumes once one recovery window has passed.",
};

/** Returns the reasons why backups cannot replace older ones, by the backup's name. */
function backupFlawsOf(
  { state, retention, checked }: RetentionView,
  facts: StorageFacts,
): ReadonlyMap<string, RetentionProblem> {
  const { clusterBackups, history, segmentBytes } = facts;
  const historyView = { history, segmentBytes, end: null };
  const record = stillValidCheckProgress(checked, restoreCommandHashOf(state), historyView);
  const hasCommand = restoreCommandOf(state.spec) !== "";
  const flaws = new Map<string, RetentionProblem>();
  const unverified = new Set<string | undefined>();
  for (const { backup, flaw } of assessBackups(state, clusterBackups)) {
    const { name, prior, command } = backup;
    if (!backup.isVerified || unverified.has(prior)) unverified.add(name);
    // `lacksTablespace` is ignored, because an older backup lacks a later tablespace too.
    const { lacksTablespace: _, ...withoutTablespaceFlag } = backup;
    const backups = positionOnHistory(withoutTablespaceFlag, history, segmentBytes);
    // Otherwise the backup needs no archive, because a backup of `pg_basebackup` contains the WAL that makes
    // it consistent.
    const needsArchive = hasCommand || retention.windowMs !== undefined || command !== undefined;
    if (flaw !== null)
      flaws.set(name, {
        why: flaw,
        remedy: "Fix the cause, take a new full backup, and run 'guacamole backup rehearse'.",
      });
    else if (unverified.has(name))
      flaws.set(name, {
        why: `the newer backup ${name} is not verified`,
        remedy: `Install pg_verifybackup. ${NEW_BACKUP_REMEDY}`,
      });
    else if (
      backups.length === 0 ||
      (needsArchive && oldestRestorable({ ...historyView, checked: record, backups }) === null)
    )
      flaws.set(name, {
        why: `the archived WAL of the newer backup ${name} is not verified`,
        remedy: "'guacamole backup list' shows how far the archive is verified, and what is missing.",
      });
  }
  return flaws;
}

/**
 * Finds the standby that needs the oldest WAL from the archive. A delayed standby reads all its WAL from the
 * archive. Any other standby, even a stopped one, reads from there what the primary has already removed. The
 * LSN is 0 if the standby's position is unknown.
 */
function standbyNeedingOldestWal({ state, hosts }: RetentionView, segmentBytes: number) {
  const needs = hosts.flatMap(({ name, storage, postgres }) => {
    // A standby that is being cloned needs no old WAL, because its data is being replaced, and nothing is
    // removed meanwhile.
    if (storage.ok && storage.value.work === "clone") return [];
    const isDelayed = delayOf(state.spec, name) !== null;
    const redoLsn = storage.ok ? storage.value.data?.redoLsn : undefined;
    const isPrimary = state.reign !== null && name === memberName(state, state.reign.primaryId);
    const lsn = !isDelayed && postgres?.kind === "standby" ? postgres.receivedLsn : (redoLsn ?? 0);
    if (isPrimary || (!isDelayed && postgres?.kind !== "standby" && redoLsn === undefined)) return [];
    const standbyText = `the ${isDelayed ? "delayed " : ""}standby ${name}`;
    const hindrance = {
      why:
        lsn === 0
          ? `it is not known which WAL ${standbyText} needs`
          : `${standbyText} needs older WAL than the backups do`,
      remedy: `That WAL is removed once ${name} has replayed it. 'guacamole status' shows how far ${name} is, and whether it runs.`,
    };
    return [{ lsn: lsn - (lsn % segmentBytes), hindrance }];
  });
  return needs.sort((one, other) => one.lsn - other.lsn)[0] ?? null;
}

function removalObstacleOf({ state, hosts }: RetentionView): RetentionProblem | null {
  if (isUnconfirmed(state, "recovered-retention"))
    return {
      why: "the retention is paused since the recovery from a backup",
      remedy: "If no other cluster uses this storage, 'guacamole confirm recovered-retention' resumes it.",
    };
  for (const { name, storage } of hosts)
    if (!storage.ok)
      return {
        why: `it is not known which backups ${name} has, and which WAL it needs (${storage.error})`,
        remedy: `Start guacamole on ${name}, and mount its storage for backups. If the host is gone for good, run 'guacamole member remove ${name}'.`,
      };
  const locations = hosts.flatMap(({ name, storage }) =>
    storage.ok && storage.value.store?.place !== undefined ? [{ name, ...storage.value.store.place }] : [],
  );
  // The hosts' mount points are compared, because a host on which the shared storage was never mounted cannot
  // know that it is missing.
  for (const { name, directory, mountPoint } of locations) {
    const other = locations.find(
      (each) => each.directory === directory && each.mountPoint.length > mountPoint.length,
    );
    if (other !== undefined)
      return {
        why: `${other.mountPoint} is mounted on ${other.name} and not on ${name}`,
        remedy: `Mount it on ${name}. If that host has storage of its own, give its backup-dir another path.`,
      };
  }
  const busyObstacle = (name: string, work: string) => ({
    why: `a ${work === "rehearsal" ? "restore test" : work} is running on ${name}`,
    remedy:
      "The removal continues when that has finished. 'guacamole operation list' and 'guacamole status' show how far it is.",
  });
  const operation = operationReadingBackups(state.operations);
  if (operation !== undefined)
    return busyObstacle(
      memberName(state, operation.memberId),
      operation.kind === "rehearsal" ? "rehearsal" : "restore",
    );
  for (const { name, storage } of hosts) {
    const { work = null, isRemoving = false } = storage.ok ? storage.value : {};
    if (work !== null || isRemoving) return busyObstacle(name, work ?? "removal");
  }
  return state.reign?.lineage == null || state.reign.fence !== null ? NO_PRIMARY_HOLD : null;
}

// Determines which of a cluster's backups a retention policy needs, and why.

function neededBackups(view: NeededBackupsView): NeededBackups {
  const { retention, backups, history, replaced, isSound, nowMs } = view;
  const reasons = new Map<string, KeepReason>();
  const keep = (reason: KeepReason, neededSet: readonly Backup[]) => {
    for (const { name } of neededSet) if (!reasons.has(name)) reasons.set(name, reason);
  };
  const currentHistoryBackups = backups.filter((each) => isBackupOnHistory(each, history));
  let isCovered = true;
  if (retention.windowMs !== undefined) {
    const startMs = nowMs - retention.windowMs;
    const coverIndex = currentHistoryBackups.findLastIndex(
      (each) => each.endedAtMs <= startMs && isSound(each),
    );
    // The archive check does not cover the WAL of a replaced history, so none of that history's backups can
    // replace another.
    const replacedWithinWindow = replaced.filter(({ untilMs }) => untilMs > startMs);
    isCovered = coverIndex >= 0 && replacedWithinWindow.length === 0;
    keep(
      "window",
      backups.filter(({ endedAtMs }) => endedAtMs > startMs),
    );
    keep("cover", currentHistoryBackups.slice(Math.max(0, coverIndex)));
    keep(
      "replaced-history",
      backups.filter((each) => replacedWithinWindow.some((old) => isBackupOnHistory(each, old))),
    );
  }
  const fullBackupCount = retention.fullBackups ?? 1;
  const newestFullBackups = currentHistoryBackups
    .filter((each) => isFull(each) && isSound(each))
    .slice(-fullBackupCount);
  const [oldest] = newestFullBackups.length === fullBackupCount ? newestFullBackups : [];
  keep(retention.fullBackups === undefined ? "newest" : "count", newestFullBackups);
  keep("newest", backups.slice(oldest === undefined ? 0 : backups.indexOf(oldest)).filter(isFull));
  for (const set of backupSetsOf(backups)) if (set.some(({ name }) => reasons.has(name))) keep("chain", set);
  return { reasons, isFulfilled: isCovered && oldest !== undefined };
}

/** Checks whether a backup is a full backup, which builds on no other. */
function isFull({ type = "full" }: Backup): boolean {
  return type === "full";
}

/**
 * Checks whether a backup is on a timeline history, by the same rule that a restore uses (`chooseBackup`).
 */
function isBackupOnHistory({ end, startWal }: Backup, history: TimelineLineage): boolean {
  return isOnHistory(end ?? { timeline: timelineOfWal(startWal), lsn: 0 as Lsn }, history);
}
