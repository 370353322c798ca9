/**
 * Finds the LSN at which a delayed standby must stop for a target time (`roadmap/0017-upstreams.md`).
 *
 * `recovery_target_time` holds back only commits. Whatever a transaction that is still open at the target
 * time has locked or removed would be replayed. So the WAL is scanned before the server starts, because
 * replay cannot go back, and the server stops before the first such effect.
 *
 * Nothing is stored on disk. A new supervisor scans again, from the position that the data has reached.
 */
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import { STAY_IN_PLACE_MS } from "../../cluster/replication/delayed-status.ts";
import { withArchiveWalSource } from "../../postgres/backup/archive-source.ts";
import type { ControlData } from "../../postgres/control-data.ts";
import { type ReplayStop, replayStopArguments } from "../../postgres/replication/stop-setting.ts";
import { willAcceptSessionsBy } from "../../postgres/wal/admits-sessions.ts";
import { forecastRecovery, type RecoveryForecast, type WalSource } from "../../postgres/wal/read-ahead.ts";
import type { SupervisorComponents } from "../components.ts";
import { unavailable } from "../socket/refused.ts";

/**
 * How long a start waits for a new scan of the WAL, which is well within the start's deadline. A longer scan
 * continues, and serves the next start.
 */
const FIRST_START_WAIT_MS = 5_000;
/**
 * How long a start of PostgreSQL waits for a WAL scan that an earlier attempt to start began. The wait is
 * short, because a member retries a start soon only if that start has failed soon.
 */
const NEXT_START_WAIT_MS = 500;
/**
 * The shortest interval between scans while the archive ends before the target time. A scan that takes long
 * is repeated less often.
 */
const RESCAN_INTERVAL_MS_MIN = 3_000;
/** The pause between two scans is at least this multiple of the last scan's duration. */
const RESCAN_PAUSE_FACTOR = 4;

const WOULD_PROMOTE_MESSAGE =
  "a transaction with more than 64 savepoints is open at the target time, so PostgreSQL would refuse all connections and promote itself. Choose a later time with 'guacamole member replay NAME --until TIME'";

interface ScanResult {
  /** Where replay must stop. Null if PostgreSQL can stop by `recovery_target_time`. */
  readonly stop: ReplayStop | null;
  /**
   * True if the server accepts connections at the point where it stops, provided that its replay starts at
   * `redoLsn`.
   */
  readonly admits: boolean;
  readonly redoLsn: Lsn;
}

interface WalScan {
  readonly untilMs: number;
  /**
   * The transaction before which an earlier stop was made, and which the operator has chosen to replay past.
   */
  readonly passesXid: number | undefined;
  readonly ending: AbortController;
  found: Promise<ScanResult>;
  /** True while the archive ends before the target time, so that the scan is repeated. */
  isWaiting: boolean;
}

/** Manages the WAL scan for the target time in the present settings. */
export class ReplayStopFinder {
  readonly #parts: SupervisorComponents;
  #scan: WalScan | null = null;
  /**
   * Settles when the previous scan has finished. Scans run one after the other, because they share a
   * directory.
   */
  #previousScan: Promise<unknown> = Promise.resolve();

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
  }

  /**
   * True while the archive ends before the target time. It is reported as `awaitsMoment` in
   * `SupervisorReport`.
   */
  get isWaiting(): boolean {
    return this.#currentScan()?.isWaiting === true;
  }

  /**
   * Returns the arguments that make the server stop at the right LSN. They must follow the other arguments on
   * the command line.
   * @throws {RequestRefused} while the WAL is still being scanned, if it cannot be read, or if the server
   * would promote itself at the target.
   */
  async startArguments(): Promise<readonly string[]> {
    const { configuration, data } = this.#parts;
    const { untilMs, ahead } = configuration.effective?.late ?? {};
    const existingScan = this.#currentScan();
    if (ahead === undefined || data.isRunning) return [];
    if (untilMs === undefined) return this.#stayInPlaceArguments();
    const scan = existingScan ?? this.#startScan(untilMs, ahead.passesXid);
    let result = await this.#awaitScan(
      scan,
      existingScan === null ? FIRST_START_WAIT_MS : NEXT_START_WAIT_MS,
    );
    // The scan is outdated, because the server has run since, and has written a restartpoint.
    if (result.redoLsn !== (await this.#readFreshControl()).redoLsn) {
      this.cancel();
      result = await this.#awaitScan(this.#startScan(untilMs, scan.passesXid), FIRST_START_WAIT_MS);
    }
    if (!result.admits) throw unavailable(WOULD_PROMOTE_MESSAGE);
    return result.stop === null ? [] : replayStopArguments(result.stop);
  }

  async #awaitScan(scan: WalScan, waitMs: number): Promise<ScanResult> {
    try {
      const result = await within(scan.found, waitMs, {
        clock: this.#parts.clock,
        what: "reading the WAL",
      });
      scan.ending.signal.throwIfAborted();
      return result;
    } catch (error) {
      if (error instanceof DeadlineExceeded)
        throw unavailable("the WAL before the target time is still being read; PostgreSQL starts after that");
      this.cancel();
      throw unavailable(`the WAL before the target time cannot be read: ${messageOf(error)}`);
    }
  }

  cancel(): void {
    this.#scan?.ending.abort(new Error("it is not needed any more"));
    this.#scan = null;
  }

  /**
   * Returns the arguments that stop replay at the position that the data already has. The longest
   * `recovery_min_apply_delay` is not enough, because it holds back only commits. The server would replay the
   * DROP before which it had stopped.
   */
  async #stayInPlaceArguments(): Promise<readonly string[]> {
    const control = await this.#readFreshControl();
    const lsn = control.consistentAt?.lsn;
    // A new clone has no consistent position yet, and must replay to the end of its backup.
    if (lsn === undefined) return [];
    // The archive is not needed and may be unavailable, because `pg_wal` has the WAL that the server has
    // replayed.
    const read = (source: WalSource) => willAcceptSessionsBy(source, lsn);
    await this.#previousScan;
    if (!(await this.#withWal(control, "false", new AbortController().signal, read)))
      throw unavailable(`${WOULD_PROMOTE_MESSAGE}, and restart guacamole on this host`);
    return replayStopArguments({ kind: "at", untilMs: STAY_IN_PLACE_MS, xid: 0, lsn });
  }

  async #readFreshControl(): Promise<ControlData> {
    const { data } = this.#parts;
    data.invalidateControl();
    const control = await data.readControl();
    if (control === null) throw unavailable("the control file is unreadable");
    return control;
  }

  #withWal<T>(
    control: ControlData,
    restoreCommand: string,
    signal: AbortSignal,
    read: (source: WalSource) => Promise<T>,
  ): Promise<T> {
    const {
      paths: { dataDirectory },
      installation: { major },
    } = this.#parts;
    return withArchiveWalSource({ dataDirectory, control, major, restoreCommand, signal }, read);
  }

  /**
   * Returns the current scan, or cancels it and returns null if its target time is not in the settings. A
   * failover also removes the target time from the settings, and afterwards different WAL may lead to that
   * time.
   */
  #currentScan(): WalScan | null {
    if (this.#scan?.untilMs !== this.#parts.configuration.effective?.late?.untilMs) this.cancel();
    return this.#scan;
  }

  #startScan(untilMs: number, passesXid: number | undefined): WalScan {
    const { clock, log } = this.#parts;
    const cancellation = new AbortController();
    const read = () => this.#scanWal(untilMs, passesXid, cancellation.signal);
    const scan: WalScan = {
      untilMs,
      passesXid,
      ending: cancellation,
      found: this.#previousScan.then(read),
      isWaiting: false,
    };
    const rescanUntilReached = async () => {
      scan.isWaiting = (await scan.found).stop?.kind === "waits";
      for (let tookMs = 0; scan.isWaiting;) {
        await clock.sleep(
          Math.max(RESCAN_INTERVAL_MS_MIN, RESCAN_PAUSE_FACTOR * tookMs),
          cancellation.signal,
        );
        if (this.#currentScan() !== scan || clock.wallMs() < untilMs) continue;
        const startedAtMs = clock.nowMs();
        const result = await read();
        tookMs = clock.nowMs() - startedAtMs;
        if (result.stop?.kind === "waits") continue;
        scan.found = Promise.resolve(result);
        scan.isWaiting = false;
      }
    };
    this.#previousScan = rescanUntilReached().catch((error: unknown) => {
      if (cancellation.signal.aborted) return;
      log.warn("supervisor.replay.not-read", { error: messageOf(error) });
      if (scan.isWaiting) this.cancel();
    });
    this.#scan = scan;
    return scan;
  }

  async #scanWal(untilMs: number, passesXid: number | undefined, signal: AbortSignal): Promise<ScanResult> {
    const { configuration, log } = this.#parts;
    const control = await this.#readFreshControl();
    const restoreCommand = configuration.effective?.late?.ahead?.restoreCommand || "false";
    const { redoLsn, consistentAt } = control;
    const dataLsn = consistentAt?.lsn ?? redoLsn;
    return this.#withWal(control, restoreCommand, signal, async (source) => {
      const ahead = await forecastRecovery(source, { atUs: untilMs * 1_000 }, "all");
      const stop = chooseStop(ahead, dataLsn, passesXid);
      if (stop !== null && stop.kind !== "waits")
        log.info("supervisor.replay.stops", { before: formatLsn(stop.lsn), xid: stop.xid });
      const endLsn = stop?.lsn ?? ahead.endLsn;
      // If the data is already past the target time, PostgreSQL exits by itself, so no check is needed.
      const admits = endLsn < dataLsn || (await willAcceptSessionsBy(source, endLsn));
      return { stop: stop === null ? null : { ...stop, untilMs }, admits, redoLsn };
    });
  }
}

/**
 * Chooses the LSN at which replay stops: before the first visible effect of an uncommitted transaction that
 * the standby has not replayed yet. A stop leaves out commits only for an effect that locks or removes
 * something. Returns null if no stop at an LSN is needed.
 */
function chooseStop(
  { effects, isReached, endLsn }: RecoveryForecast,
  dataLsn: Lsn,
  passesXid: number | undefined,
): Omit<ReplayStop, "untilMs"> | null {
  const firstEffect = effects.find(
    ({ kind, xid, lsn, isAfterLastCommit }) =>
      lsn >= dataLsn && xid !== passesXid && (isAfterLastCommit || kind !== "other"),
  );
  if (!isReached)
    return { kind: "waits", xid: 0, lsn: firstEffect?.lsn ?? (Math.max(endLsn, dataLsn) as Lsn) };
  if (firstEffect === undefined) return null;
  return { kind: firstEffect.isAfterLastCommit ? "at" : "short", xid: firstEffect.xid, lsn: firstEffect.lsn };
}
