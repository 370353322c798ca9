/**
 * Finds how far a running standby has received and replayed WAL, and why its replay is stuck, from its WAL
 * files and its processes. This needs no SQL session, so nothing that the standby replays can block it.
 */

import { statSync } from "node:fs";
import { readdir, readlink } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { formatLsn, formatPosition, LSN_ZERO, type Lsn, type Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import { type ManagedSettings, receivesWal } from "../../cluster/managed-settings.ts";
import type { ReplayObstacle } from "../../cluster/replication/replay-obstacle.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import { type ControlData, walSizesOf } from "../../postgres/control-data.ts";
import { endOfPagesAcrossGaps, findWalBeyondGap, type WalBeyondGap } from "../../postgres/wal/beyond-gap.ts";
import { RecoveryPages } from "../../postgres/wal/recovery-pages.ts";
import { endOfReplay, readRecordChain } from "../../postgres/wal/replay-end.ts";
import {
  ancestorsIn,
  isPlaceholderHistory,
  newestTimelineWithHistory,
  readAncestors,
} from "../../postgres/wal/timeline-history.ts";
import { missingContinuationPageLsn, terminateTornRecord } from "../../postgres/wal/torn-record.ts";
import { endOfWalPages } from "../../postgres/wal/wal-pages.ts";
import { parseWalSegment } from "../../postgres/wal/wal-segments.ts";
import { processStat } from "../../system/own-processes.ts";
import type { SupervisorComponents } from "../components.ts";
import { syncOrStop } from "../failover/sync-or-stop.ts";
import type { RunningPostmaster } from "../postmaster.ts";
import { processTitle } from "../process/process-table.ts";
import { WORKER_TITLES } from "../process/progress-watch.ts";
import type { StartupProcessState, SupervisorReport } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";
import { exists } from "../status/disk-probe.ts";
import type { ObservationRequest } from "./wal-extent.ts";

/** How long a report waits for a scan of the WAL. The limit is shorter than the member waits for the report. */
const WAL_SCAN_WAIT_MS_MAX = 1_000;
/**
 * After this time a scan ends with its present record. The next scan continues there, or where replay has got
 * to meanwhile.
 */
const WAL_SCAN_MS_MAX = 800;

/**
 * A standby whose replay makes no progress: the positions that PostgreSQL reports, and the server's start
 * time by the host's wall clock.
 */
interface StalledStandby {
  readonly dataDirectory: string;
  readonly startedAtMs: number;
  /** The newest timeline of which the standby has a segment. */
  readonly timeline: TimelineId;
  readonly replayedLsn: Lsn;
  readonly receivedLsn: Lsn;
}

export class StandbyFiles {
  readonly #parts: SupervisorComponents;
  /** Where the last scan has ended, with the postmaster and the pledge of that time. */
  #lastScan: { readonly of: RunningPostmaster; readonly pledgedEpoch: Epoch; readonly lsn: Lsn } | null =
    null;
  #isScanning = false;
  #beyondSearch: { readonly key: string; readonly result: Promise<WalBeyondGap | null> } | null = null;
  #pagesSearch: { readonly key: string; readonly result: Promise<Lsn | null> } | null = null;

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
  }

  /**
   * Returns the part of the supervisor's report that is about a running standby. Depending on the request,
   * that is the state of its replay, the end of its WAL, or the obstacle to its replay.
   */
  async observe(
    request: ObservationRequest,
  ): Promise<Pick<SupervisorReport, "replay" | "walEnd" | "walBeyondGap" | "obstacle">> {
    const { isStarting, endFrom, standsAt, beyond } = request;
    const { data, postmaster, paths } = this.#parts;
    const server = postmaster.running;
    const isRequested = isStarting === true || (endFrom ?? standsAt ?? beyond) !== undefined;
    // The search begins with the server, so that a later failover does not wait for it.
    if (server !== null) void this.#searchPages(server);
    if (server === null || !isRequested || data.needsClone !== null) return {};
    // While `backup_label` exists, the control file is not up to date. PostgreSQL removes the label once the
    // control file has the label's content.
    if (await exists(join(paths.dataDirectory, "backup_label"))) return {};
    const control = await data.readControl();
    if (control === null) return {};
    const walBeyond = async (end: Position) => {
      const found = await this.#findWalBeyond(server, control, end);
      return found === null ? {} : { walBeyondGap: found };
    };
    // A server that has received more than its files held at its start has forgotten nothing.
    if (beyond !== undefined)
      return beyond.lsn >= ((await this.#searchPages(server)) ?? Number.POSITIVE_INFINITY)
        ? {}
        : walBeyond(beyond);
    if (standsAt !== undefined) {
      const standby = { ...standsAt, dataDirectory: paths.dataDirectory, startedAtMs: server.startedAtMs };
      // If the standby has changed its timeline since the member queried it, the positions in the request
      // refer to other files.
      const obstacle = await this.#withWalPages(control, async (pages, timeline) =>
        timeline === standsAt.timeline ? findObstacle(standby, pages) : null,
      );
      if (obstacle?.kind === "damaged-wal")
        data.recordConfirmedWal({ timeline: standsAt.timeline, lsn: standsAt.receivedLsn });
      return obstacle === null ? {} : { obstacle };
    }
    if (endFrom === undefined) {
      const replay = await this.#readReplayState(server, control);
      return replay === null ? {} : { replay };
    }
    const walEnd = await this.#findWalEnd(server, control, endFrom, isStarting === true);
    if (walEnd === null) return {};
    const { pledgedEpoch, walEpoch } = this.#parts.fencing.current;
    return isStarting === true && pledgedEpoch >= walEpoch
      ? { walEnd, ...(await walBeyond(walEnd)) }
      : { walEnd };
  }

  /**
   * Makes the standby give up a WAL record whose rest will never arrive (`postgres/wal/torn-record.ts`). Call
   * it before the standby starts, or follows a new primary. It never rejects, because most standbys continue
   * without this repair, and one that does not is restarted.
   *
   * @param switchPoint the position at which the new timeline branches off. If absent, the function handles
   * each timeline switch in the newest local history that replay has not passed.
   */
  async endTornRecord(switchPoint?: Position): Promise<void> {
    const { data, postmaster, paths, log } = this.#parts;
    const directory = join(paths.dataDirectory, "pg_wal");
    try {
      const control = await data.readControl();
      if (control === null) return;
      for (const each of switchPoint === undefined
        ? timelineSwitchesFrom(paths.dataDirectory, control.timeline)
        : [switchPoint]) {
        const mayWrite = () => postmaster.walReceiverStatus() === null;
        const pageLsn = await terminateTornRecord(directory, each, walSizesOf(control), mayWrite);
        if (pageLsn !== null)
          log.info("supervisor.wal.torn-record-ended", {
            at: formatPosition(each),
            page: formatLsn(pageLsn),
          });
      }
    } catch (error) {
      log.warn("supervisor.wal.torn-record-left", { why: messageOf(error) });
    }
  }

  /**
   * Keeps a standby from following a new primary if its replay would pass `fork` (F28). The member cannot always
   * see that, because a server that admits no session does not say where its WAL ends.
   *
   * A standby with a gap before `fork`, and records beyond it, would fill the gap from that primary, and then
   * replay the abandoned records. The end of its WAL is recorded, from which the member sees that the data needs
   * a clone.
   * @throws {RequestRefused} for such standbys, and while the WAL is being read.
   */
  async refuseWalBeyondFork(fork: Position): Promise<void> {
    const { data, postmaster } = this.#parts;
    const server = postmaster.running;
    const control = await data.readControl();
    if (server === null || control === null || this.#settings?.late !== undefined) return;
    const { confirmedWal } = data;
    if (confirmedWal?.timeline === fork.timeline && confirmedWal.lsn > fork.lsn) return;
    const beyond = await this.#findWalBeyond(server, control, fork);
    if (beyond === null) return;
    const scanBefore = this.#lastScan;
    const end = await this.#findWalEnd(server, control, control.redoLsn, false);
    if (end === null && (this.#isScanning || this.#lastScan !== scanBefore))
      throw unavailable(
        "its WAL is still being read, because it goes beyond the new primary's timeline switch",
      );
    // A finished scan without any record means that the gap begins at the redo point.
    const gap = end ?? { timeline: fork.timeline, lsn: control.redoLsn };
    if (gap.timeline !== fork.timeline || gap.lsn === fork.lsn) return;
    if (gap.lsn > fork.lsn)
      throw unavailable(`its WAL goes beyond the new primary's timeline switch, up to ${formatLsn(gap.lsn)}`);
    data.recordConfirmedWal({ timeline: fork.timeline, lsn: beyond.endLsn });
    throw unavailable(`its WAL has a gap at ${formatLsn(gap.lsn)}, and has diverged beyond it`);
  }

  /** The settings of the running server. Null if the server has exited meanwhile. */
  get #settings(): ManagedSettings | null {
    return this.#parts.postmaster.running === null ? null : this.#parts.configuration.effective;
  }

  /**
   * Reads the state of replay from the startup process. Returns null if there is no such process, as at the
   * very start or end of a server's run.
   */
  async #readReplayState(
    server: RunningPostmaster,
    control: ControlData,
  ): Promise<StartupProcessState | null> {
    const { postmaster } = this.#parts;
    const startup = postmaster
      .processes()
      .find(({ pid }) => WORKER_TITLES.recovery.test(processTitle(pid) ?? ""));
    if (startup === undefined) return null;
    // The postmaster's command line is checked too, because a recovery target applies until the next start,
    // whatever the configuration files say by then.
    const isLate =
      this.#settings?.late !== undefined || / recovery_target_time=\d/.test(processTitle(server.pid) ?? "");
    // Replay reads ahead, so the startup process may have closed its segment before it starts to wait for a
    // query. Its process title still names that segment.
    const [, waitingSegment = ""] =
      / recovering (\w{24}) waiting\s*$/.exec(processTitle(startup.pid) ?? "") ?? [];
    const segmentLsn =
      (await openSegmentLsnOf(startup.pid, control.walSegmentBytes)) ??
      parseWalSegment(waitingSegment, control.walSegmentBytes)?.startLsn ??
      null;
    const isAsleep = processStat(startup.pid)?.[0] === "S";
    const isLastSegment = async (lsn: Lsn) =>
      (await this.#withWalPages(control, (pages) => pages.at(lsn + control.walSegmentBytes))) === null;
    return {
      segmentLsn,
      isLate,
      isAsleep,
      isWaiting: isAsleep && (segmentLsn === null || (await isLastSegment(segmentLsn))),
    };
  }

  /**
   * Finds the end of the standby's WAL. Returns null if that is not known in time. Only a scan that started
   * after the request can answer it, because the standby may have received more WAL since an earlier scan.
   *
   * @param mustSync true if PostgreSQL has not reported how far its WAL is flushed, so that the files must be
   * synced first.
   */
  async #findWalEnd(
    server: RunningPostmaster,
    control: ControlData,
    knownLsn: Lsn,
    mustSync: boolean,
  ): Promise<Position | null> {
    const { data, fencing, clock } = this.#parts;
    if (this.#isScanning) return null;
    const effective = this.#settings;
    if (effective !== null && !receivesWal(effective)) await data.completeFirstWalSegment();
    const [last, { pledgedEpoch }] = [this.#lastScan, fencing.current];
    const isSameServer = last?.of.pid === server.pid && last.of.startTicks === server.startTicks;
    // A failover relies on the files as they are after the pledge, so what was read before it is read again.
    const scannedLsn = isSameServer && last.pledgedEpoch === pledgedEpoch ? last.lsn : 0;
    const fromLsn = Math.max(knownLsn, scannedLsn) as Lsn;
    this.#isScanning = true;
    const scan = this.#withWalPages(control, async (pages, timeline) => {
      const untilMs = clock.nowMs() + WAL_SCAN_MS_MAX;
      let isComplete = true;
      const lsn = await endOfReplay(pages, control.redoLsn, fromLsn, ({ end }) => {
        isComplete = end <= fromLsn || clock.nowMs() < untilMs;
        return isComplete;
      });
      if (lsn === null) return null;
      this.#lastScan = { of: server, pledgedEpoch, lsn };
      if (!isComplete) return null;
      if (mustSync) await syncOrStop(this.#parts, `pg_wal at ${formatLsn(lsn)}`, () => pages.sync(lsn - 1));
      return { timeline, lsn };
    }).finally(() => {
      this.#isScanning = false;
    });
    try {
      return await within(scan, WAL_SCAN_WAIT_MS_MAX, { clock, what: "reading the WAL" });
    } catch (error) {
      if (error instanceof DeadlineExceeded) return null;
      throw error;
    }
  }

  /**
   * Searches for WAL beyond `end`, once for each pledge. The search reads all of a torn record, which can take
   * longer than the member waits, so later requests share its result.
   */
  #findWalBeyond(
    server: RunningPostmaster,
    control: ControlData,
    end: Position,
  ): Promise<WalBeyondGap | null> {
    const { fencing, paths, postmaster } = this.#parts;
    const key = `${server.pid} ${server.startTicks} ${fencing.current.pledgedEpoch} ${formatPosition(end)}`;
    if (this.#beyondSearch?.key === key) return this.#beyondSearch.result;
    const walDirectory = join(paths.dataDirectory, "pg_wal");
    const result = this.#searchPages(server)
      .then((pagesEndLsn) =>
        findWalBeyondGap(walDirectory, end, walSizesOf(control), pagesEndLsn ?? LSN_ZERO),
      )
      .catch((error: unknown) => {
        this.#beyondSearch = null;
        throw error;
      });
    // A WAL receiver may still add records, so a result from its time is not shared.
    if (postmaster.walReceiverStatus() === null) this.#beyondSearch = { key, result };
    return result;
  }

  /**
   * Finds the last written page, once for each run of the server. That is enough, because PostgreSQL forgets what
   * it has received only in a restart. A search that has failed is repeated. The result is null
   * if a history file is missing.
   */
  #searchPages({ pid, startTicks }: RunningPostmaster): Promise<Lsn | null> {
    const key = `${pid} ${startTicks}`;
    if (this.#pagesSearch?.key === key) return this.#pagesSearch.result;
    const { data, paths } = this.#parts;
    const result = data.readControl().then(async (control) => {
      if (control === null) throw unavailable("its control file cannot be read");
      const walDirectory = join(paths.dataDirectory, "pg_wal");
      const fromLsn = endOfWalPages(walDirectory, walSizesOf(control), control.redoLsn) ?? control.redoLsn;
      const search = (pages: RecoveryPages, timeline: TimelineId) =>
        endOfPagesAcrossGaps(pages, timeline, fromLsn);
      return this.#withWalPages(control, search);
    });
    this.#pagesSearch = { key, result };
    result.catch(() => {
      this.#pagesSearch = null;
    });
    return result;
  }

  /**
   * Calls `read` with the WAL pages along the newest timeline that has a segment. Returns null if a history
   * file on the way is missing. PostgreSQL would then not find that timeline, because it probes the history
   * files in ascending order.
   */
  async #withWalPages<T>(
    control: ControlData,
    read: (pages: RecoveryPages, timeline: TimelineId) => Promise<T>,
  ): Promise<T | null> {
    const directory = join(this.#parts.paths.dataDirectory, "pg_wal");
    const names = new Set(await readdir(directory));
    const timeline = [...names].reduce(
      (newest, name) => Math.max(newest, parseWalSegment(name, control.walSegmentBytes)?.timeline ?? 0),
      control.timeline as number,
    ) as TimelineId;
    for (let laterTimeline = control.timeline + 1; laterTimeline <= timeline; laterTimeline += 1)
      if (!names.has(historyFileName(laterTimeline as TimelineId))) return null;
    const history = { timeline, ancestors: ancestorsIn(directory, timeline) };
    await using pages = new RecoveryPages(directory, history, walSizesOf(control));
    return await read(pages, timeline);
  }
}

/**
 * Returns the positions at which the newest timeline history leaves the timeline `first` and each later
 * timeline.
 */
function timelineSwitchesFrom(dataDirectory: string, first: TimelineId): readonly Position[] {
  return readAncestors(dataDirectory, newestTimelineWithHistory(dataDirectory) ?? first)
    .filter(({ timeline }) => timeline >= first)
    .map(({ timeline, endLsn }) => ({ timeline, lsn: endLsn }));
}

/**
 * Returns the start LSN of the WAL segment that a process has open. Null if the process has no segment open.
 */
async function openSegmentLsnOf(pid: number, segmentBytes: number): Promise<Lsn | null> {
  // Errors are ignored, because the process may exit, or close a file, at any moment.
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  const paths = await Promise.all(descriptors.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => "")));
  return paths.flatMap((path) => parseWalSegment(basename(path), segmentBytes)?.startLsn ?? [])[0] ?? null;
}

/**
 * Reads from a running standby's WAL files why its replay makes no progress, and changes nothing. Returns
 * null if the files show no obstacle.
 * @throws errors of the file system, because a file that cannot be read is no evidence of damage.
 */
async function findObstacle(standby: StalledStandby, pages: RecoveryPages): Promise<ReplayObstacle | null> {
  const { dataDirectory, timeline, replayedLsn, receivedLsn } = standby;
  const newest = newestTimelineWithHistory(dataDirectory) ?? timeline;
  const ancestors = readAncestors(dataDirectory, newest);
  if (targetsAbandonedTimeline(standby, newest, ancestors)) return { kind: "lost-timeline" };
  if (receivedLsn <= replayedLsn) return null;
  const damage = { kind: "damaged-wal", atLsn: replayedLsn } as const;
  // PostgreSQL validates the first page of a segment whenever it opens the file, even to read a later page.
  if ((await pages.at(replayedLsn - (replayedLsn % pages.form.segmentBytes))) === null) return damage;
  // The pages are checked before the checksum is computed, because a record whose rest has not arrived may be
  // a gigabyte long.
  const missingLsn = await missingContinuationPageLsn(pages, replayedLsn);
  if (missingLsn === null || missingLsn < receivedLsn)
    return (await readRecordChain(pages, replayedLsn, () => false)) === null ? damage : null;
  const isAtTimelineSwitch = ancestors.some(
    (each) => each.timeline === timeline && each.endLsn === replayedLsn,
  );
  return isAtTimelineSwitch && (await pages.at(missingLsn)) === null ? { kind: "torn-record" } : null;
}

/**
 * Checks whether the standby's recovery targets a timeline that was abandoned. That is so if the standby has
 * the history file of a later timeline from which the newest timeline does not descend. It is not so if the
 * server was started after the newest history file arrived, because PostgreSQL then targets the newest
 * timeline.
 */
function targetsAbandonedTimeline(
  { dataDirectory, startedAtMs, timeline }: StalledStandby,
  newest: TimelineId,
  ancestors: readonly Ancestor[],
): boolean {
  const pathOf = (each: number) => join(dataDirectory, "pg_wal", historyFileName(each as TimelineId));
  const statOf = (each: number) => statSync(pathOf(each), { throwIfNoEntry: false });
  for (let laterTimeline = timeline + 1; laterTimeline < newest; laterTimeline += 1) {
    const isAncestor = ancestors.some((each) => each.timeline === laterTimeline);
    if (!isAncestor && statOf(laterTimeline) !== undefined && !isPlaceholderHistory(pathOf(laterTimeline)))
      return (statOf(newest)?.mtimeMs ?? 0) > startedAtMs;
  }
  return false;
}
