/**
 * One rehearsal at a time, in a directory that holds nothing else. It gives way to everything that the member needs, and its copy is removed
 * however it ends: the record names that directory before it is made.
 */
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { rm, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import type { Clock } from "../../base/clock.ts";
import { formatDuration } from "../../base/duration.ts";
import { messageOf } from "../../base/message-of.ts";
import { within } from "../../base/within.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { lackOf } from "../../cluster/status/disk-room.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { allPostgresIn, directoryId, signalOwn } from "../../postgres/own-processes.ts";
import { isWithin } from "../../postgres/tablespaces.ts";
import { readJson } from "../json-file.ts";
import { RequestRefused } from "../socket/refused.ts";
import { pathsForCopy } from "../state-directory.ts";
import { FaultFound, rehearse } from "./rehearse.ts";
import { type CopyOptions, removeCopy } from "./restore-copy.ts";
import { RestoreProgress } from "./restore-progress.ts";

export interface RehearsingOptions extends CopyOptions {
  readonly clock: Clock;
  /** Work that has the first claim to this host's disks, as a clause. Null: none is under way. */
  readonly otherWork: () => string | null;
}

/** `[backup] rehearsal-dir`. Members may share it, so each has a directory of its own in there. */
export interface RehearsalPlace {
  readonly directory: string;
  readonly member: string;
}

type Ending = Pick<RehearsalReport, "phase" | "message" | "fault">;

/** `directory` is absent once it is removed. */
type Kept = RehearsalReport & { readonly directory?: string };

const WATCH_MS = 250;
/** Replay writes WAL files, and tables grow. */
const MARGIN_BYTES = 128 * 2 ** 20;
/** Within the deadline of a request for a restore. */
const REMOVED_MS_MAX = 40_000;
const CLOSED_MS_MAX = 2_000;
const STILL_MS_MAX = 3_600_000;
const CANCELLED = "it was cancelled";
const INTERRUPTED = "it was interrupted: the supervisor or its host was stopped. Begin it again";
const OTHER_DISK =
  "Make room, or name a directory on another disk as rehearsal-dir under [backup] in guacamole.toml";

export class Rehearsing {
  readonly #options: RehearsingOptions;
  #kept: Kept | null;
  #cancel = new AbortController();
  /** Up to the removal of the copy. It never rejects. Null: there is none. */
  #work: Promise<void> | null = null;
  /** The cancellation of an operation may overtake its request. */
  #cancelledId: string | null = null;
  #isClosed = false;

  constructor(options: RehearsingOptions) {
    this.#options = options;
    const read = readJson(options.paths.rehearsalFile);
    if (!read.ok)
      options.log.warn("supervisor.file.damaged", { message: read.error, taken: "no rehearsal was made" });
    this.#kept = read.ok ? (read.value as Kept | null) : null;
  }

  /** Ends and removes what an earlier supervisor has left. */
  recover(): void {
    const kept = this.#kept;
    if (kept?.directory === undefined) return;
    const message = kept.phase === "failed" ? kept.message : INTERRUPTED;
    this.#run(kept, kept.directory, async () => ({ phase: "failed", message }));
  }

  get report(): RehearsalReport | null {
    if (this.#kept === null) return null;
    const { directory, ...report } = this.#kept;
    return report;
  }

  /** @throws {RequestRefused} */
  begin(request: RehearsalRequest, place: RehearsalPlace | undefined): void {
    const { operationId, backup, point } = request;
    if (this.#kept?.operationId === operationId) return;
    if (this.#cancelledId === operationId) throw new RequestRefused("unavailable", CANCELLED);
    const other = this.#work === null ? this.#options.otherWork() : "another rehearsal is under way here";
    if (other !== null) throw new RequestRefused("unavailable", other);
    const directory = this.#directoryFor(request, place);
    const kept: Kept = {
      operationId,
      backup: backup.name,
      point: { timeline: point.timeline, lsn: point.lsn },
      phase: "copying",
      message: "starting the copy",
      directory,
    };
    const left = this.#kept?.directory;
    writeDurably(this.#options.paths.rehearsalFile, `${JSON.stringify(kept)}\n`);
    this.#run(kept, directory, async (signal) => {
      // A disk that was mounted late has hidden a copy from `recover`.
      for (const each of new Set([left ?? directory, directory])) await this.#remove(each);
      return { phase: "succeeded", message: await this.#rehearse(request, directory, signal) };
    });
  }

  /** If this operation is the rehearsal. */
  cancel(operationId: string): void {
    this.#cancelledId = operationId;
    if (this.#kept?.operationId === operationId) this.#cancel.abort(new Error(CANCELLED));
  }

  /** Waits until the copy is gone, unless its disk is slow or hangs. @param why is the result of a rehearsal that was under way. */
  async stop(why: string, waitMs = REMOVED_MS_MAX): Promise<void> {
    if (this.#work === null) return;
    const { clock, log } = this.#options;
    this.#cancel.abort(new Error(why));
    await within(this.#work, waitMs, { clock, what: "the removal of a rehearsal's copy" }).catch(
      (error: unknown) => log.warn("supervisor.rehearsal.not-ended", { problem: messageOf(error) }),
    );
  }

  /** This process ends. The next supervisor removes what is left, and keeps the record. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.stop(INTERRUPTED, CLOSED_MS_MAX);
  }

  #directoryFor({ systemIdentifier = "" }: RehearsalRequest, place: RehearsalPlace | undefined): string {
    const { dataDirectory, rehearsalDirectory } = this.#options.paths;
    if (place === undefined) return rehearsalDirectory;
    const refuse = (why: string) =>
      new RequestRefused("unavailable", `its rehearsal-dir ${place.directory} ${why}`);
    if (!existsSync(place.directory)) throw refuse("does not exist. Is its disk mounted?");
    const parent = realpathSync(place.directory);
    if (isWithin(parent, dataDirectory))
      throw refuse("lies in PostgreSQL's data, which clones and backups copy");
    return join(parent, `guacamole-rehearsal-${systemIdentifier}-${encodeURIComponent(place.member)}`);
  }

  #run(kept: Kept, directory: string, work: (signal: AbortSignal) => Promise<Ending>): void {
    this.#cancel = new AbortController();
    const { signal } = this.#cancel;
    this.#kept = kept;
    this.#work = work(signal)
      .catch(
        (error: unknown): Ending => ({
          phase: "failed",
          message: messageOf(signal.aborted ? signal.reason : error),
          ...(error instanceof FaultFound && !signal.aborted ? { fault: error.kind } : {}),
        }),
      )
      .then((ending) => this.#finish(kept, directory, ending))
      .catch((error: unknown) =>
        this.#options.log.warn("supervisor.rehearsal.not-noted", { problem: messageOf(error) }),
      )
      .finally(() => {
        this.#work = null;
      });
  }

  async #finish({ operationId, backup, point }: Kept, directory: string, ending: Ending): Promise<void> {
    const { paths, log } = this.#options;
    const about = { operationId, backup, point };
    this.#kept = { ...about, phase: "removing", message: "removing the copy" };
    try {
      await this.#remove(directory);
      this.#kept = { ...about, ...ending };
    } catch (error) {
      const message = `${ending.message}. Its copy cannot be removed (${messageOf(error)}): remove ${directory}`;
      this.#kept = { ...about, ...ending, phase: "failed", message, directory };
    }
    const { phase, message } = this.#kept;
    if (phase === "failed") log.warn("supervisor.rehearsal.failed", { problem: message });
    else log.info("supervisor.rehearsal.succeeded", { result: message });
    if (!this.#isClosed) writeDurably(paths.rehearsalFile, `${JSON.stringify(this.#kept)}\n`);
  }

  #copyIn(directory: string): RehearsingOptions {
    const { paths } = this.#options;
    return {
      ...this.#options,
      paths: pathsForCopy(paths, join(directory, "data"), paths.rehearsalWorkDirectory),
    };
  }

  /** Its logs stay. No link is followed. */
  async #remove(directory: string): Promise<void> {
    const copy = this.#copyIn(directory);
    const id = directoryId(copy.paths.restoreDirectory);
    for (const own of id === null ? [] : allPostgresIn(id)) signalOwn(own, "SIGKILL");
    await removeCopy(copy);
    await rm(directory, { recursive: true, force: true });
  }

  async #rehearse(request: RehearsalRequest, directory: string, signal: AbortSignal): Promise<string> {
    const copy = this.#copyIn(directory);
    const { paths, clock } = copy;
    const { backup, source } = request;
    await requireRoom(dirname(directory), backup.bytes + MARGIN_BYTES);
    mkdirSync(paths.stateDirectory, { recursive: true, mode: 0o700 });
    for (const name of readdirSync(paths.stateDirectory))
      rmSync(join(paths.stateDirectory, name), { force: true });
    mkdirSync(directory, { mode: 0o700 });
    const progress = new RestoreProgress(paths, clock, source.kind === "directory" ? source.value : null);
    const over = new AbortController();
    this.#watch(directory, progress, over.signal).catch((error: unknown) => {
      if (!over.signal.aborted) this.#cancel.abort(error);
    });
    try {
      const onProgress = (phase: Kept["phase"], message = "starting PostgreSQL") =>
        this.#tell(phase, message);
      return await rehearse({ ...copy, signal, onProgress }, request);
    } finally {
      over.abort();
    }
  }

  #tell(phase: Kept["phase"], message: string): void {
    if (this.#kept !== null) this.#kept = { ...this.#kept, phase, message };
  }

  /** @throws {Error} with the reason why the rehearsal must end. */
  async #watch(directory: string, progress: RestoreProgress, over: AbortSignal): Promise<void> {
    const { clock, otherWork } = this.#options;
    while (!over.aborted) {
      const other = otherWork();
      if (other !== null) throw new Error(`it has given way: ${other}`);
      await requireRoom(directory, 0);
      const phase = this.#kept?.phase;
      if (phase === "copying" || phase === "recovering") {
        const text = await progress.describe(phase);
        if (progress.stillMs > STILL_MS_MAX)
          throw new Error(
            `it stood still for ${formatDuration(STILL_MS_MAX)} (${text}). Check the storage of backups and WAL`,
          );
        if (text !== null && !over.aborted && this.#kept?.phase === phase) this.#tell(phase, text);
      }
      await clock.sleep(WATCH_MS, over);
    }
  }
}

/** @throws {Error} unless the disk takes so much more, and is still not low in the sense of `status`. */
async function requireRoom(place: string, bytes: number): Promise<void> {
  const { bavail, bfree, blocks, bsize, ffree, files } = await statfs(place);
  const freeBytes = bavail * bsize;
  const room = { freeBytes: freeBytes - bytes, usedBytes: (blocks - bfree) * bsize + bytes };
  const lack = lackOf({ ...room, freeInodes: ffree, totalInodes: files }, false);
  if (lack === null) return;
  const left = lack === "bytes" ? renderBytes(freeBytes) : `${ffree} inodes`;
  const what = bytes === 0 ? "it was stopped" : `the copy takes about ${renderBytes(bytes)}`;
  throw new Error(`${what}: the disk of ${place} has ${left} free, and must not run low. ${OTHER_DISK}`);
}
