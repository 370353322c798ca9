/**
 * Finds where a delayed standby stops for a chosen moment, before its server starts: it cannot go back (`roadmap/0017-upstreams.md`). Nothing is
 * kept on disk. A new supervisor reads again, from where the data is.
 */
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { DeadlineExceeded, within } from "../../base/within.ts";
import { IN_PLACE_MS } from "../../cluster/replication/late-status.ts";
import { withArchive } from "../../postgres/backup/archive-source.ts";
import { type ReplayStop, stopArguments } from "../../postgres/replication/stop-setting.ts";
import { readAhead, type WalAhead } from "../../postgres/wal/read-ahead.ts";
import type { Parts } from "../parts.ts";
import { unavailable } from "../socket/refused.ts";

/** Well within the deadline of a start. A longer reading goes on, and serves the next one. */
const START_WAITS_MS = 5_000;
/** A member repeats a start soon only if that has failed soon. */
const NEXT_START_WAITS_MS = 500;
/** While the archive ends before the moment. A long reading is repeated less often. */
const AGAIN_MS = 3_000;
const PAUSE_PER_READING = 4;

/** Null: PostgreSQL stops by the time. */
type Found = ReplayStop | null;

interface Reading {
  readonly untilMs: number;
  readonly ending: AbortController;
  found: Promise<Found>;
  /** The archive ends before the moment, and is asked again. */
  isWaiting: boolean;
}

/** Holds the reading for the moment of the present settings. */
export class ReplayStops {
  readonly #parts: Parts;
  #reading: Reading | null = null;
  /** Readings share a directory. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** As `awaitsMoment` in `SupervisorReport`. */
  get isWaiting(): boolean {
    return this.#wanted()?.isWaiting === true;
  }

  /** They follow the others on the command line. @throws {RequestRefused} while it reads, or if it cannot. */
  async startArguments(): Promise<readonly string[]> {
    const { configuration, data, clock } = this.#parts;
    const { untilMs, ahead } = configuration.effective?.late ?? {};
    const known = this.#wanted();
    if (ahead === undefined || data.isRunning) return [];
    if (untilMs === undefined) return this.#inPlace();
    const reading = known ?? this.#begin(untilMs, ahead.passesXid);
    try {
      const found = await within(reading.found, known === null ? START_WAITS_MS : NEXT_START_WAITS_MS, {
        clock,
        what: "reading the WAL",
      });
      reading.ending.signal.throwIfAborted();
      return found === null ? [] : stopArguments(found);
    } catch (error) {
      if (error instanceof DeadlineExceeded)
        throw unavailable("it still reads the WAL before the chosen moment, and starts after that");
      this.end();
      throw unavailable(`the WAL before the chosen moment cannot be read: ${messageOf(error)}`);
    }
  }

  end(): void {
    this.#reading?.ending.abort(new Error("it is not needed any more"));
    this.#reading = null;
  }

  /** The longest delay holds back only commits: the server would replay the DROP before which it has stayed. */
  async #inPlace(): Promise<readonly string[]> {
    const { data } = this.#parts;
    data.forgetControl();
    const lsn = (await data.readControl())?.consistentAt?.lsn;
    // A new clone must replay to the end of its backup.
    return lsn === undefined ? [] : stopArguments({ kind: "at", untilMs: IN_PLACE_MS, xid: 0, lsn });
  }

  /** The moment leaves the settings also for a failover, after which other WAL may lead to it. */
  #wanted(): Reading | null {
    if (this.#reading?.untilMs !== this.#parts.configuration.effective?.late?.untilMs) this.end();
    return this.#reading;
  }

  #begin(untilMs: number, passesXid: number | undefined): Reading {
    const { clock, log } = this.#parts;
    const ending = new AbortController();
    const read = () => this.#read(untilMs, passesXid, ending.signal);
    const reading: Reading = { untilMs, ending, found: this.#last.then(read), isWaiting: false };
    const untilReached = async () => {
      reading.isWaiting = (await reading.found)?.kind === "waits";
      for (let tookMs = 0; reading.isWaiting; ) {
        await clock.sleep(Math.max(AGAIN_MS, PAUSE_PER_READING * tookMs), ending.signal);
        if (this.#wanted() !== reading || clock.wallMs() < untilMs) continue;
        const beganMs = clock.nowMs();
        const found = await read();
        tookMs = clock.nowMs() - beganMs;
        if (found?.kind === "waits") continue;
        reading.found = Promise.resolve(found);
        reading.isWaiting = false;
      }
    };
    this.#last = untilReached().catch((error: unknown) => {
      if (ending.signal.aborted) return;
      log.warn("supervisor.replay.not-read", { error: messageOf(error) });
      if (reading.isWaiting) this.end();
    });
    this.#reading = reading;
    return reading;
  }

  async #read(untilMs: number, passesXid: number | undefined, signal: AbortSignal): Promise<Found> {
    const { configuration, data, installation, paths, log } = this.#parts;
    data.forgetControl();
    const control = await data.readControl();
    if (control === null) throw new Error("the control file is unreadable");
    const restoreCommand = configuration.effective?.late?.ahead?.restoreCommand || "false";
    const archive = {
      dataDirectory: paths.dataDirectory,
      control,
      major: installation.major,
      restoreCommand,
      signal,
    };
    const ahead = await withArchive(archive, (source) => readAhead(source, { atUs: untilMs * 1_000 }, "all"));
    const stop = chooseStop(ahead, control.consistentAt?.lsn ?? control.redoLsn, passesXid);
    if (stop === null) return null;
    if (stop.kind !== "waits")
      log.info("supervisor.replay.stops", { before: formatLsn(stop.lsn), xid: stop.xid });
    return { ...stop, untilMs };
  }
}

/** Before the first effect that the data does not have yet. Commits are left out only for one that takes something away. */
function chooseStop(
  { effects, isReached, endLsn }: WalAhead,
  dataLsn: Lsn,
  passesXid: number | undefined,
): Omit<ReplayStop, "untilMs"> | null {
  const first = effects.find(
    ({ kind, xid, lsn, isAfterLastCommit }) =>
      lsn >= dataLsn && xid !== passesXid && (isAfterLastCommit || kind !== "other"),
  );
  if (!isReached) return { kind: "waits", xid: 0, lsn: first?.lsn ?? (Math.max(endLsn, dataLsn) as Lsn) };
  if (first === undefined) return null;
  return { kind: first.isAfterLastCommit ? "at" : "short", xid: first.xid, lsn: first.lsn };
}
