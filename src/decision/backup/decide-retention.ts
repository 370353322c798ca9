/** Which backups stay, each with its reason, and from where on the archive is kept. It holds for the whole cluster, and for both tools. */
import type { Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import { parseWalSegment, segmentName } from "../../base/wal-names.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { type Backup, setsOf } from "../../cluster/backup/backup.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import { type CheckedWal, commandMarkOf } from "../../cluster/backup/checked-wal.ts";
import {
  type Hindrance,
  type HostStorage,
  type JudgedBackup,
  type KeepReason,
  readingOperation,
  type WalCut,
} from "../../cluster/backup/expiry.ts";
import { standingsOf } from "../../cluster/backup/faults.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import { isUnconfirmed } from "../../cluster/monitoring/apply-unconfirmed.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { type ClusterState, type Lineage, memberName, type ReplacedHistory } from "../../cluster/state.ts";
import { carriedOver, oldestRestorable, place, timelineOfSegment } from "./check-archive.ts";
import { withoutUnseenJump } from "./steady-clock.ts";

interface NeedView {
  readonly retention: Retention;
  /** Oldest first. */
  readonly backups: readonly Backup[];
  readonly history: Lineage;
  readonly replaced: readonly ReplacedHistory[];
  /** Whether a backup of the present history may take the place of older ones. */
  readonly isSound: (backup: Backup) => boolean;
  readonly nowMs: number;
}

interface Needs {
  /** By name. */
  readonly reasons: ReadonlyMap<string, KeepReason>;
  /** These backups alone fulfil the retention. Otherwise older ones may be needed that nobody sees now, and so may all WAL. */
  readonly isFulfilled: boolean;
}

export interface RetentionView {
  readonly state: ClusterState;
  readonly retention: Retention;
  /** As `retentionShortenedAtMs` of the state. Absent also for a retention that is only tried. */
  readonly shortenedAtMs?: number | undefined;
  /** Every member with data. */
  readonly hosts: readonly HostView[];
  /** The newest record of the archive's check. Null: there is none. */
  readonly checked: CheckedWal | null;
  /** By the deciding member's wall clock. */
  readonly nowMs: number;
}

export interface HostView {
  readonly name: string;
  /** The error says why its backups and its work are not known. */
  readonly storage: Result<HostStorage, string>;
  /** Null: it was not heard. */
  readonly postgres: PostgresStatus | null;
}

export interface Hold extends Hindrance {
  /** The oldest backup or WAL file that it keeps. While this stays the same, nothing moves. */
  readonly kept: string;
}

export interface RetentionDecision {
  /** Oldest first. */
  readonly backups: readonly JudgedBackup[];
  /** It holds once the backups that go are gone. Null: all WAL stays. */
  readonly cut: WalCut | null;
  /** Nothing may be removed now. Null: it may. */
  readonly obstacle: Hindrance | null;
  readonly holds: readonly Hold[];
  /** When the next backup leaves the window. Null: none will. */
  readonly dueAtMs: number | null;
}

/** The names of one removal are an entry of the log. It ends with the set that reaches this number. */
const NAMES_MAX = 200;
/** A retention may be shorter by mistake, and a removal cannot be undone. */
const GRACE_MS = 24 * 3_600_000;

const WHY: Readonly<Record<KeepReason, string>> = {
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

/** @param doubt an obstacle that only the storage shows. */
export function decideRetention(view: RetentionView, doubt: Hindrance | null = null): RetentionDecision {
  const { state, retention, hosts, nowMs } = view;
  const answers = hosts.flatMap(({ storage }) => (storage.ok ? [storage.value] : []));
  const listed = answers.flatMap(({ store }) => store?.backups ?? []);
  // Hosts that share their storage list the same ones.
  const all = [...new Map(listed.map((each) => [each.name, each])).values()].sort(
    (one, other) => one.endedAtMs - other.endedAtMs,
  );
  const ours = all.filter(({ systemIdentifier }) => systemIdentifier === state.systemIdentifier);
  const history = state.reign?.lineage ?? null;
  const segmentBytes = answers.find(({ data }) => data !== null)?.data?.segmentBytes;
  const obstacle = obstacleOf(view) ?? doubt;
  const kept = new Keeping(ours);
  let cut: WalCut | null = null;
  if (history === null || segmentBytes === undefined) kept.hold("held", ours, obstacle ?? NO_PRIMARY);
  else {
    cut = keepNeeded(view, { ours, answers, history, segmentBytes }, kept);
    if (obstacle !== null) kept.hold("held", ours, obstacle);
  }
  const backups = all.map((each): JudgedBackup => {
    const { name, type = "full", endedAtMs } = each;
    const isOurs = each.systemIdentifier === state.systemIdentifier;
    const stays = isOurs ? kept.stays.get(name) : { reason: "foreign" as const, why: WHY.foreign };
    return { name, type, endedAtMs, stays: stays ?? null };
  });
  const { windowMs = Number.NEGATIVE_INFINITY } = retention;
  const ends = [
    ...ours.map(({ endedAtMs }) => endedAtMs),
    ...(state.replacedHistories ?? []).map(({ untilMs }) => untilMs),
  ];
  const later = ends.map((atMs) => atMs + windowMs).filter((atMs) => atMs > nowMs);
  return {
    backups,
    cut: obstacle === null ? cut : null,
    obstacle,
    holds: kept.holds,
    dueAtMs: later.length === 0 ? null : later.reduce((one, other) => Math.min(one, other)),
  };
}

/** The reasons so far. The first one for a backup stands. */
class Keeping {
  readonly stays = new Map<string, NonNullable<JudgedBackup["stays"]>>();
  readonly holds: Hold[] = [];
  readonly #ours: readonly Backup[];

  constructor(ours: readonly Backup[]) {
    this.#ours = ours;
  }

  get kept(): readonly Backup[] {
    return this.#ours.filter(({ name }) => this.stays.has(name));
  }

  keep(reason: KeepReason, names: Iterable<string>, why = WHY[reason]): void {
    for (const name of names) if (!this.stays.has(name)) this.stays.set(name, { reason, why });
  }

  /** For backups that the retention would let go. */
  hold(reason: KeepReason, backups: readonly Backup[], hindrance: Hindrance): void {
    const names = backups.map(({ name }) => name).filter((name) => !this.stays.has(name));
    if (names[0] !== undefined) this.holds.push({ ...hindrance, kept: names[0] });
    this.keep(reason, names, hindrance.why);
  }
}

interface Known {
  /** Oldest first. */
  readonly ours: readonly Backup[];
  readonly answers: readonly HostStorage[];
  readonly history: Lineage;
  readonly segmentBytes: number;
}

/** From what the retention wants to what is safe: each doubt keeps more. */
function keepNeeded(view: RetentionView, known: Known, keeping: Keeping): WalCut | null {
  const { state, retention, nowMs } = view;
  const { ours, answers, history, segmentBytes } = known;
  const flaws = flawsOf(view, known);
  const isSound = ({ name }: Backup) => !flaws.has(name);
  const base = { retention, backups: ours, history, replaced: state.replacedHistories ?? [] };
  const wanted = neededBackups({ ...base, isSound: () => true, nowMs });
  for (const [name, reason] of wanted.reasons) keeping.keep(reason, [name]);
  const proven = neededBackups({ ...base, isSound, nowMs });
  const flaw = ours.flatMap(({ name }) => (wanted.reasons.has(name) ? (flaws.get(name) ?? []) : []))[0];
  keeping.hold(
    "unproven",
    ours.filter(({ name }) => proven.reasons.has(name)),
    flaw ?? { why: WHY.unproven, remedy: NEW_BACKUP },
  );
  const steadyMs = steadyTime(view, known);
  const steady = neededBackups({ ...base, isSound, nowMs: steadyMs });
  keeping.hold(
    "clock",
    ours.filter(({ name }) => steady.reasons.has(name)),
    CLOCK,
  );
  // `backup expire` does not fail for this reason, which may last until next week's rehearsal.
  keeping.hold("newest", lastPassedSet(state, ours), LAST_PASSED);
  const { shortenedAtMs = Number.NEGATIVE_INFINITY } = view;
  if (nowMs < shortenedAtMs + GRACE_MS) {
    const earlier = setsOf(ours).filter((set) => set.some(({ startedAtMs }) => startedAtMs <= shortenedAtMs));
    keeping.hold("held", earlier.flat(), GRACE);
  }

  const startOf = ({ startWal }: Backup) => parseWalSegment(startWal, segmentBytes)?.startLsn ?? 0;
  const firstKept = () => keeping.kept.reduce((lsn, each) => Math.min(lsn, startOf(each)), Infinity);
  const nameAt = (lsn: number) =>
    segmentName(timelineOfSegment(history, lsn, segmentBytes), lsn as Lsn, segmentBytes);
  const standby = neediestStandby(view, segmentBytes);
  const isBehind = standby !== null && standby.lsn < firstKept();
  for (const { store } of answers) {
    const sets =
      store?.tool === "pgbackrest"
        ? setsOf(store.backups.filter((each) => each.systemIdentifier === state.systemIdentifier))
        : [];
    const names = (from: number) => sets.slice(from).flatMap((set) => set.map(({ name }) => name));
    // It refuses to remove the last full backup of a repository, and cuts WAL only where a full backup begins.
    keeping.keep("newest", names(-1));
    if (!isBehind) continue;
    const from = sets.findLastIndex(
      ([full]) => full !== undefined && isFull(full) && startOf(full) <= standby.lsn,
    );
    keeping.keep("standby", names(Math.max(0, from)));
  }
  let count = 0;
  for (const set of setsOf(ours.filter(({ name }) => !keeping.stays.has(name)))) {
    if (count >= NAMES_MAX)
      keeping.keep(
        "held",
        set.map(({ name }) => name),
      );
    count += set.length;
  }

  const evidence = keeping.kept.find((each) => isSound(each) && steady.reasons.has(each.name))?.startWal;
  if (!steady.isFulfilled || evidence === undefined || restoreCommandOf(state.spec) === "") return null;
  if (isBehind) keeping.holds.push({ ...standby.hindrance, kept: nameAt(standby.lsn) });
  const lsn = Math.min(firstKept(), standby?.lsn ?? Infinity);
  return lsn === 0 ? null : { before: nameAt(lsn), timeline: history.timeline, evidence };
}

/** The last backup that has passed a rehearsal, with its set. Empty: no further rehearsal is scheduled that could take its place. */
function lastPassedSet({ spec, jobs }: ClusterState, ours: readonly Backup[]): readonly Backup[] {
  if (spec.backups?.rehearsal?.schedule === undefined) return [];
  const hasPassed = ({ endedAtMs }: Backup) => endedAtMs === jobs?.rehearsal?.passedAtMs;
  return setsOf(ours).find((set) => set.some(hasPassed)) ?? [];
}

/** The time without the jumps ahead that any host has seen, or that all may have missed. */
function steadyTime({ retention: { windowMs = 0 }, nowMs }: RetentionView, { ours, answers }: Known): number {
  const watchedMs = Math.max(...answers.map((each) => each.watchedMs ?? Number.POSITIVE_INFINITY));
  const endsMs = ours.map(({ endedAtMs }) => endedAtMs);
  return Math.min(
    withoutUnseenJump(nowMs, endsMs, watchedMs, windowMs),
    ...answers.map((each) => each.steadyMs),
  );
}

const LAST_PASSED: Hindrance = {
  why: "no newer backup has passed a restore test",
  remedy:
    "The old backup is removed once one has. Run 'guacamole backup rehearse', schedule restore tests more often, or keep backups longer.",
};
const GRACE: Hindrance = {
  why: "the retention was set or shortened less than a day ago",
  remedy:
    "Expired backups are removed after that day, or now with 'guacamole backup expire'. To keep them, make the retention longer.",
};
const NEW_BACKUP = "'guacamole backup create' makes a new one.";
const NO_PRIMARY: Hindrance = {
  why: "the primary's timeline history is not known",
  remedy: "'guacamole status' shows why.",
};
const CLOCK: Hindrance = {
  why: WHY.clock,
  remedy:
    "Compare 'date' on the hosts. If a clock was corrected and is right now, restart guacamole on that host. After a clock jump, or a long outage of all hosts, removal resumes once one recovery window has passed.",
};

/** Why backups cannot take the place of older ones, by name. */
function flawsOf({ state, retention, checked }: RetentionView, known: Known): ReadonlyMap<string, Hindrance> {
  const { ours, history, segmentBytes } = known;
  const along = { history, segmentBytes, end: null };
  const record = carriedOver(checked, commandMarkOf(state), along);
  const hasCommand = restoreCommandOf(state.spec) !== "";
  const flaws = new Map<string, Hindrance>();
  const unverified = new Set<string | undefined>();
  for (const { backup, flaw } of standingsOf(state, ours)) {
    const { name, prior, command } = backup;
    if (!backup.isVerified || unverified.has(prior)) unverified.add(name);
    // An older backup lacks a later tablespace, too.
    const { lacksTablespace: _, ...whole } = backup;
    const backups = place(whole, history, segmentBytes);
    // A backup of pg_basebackup has the WAL that makes it consistent.
    const needsArchive = hasCommand || retention.windowMs !== undefined || command !== undefined;
    if (flaw !== null)
      flaws.set(name, {
        why: flaw,
        remedy: "Fix the cause, take a new full backup, and run 'guacamole backup rehearse'.",
      });
    else if (unverified.has(name))
      flaws.set(name, {
        why: `the newer backup ${name} is not verified`,
        remedy: `Install pg_verifybackup. ${NEW_BACKUP}`,
      });
    else if (
      backups.length === 0 ||
      (needsArchive && oldestRestorable({ ...along, checked: record, backups }) === null)
    )
      flaws.set(name, {
        why: `the archived WAL of the newer backup ${name} is not verified`,
        remedy: "'guacamole backup list' shows how far the archive is verified, and what is missing.",
      });
  }
  return flaws;
}

/** A delayed standby reads all WAL from the archive, and any other one, also a stopped one, what the primary has removed. Position 0: it is not known. */
function neediestStandby({ state, hosts }: RetentionView, segmentBytes: number) {
  const needs = hosts.flatMap(({ name, storage, postgres }) => {
    // Its data is being replaced, and nothing is removed meanwhile.
    if (storage.ok && storage.value.work === "clone") return [];
    const isDelayed = delayOf(state.spec, name) !== null;
    const redoLsn = storage.ok ? storage.value.data?.redoLsn : undefined;
    const isPrimary = state.reign !== null && name === memberName(state, state.reign.primaryId);
    const lsn = !isDelayed && postgres?.kind === "standby" ? postgres.receivedLsn : (redoLsn ?? 0);
    if (isPrimary || (!isDelayed && postgres?.kind !== "standby" && redoLsn === undefined)) return [];
    const who = `the ${isDelayed ? "delayed " : ""}standby ${name}`;
    const hindrance = {
      why:
        lsn === 0 ? `it is not known which WAL ${who} needs` : `${who} needs older WAL than the backups do`,
      remedy: `That WAL is removed once ${name} has replayed it. 'guacamole status' shows how far ${name} is, and whether it runs.`,
    };
    return [{ lsn: lsn - (lsn % segmentBytes), hindrance }];
  });
  return needs.sort((one, other) => one.lsn - other.lsn)[0] ?? null;
}

function obstacleOf({ state, hosts }: RetentionView): Hindrance | null {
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
  const places = hosts.flatMap(({ name, storage }) =>
    storage.ok && storage.value.store?.place !== undefined ? [{ name, ...storage.value.store.place }] : [],
  );
  // A host that has never had its share mounted cannot know that it lacks it.
  for (const { name, directory, mountPoint } of places) {
    const other = places.find(
      (each) => each.directory === directory && each.mountPoint.length > mountPoint.length,
    );
    if (other !== undefined)
      return {
        why: `${other.mountPoint} is mounted on ${other.name} and not on ${name}`,
        remedy: `Mount it on ${name}. If that host has storage of its own, give its backup-dir another path.`,
      };
  }
  const busy = (name: string, work: string) => ({
    why: `a ${work === "rehearsal" ? "restore test" : work} is running on ${name}`,
    remedy:
      "The removal continues when that has finished. 'guacamole operation list' and 'guacamole status' show how far it is.",
  });
  const operation = readingOperation(state.operations);
  if (operation !== undefined)
    return busy(
      memberName(state, operation.memberId),
      operation.kind === "rehearsal" ? "rehearsal" : "restore",
    );
  for (const { name, storage } of hosts) {
    const { work = null, isRemoving = false } = storage.ok ? storage.value : {};
    if (work !== null || isRemoving) return busy(name, work ?? "removal");
  }
  return state.reign?.lineage == null || state.reign.fence !== null ? NO_PRIMARY : null;
}

// Which of a cluster's backups a retention needs, and why.

function neededBackups(view: NeedView): Needs {
  const { retention, backups, history, replaced, isSound, nowMs } = view;
  const reasons = new Map<string, KeepReason>();
  const keep = (reason: KeepReason, kept: readonly Backup[]) => {
    for (const { name } of kept) if (!reasons.has(name)) reasons.set(name, reason);
  };
  const present = backups.filter((each) => isOn(each, history));
  let isCovered = true;
  if (retention.windowMs !== undefined) {
    const startMs = nowMs - retention.windowMs;
    const coverAt = present.findLastIndex((each) => each.endedAtMs <= startMs && isSound(each));
    // Nobody checks the WAL of a replaced history, so none of its backups takes the place of another.
    const reaching = replaced.filter(({ untilMs }) => untilMs > startMs);
    isCovered = coverAt >= 0 && reaching.length === 0;
    keep(
      "window",
      backups.filter(({ endedAtMs }) => endedAtMs > startMs),
    );
    keep("cover", present.slice(Math.max(0, coverAt)));
    keep(
      "replaced-history",
      backups.filter((each) => reaching.some((old) => isOn(each, old))),
    );
  }
  const wanted = retention.fullBackups ?? 1;
  const counted = present.filter((each) => isFull(each) && isSound(each)).slice(-wanted);
  const [oldest] = counted.length === wanted ? counted : [];
  keep(retention.fullBackups === undefined ? "newest" : "count", counted);
  keep("newest", backups.slice(oldest === undefined ? 0 : backups.indexOf(oldest)).filter(isFull));
  for (const set of setsOf(backups)) if (set.some(({ name }) => reasons.has(name))) keep("chain", set);
  return { reasons, isFulfilled: isCovered && oldest !== undefined };
}

/** Whether it builds on no other backup. */
function isFull({ type = "full" }: Backup): boolean {
  return type === "full";
}

/** As a restore judges it (`chooseBackup`). */
function isOn({ end, startWal }: Backup, history: Lineage): boolean {
  return isOnHistory(end ?? { timeline: timelineOfWal(startWal), lsn: 0 as Lsn }, history);
}
