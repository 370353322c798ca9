/**
 * Finds out which period can be restored. One member, the *checker*, fetches the WAL that its backups need
 * through `restore_command`, file by file and in the background. Only WAL that the command has returned is
 * reported as restorable.
 *
 * The checker publishes its progress as a `CheckedWal` record. The other members keep a copy of that record,
 * and continue from it if they become the checker. The decisions are in `decision/backup/check-archive.ts`.
 */

import { isSameJson } from "../../base/json-hash.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { type ArchiveStatus, historyFileName } from "../../cluster/backup/archive.ts";
import { toolInUse } from "../../cluster/backup/archive-setting.ts";
import { type Backup, isBackupOf } from "../../cluster/backup/backup.ts";
import { type BackupTool, type HostTool, toolFields } from "../../cluster/backup/backup-tool.ts";
import {
  type CheckedWal,
  type CheckStatus,
  commandMarkOf,
  type NeededFile,
  type RestoreVerdict,
} from "../../cluster/backup/checked-wal.ts";
import { standingsOf } from "../../cluster/backup/faults.ts";
import { givenUpTimeline, laterThan } from "../../cluster/backup/histories.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { memberName } from "../../cluster/state.ts";
import {
  type Ageing,
  afterCheck,
  aged,
  type CheckStep,
  type CheckView,
  carriedOver,
  chooseChecker,
  decideCheck,
  type Looks,
  lackingFiles,
  oldestRestorable,
  place,
  progressOf,
  timelineOfSegment,
  withMarks,
} from "../../decision/backup/check-archive.ts";
import { holdersOf, probesFor } from "../../decision/backup/decide-offer.ts";
import { parseWalSegment, segmentName } from "../../postgres/wal/wal-segments.ts";
import { type Askable, ask } from "../../supervisor/socket/ask.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import { OfferAgain, type OfferAgainOptions } from "./offer-again.ts";

/** Stores the `CheckedWal` record, so that it survives a restart of all members. */
export interface CheckedWalStore {
  /** Returns null if no record is stored. */
  readonly read: () => CheckedWal | null;
  readonly write: (checked: CheckedWal) => void;
}

/** What the archive check needs from its member. */
export interface ArchiveCheckOptions extends OfferAgainOptions {
  readonly supervisor: Askable;
  /** Returns the size of a WAL segment, or null if the cluster does not archive. */
  readonly segmentBytes: () => number | null;
  /** Returns a fingerprint of the tablespaces, which changes when one is created or dropped. */
  readonly tablespaceMark: () => string;
  /** Null if the host's configuration file names no backup tool. */
  readonly backupTool: HostTool | null;
  readonly checkedStore: CheckedWalStore;
}

const TURN_MS = 1_000;
/** After each fetch, the check pauses for as long as the fetch took, but within these limits. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/**
 * The intervals at which backups are listed. The interval is shorter while there is no backup, because
 * somebody is then waiting for the first one. A pgBackRest listing costs a process, and requests to a storage
 * that may charge for each. Backups are also listed immediately when a backup operation ends, when the
 * tablespaces change, and when a WAL file is newly missing.
 */
const LIST_MS = {
  pg_basebackup: { some: 15_000, none: 5_000 },
  pgbackrest: { some: 600_000, none: 60_000 },
} as const;
/** How long this member leaves the check to others after its supervisor has failed a request. */
const UNABLE_MS = 60_000;
const NO_LOOKS: Looks = { first: null, other: null, failedAtMs: null };

/**
 * The side loop of the archive check, which runs on every member with data. No iteration waits for the
 * archive or for the backup storage, because both may hang.
 */
export class ArchiveCheck extends LoopBase<ArchiveCheckOptions> implements SideLoop {
  readonly name = "archive-check";
  #checked = this.options.checkedStore.read();
  #stored = this.#checked;
  #looks = NO_LOOKS;
  /**
   * Tracks how long ago the newest segments were fetched. Null until this process has started to work on the
   * record as the checker.
   */
  #ageing: Ageing | null = null;
  readonly #offers = new OfferAgain(this.options);
  /** The listed backups, oldest first. Null if they are not known. */
  #backups: readonly Backup[] | null = null;
  /**
   * When the next listing and the next fetch are due, by the monotonic clock. Each is infinite while its
   * request is pending.
   */
  #listAtMs = Number.NEGATIVE_INFINITY;
  #fetchAtMs = Number.NEGATIVE_INFINITY;
  #ableAtMs = Number.NEGATIVE_INFINITY;
  /** The id of the last backup operation that succeeded. */
  #madeId: string | undefined;
  #isListOld = false;
  /** The id of the last expiry that had ended when the listing was requested. */
  #listedAfter: string | undefined;
  /** The fingerprint of the tablespaces with which the last listing compared the backups. */
  #listedMark = "";
  #listedTool: BackupTool | null = null;
  #status: CheckStatus | null = null;

  /** This member's part in the check, for its status. Null if the cluster has no archive. */
  get status(): CheckStatus | null {
    return this.#status;
  }

  turn(): Pause {
    const delayMs = this.look();
    const hasArchive = () => this.options.segmentBytes() !== null;
    return hasArchive() ? delayMs : { until: hasArchive };
  }

  /** Runs one iteration. @returns the milliseconds until the next iteration. */
  look(): number {
    const { consensus, clock } = this.options;
    const segmentBytes = this.options.segmentBytes();
    const own = this.options.status();
    if (segmentBytes === null) this.#status = null;
    // During a promotion the timeline history is unknown, so the previous status remains valid.
    const history = consensus.state.reign?.lineage ?? null;
    if (segmentBytes === null || own === null || history === null) return TURN_MS;
    const nowMs = clock.nowMs();
    const backupTool = toolInUse(this.options.backupTool, consensus.state.spec);
    if (backupTool === null) this.#backups = [];
    // The spec may have been changed to name another stanza.
    this.#isListOld ||= backupTool !== null && !isSameJson(backupTool, this.#listedTool);
    const made = consensus.state.operations.findLast(
      ({ kind, status }) => kind === "backup" && status === "succeeded",
    );
    // While an expiry runs, `isBackupOf` leaves out the backups that it removes. After it has ended, an older
    // listing may still contain backups that are gone together with their WAL.
    const { expiry } = consensus.state;
    const isOutdated = this.#backups !== null && expiry?.backups === null && expiry.id !== this.#listedAfter;
    if (made?.id !== this.#madeId || isOutdated) this.#isListOld = true;
    this.#madeId = made?.id;
    const isOld = this.#isListOld || this.options.tablespaceMark() !== this.#listedMark;
    const isListDue = nowMs >= this.#listAtMs || (isOld && Number.isFinite(this.#listAtMs));
    if (backupTool !== null && isListDue) void this.driver.guard(this.#list(backupTool));
    const others = [...consensus.observations.values()].filter(
      ({ status }) => status.memberId !== own.memberId,
    );
    for (const { status } of others) {
      const checked = status.archive?.check?.checked ?? null;
      if (checked === null || checked.count <= (this.#checked?.count ?? 0)) continue;
      this.#checked = checked;
      this.#ageing = null;
    }
    const ours = (this.#backups ?? []).filter((each) => isBackupOf(consensus.state, each));
    const sound = standingsOf(consensus.state, ours).flatMap((each) =>
      each.isRestorable ? [each.backup] : [],
    );
    const backups = laterThan(givenUpTimeline(consensus.state), sound).flatMap((each) =>
      place(each, history, segmentBytes),
    );
    const present = others.filter(({ isConnected, isPast }) => isConnected && isPast !== true);
    const statuses = [own, ...present.map(({ status }) => status)];
    const isUnable = nowMs < this.#ableAtMs;
    const checkerId = chooseChecker(statuses);
    const isChecker = checkerId === own.memberId && !isUnable && backups.length > 0;
    if (isChecker && isOutdated) return TURN_MS;
    if (!isChecker) [this.#looks, this.#ageing] = [NO_LOOKS, null];
    const verdict = isChecker ? this.#check(own, statuses, { history, segmentBytes, backups }, nowMs) : null;
    const { stateKeys } = ours.find(({ endedAtMs }) => endedAtMs === backups.at(-1)?.endedAtMs) ?? {};
    const newest = ours.at(-1);
    this.#status = {
      backupCount: this.#backups?.length ?? null,
      newestBackupAtMs: backups.at(-1)?.endedAtMs ?? null,
      ...(stateKeys === undefined ? {} : { stateKeys }),
      ...(newest?.lacksTablespace === true
        ? { lacksTablespace: true, tablespaceMark: this.#listedMark }
        : {}),
      ...(newest?.hasDamagedPages === true ? { withDamagedPages: newest.name } : {}),
      isUnable,
      checked: this.#checked,
      verdict,
    };
    this.#store();
    return this.#fetchAtMs > nowMs ? Math.min(TURN_MS, this.#fetchAtMs - nowMs) : TURN_MS;
  }

  /**
   * Updates the record, starts the next fetch if one is due, and returns what can be restored. Returns null
   * if there is no `restore_command`, or if the record comes from other processes and this process has not
   * had a response from the archive yet.
   */
  #check(
    own: MemberStatus,
    statuses: readonly MemberStatus[],
    known: Omit<CheckView, "checked" | "end">,
    nowMs: number,
  ): RestoreVerdict | null {
    const { state, observations } = this.options.consensus;
    const primaryId = state.reign?.primaryId ?? own.memberId;
    const archive = (primaryId === own.memberId ? own : observations.get(primaryId)?.status)?.archive;
    const { end, latest } = endOfArchive(archive, known);
    const commandMark = commandMarkOf(state);
    const { checked: carried, ageing } = aged(
      carriedOver(this.#checked, commandMark, known),
      this.#ageing,
      nowMs,
    );
    this.#ageing = ageing;
    const view = { ...known, end, checked: withMarks({ ...known, end, checked: carried }, latest) };
    this.#note(view.checked);
    const restoreCommand = restoreCommandOf(state.spec);
    if (restoreCommand === "") return null;
    const step = decideCheck(view, this.#looks, nowMs);
    if (step !== null && nowMs >= this.#fetchAtMs)
      void this.driver.guard(this.#fetch(step, view, restoreCommand, memberName(state, own.memberId)));
    if (step?.why === "first" && this.#looks === NO_LOOKS) return null;
    const verdict = verdictOf(view, archive?.fromWal ?? null);
    if (verdict.missing === null) return verdict;
    // The file is not offered while a new listing is due or pending, because it may have expired together
    // with its backup.
    if (!this.#isListOld && Number.isFinite(this.#listAtMs))
      void this.driver.guard(this.#offer(view, statuses));
    return { ...verdict, missing: { ...verdict.missing, ...this.#offers.refusalOf(verdict.missing.wal) } };
  }

  /**
   * Asks the members that have the missing file to archive it again. The file is recorded as present only
   * after this member has fetched it too.
   */
  async #offer(view: CheckView, statuses: readonly MemberStatus[]): Promise<void> {
    if (view.checked.missing === null) return;
    const { file, why } = view.checked.missing;
    const probes = probesFor(file, view).map((lsn) => nameOf({ lsn }, view));
    const request = { ancestors: view.history.ancestors, probes };
    if (
      !(await this.#offers.offer({ wal: nameOf(file, view), why }, holdersOf(file, view, statuses), request))
    )
      return;
    this.#looks = { ...this.#looks, failedAtMs: null };
    this.driver.wake();
  }

  async #fetch({ file, why }: CheckStep, view: CheckView, restoreCommand: string, member: string) {
    const { supervisor, clock, log } = this.options;
    const wal = nameOf(file, view);
    const beganAtMs = clock.nowMs();
    this.#fetchAtMs = Number.POSITIVE_INFINITY;
    try {
      const { ancestors } = view.history;
      const { walProblem } = await ask(supervisor, { kind: "check-wal", wal, restoreCommand, ancestors });
      const checked = this.#checked;
      // The result applies only to the `restore_command` and the timeline history with which it was
      // requested.
      if (checked?.commandMark !== view.checked.commandMark || checked.timeline !== view.checked.timeline)
        return;
      const problem = walProblem === null ? null : { member, why: walProblem };
      if (problem !== null && !isSameJson(file, checked.missing?.file)) {
        log.warn("archive.not-returned", { wal, why: walProblem });
        // The file may have expired together with its backup, so the backups are listed again.
        this.#isListOld = true;
      }
      this.#note(afterCheck({ ...view, checked }, file, problem));
      const atMs = clock.nowMs();
      this.#looks = {
        first: why === "first" && "lsn" in file ? { lsn: file.lsn, atMs } : this.#looks.first,
        other: why === "other" ? { file, atMs } : this.#looks.other,
        failedAtMs: problem === null ? this.#looks.failedAtMs : atMs,
      };
    } catch (error) {
      // A failed request to the supervisor is no evidence about the archive. A supervisor of release 0.3.0
      // does not know this request.
      log.info("archive.check-failed", { wal, error: messageOf(error) });
      this.#ableAtMs = clock.nowMs() + UNABLE_MS;
    } finally {
      const tookMs = clock.nowMs() - beganAtMs;
      this.#fetchAtMs = clock.nowMs() + Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, tookMs));
      this.driver.wake();
    }
  }

  async #list(tool: BackupTool): Promise<void> {
    const { supervisor, clock, log } = this.options;
    this.#listAtMs = Number.POSITIVE_INFINITY;
    this.#isListOld = false;
    this.#listedTool = tool;
    const { expiry } = this.options.consensus.state;
    const mark = this.options.tablespaceMark();
    try {
      this.#backups = (await ask(supervisor, { kind: "list-backups", ...toolFields(tool) })).backups.backups;
    } catch (error) {
      this.#backups = null;
      log.info("archive.backups-unknown", { error: messageOf(error) });
    }
    this.#listedMark = mark;
    if (expiry?.backups === null) this.#listedAfter = expiry.id;
    this.#listAtMs = clock.nowMs() + LIST_MS[tool.kind][this.#backups?.length ? "some" : "none"];
    if (this.#checked?.missing != null) this.driver.wake();
  }

  #note(checked: CheckedWal): void {
    if (!isSameJson(checked, this.#checked)) this.#checked = { ...checked, count: checked.count + 1 };
  }

  #store(): void {
    const checked = this.#checked;
    if (checked === null || checked === this.#stored) return;
    this.#stored = checked;
    try {
      this.options.checkedStore.write(checked);
    } catch (error) {
      // A failure is harmless, because the other members have the record. At worst, files are fetched once
      // more.
      this.options.log.warn("archive.check-not-kept", { error: messageOf(error) });
    }
  }
}

type Along = Pick<CheckView, "history" | "segmentBytes">;

function nameOf(file: NeededFile, { history, segmentBytes }: Along): string {
  if ("history" in file) return historyFileName(file.history);
  return segmentName(timelineOfSegment(history, file.lsn, segmentBytes), file.lsn as Lsn, segmentBytes);
}

/**
 * Returns the end of the archive according to the primary's status, and the latest position whose time is
 * known. Until a new primary has archived a file, its status may name a file of an abandoned timeline, which
 * is ignored.
 */
function endOfArchive(archive: ArchiveStatus | undefined, along: Along) {
  const at = (wal: string | null | undefined, bytes: number): Position | null => {
    const segment = parseWalSegment(wal ?? "", along.segmentBytes);
    if (segment === null || nameOf({ lsn: segment.startLsn }, along) !== wal) return null;
    return { timeline: segment.timeline, lsn: (segment.startLsn + bytes) as Lsn };
  };
  const last = at(archive?.lastWal, along.segmentBytes);
  // After a failover, the primary may know of a gap that follows the last archived file.
  const afterGap = at(archive?.fromWal, 0);
  const completeAt = archive?.completeAt ?? null;
  return {
    end: (afterGap?.lsn ?? 0) > (last?.lsn ?? 0) ? afterGap : last,
    latest: last === null || completeAt === null ? null : { ...last, atMs: completeAt * 1_000 },
  };
}

function verdictOf(view: CheckView, fromWal: string | null): RestoreVerdict {
  const { commandMark, reached, missing } = view.checked;
  const oldest = oldestRestorable(view);
  const restorable =
    oldest === null || reached === null
      ? null
      : { backup: oldest.name, fromMs: oldest.endedAtMs, untilMs: Math.max(reached.atMs, oldest.endedAtMs) };
  const told = { commandMark, restorable, ...progressOf(view) };
  if (missing === null || !lackingFiles(view).some((each) => isSameJson(each, missing.file)))
    return { ...told, missing: null };
  const { file, member, why } = missing;
  const [wal, startLsn] = [nameOf(file, view), view.backups.at(-1)?.start.lsn ?? Infinity];
  // If even the newest backup's first WAL file is not returned, the command may be broken, and that is not
  // reported as a gap. It is a gap if the command has returned that file before, or if the file was never
  // archived.
  const isFirstLost = (reached?.lsn ?? 0) > startLsn || wal < (fromWal ?? "");
  const isGap = "lsn" in file && (file.lsn > startLsn || (file.lsn === startLsn && isFirstLost));
  return { ...told, missing: { wal, member, why, ...(isGap ? { isGap } : {}) } };
}
