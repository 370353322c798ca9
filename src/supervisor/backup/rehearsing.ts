/**
 * One rehearsal at a time, in a directory that holds nothing else. It gives way to everything that the member needs, and its copy is removed
 * however it ends: the record names that directory before it is made. Only a process of its own touches that directory's disk.
 */
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { within } from "../../base/within.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { rehearsalDirectoryName } from "../../outside/own-processes.ts";
import { readJson } from "../json-file.ts";
import { endLeftProgram } from "../process/left-program.ts";
import { RequestRefused } from "../socket/refused.ts";
import type { Ending } from "./rehearsal-job.ts";
import { type ProcessOptions, rehearseApart, removeApart } from "./rehearsal-process.ts";

export interface RehearsingOptions extends ProcessOptions {
  /** Work that has the first claim to this host's disks, as a clause. Null: none is under way. */
  readonly otherWork: () => string | null;
}

/** `[backup] rehearsal-dir`. Members may share it, so each has a directory of its own in there. */
export interface RehearsalPlace {
  readonly directory: string;
  readonly member: string;
}

/** `directory` is absent once it is removed. */
type Kept = RehearsalReport & { readonly directory?: string };

/** Within the deadline of a request for a restore. */
const REMOVED_MS_MAX = 40_000;
const CLOSED_MS_MAX = 2_000;
const CANCELLED = "it was cancelled";
const INTERRUPTED = "it was interrupted: the supervisor or its host was stopped. Begin it again";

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
    this.#run(kept, kept.directory, async () => {
      this.#endLeftProcess();
      return { phase: "failed", message };
    });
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
    const directory =
      place === undefined
        ? this.#options.paths.rehearsalDirectory
        : join(place.directory, rehearsalDirectoryName(request.systemIdentifier ?? "", place.member));
    const kept: Kept = {
      operationId,
      backup: backup.name,
      backupAtMs: backup.endedAtMs,
      point: { timeline: point.timeline, lsn: point.lsn },
      phase: "copying",
      message: "starting the copy",
      directory,
    };
    const left = this.#kept?.directory;
    writeDurably(this.#options.paths.rehearsalFile, `${JSON.stringify(kept)}\n`);
    this.#run(kept, directory, async (signal) => {
      // A disk that was mounted late has hidden a copy from `recover`.
      if (left !== undefined && left !== directory) await this.#removeFormer(left);
      this.#endLeftProcess();
      return this.#rehearse(request, directory, signal);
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

  #run(kept: Kept, directory: string, work: (signal: AbortSignal) => Promise<Ending>): void {
    this.#cancel = new AbortController();
    const { signal } = this.#cancel;
    this.#kept = kept;
    this.#work = work(signal)
      .catch((error: unknown): Ending => ({ phase: "failed", message: messageOf(error) }))
      .then((ending) => this.#finish(kept, directory, ending))
      .catch((error: unknown) =>
        this.#options.log.warn("supervisor.rehearsal.not-noted", { problem: messageOf(error) }),
      )
      .finally(() => {
        this.#work = null;
      });
  }

  async #finish(
    { operationId, backup, backupAtMs, point }: Kept,
    directory: string,
    ending: Ending,
  ): Promise<void> {
    const { paths, log } = this.#options;
    const about = { operationId, backup, backupAtMs, point };
    this.#kept = { ...about, phase: "removing", message: "removing the copy" };
    const problem = await removeApart(this.#options, directory);
    if (problem === null) this.#kept = { ...about, ...ending };
    else {
      const message = `${ending.message}. Its copy cannot be removed (${problem}): remove ${directory}`;
      this.#kept = { ...about, ...ending, phase: "failed", message, directory };
    }
    const { phase, message } = this.#kept;
    if (phase === "failed") log.warn("supervisor.rehearsal.failed", { problem: message });
    else log.info("supervisor.rehearsal.succeeded", { result: message });
    if (!this.#isClosed) writeDurably(paths.rehearsalFile, `${JSON.stringify(this.#kept)}\n`);
  }

  /** It may still wait for a disk, and would go on in the midst of the next one's work. */
  #endLeftProcess(): void {
    endLeftProgram(this.#options.paths.rehearsalProgramFile, this.#options.log);
  }

  /** A former `rehearsal-dir` that is out of order is no reason to fail. */
  async #removeFormer(directory: string): Promise<void> {
    this.#endLeftProcess();
    const problem = await removeApart(this.#options, directory);
    if (problem !== null) this.#options.log.warn("supervisor.rehearsal.not-removed", { directory, problem });
  }

  #rehearse(request: RehearsalRequest, directory: string, signal: AbortSignal): Promise<Ending> {
    let isOver = false;
    return rehearseApart(
      this.#options,
      { directory, request },
      {
        whyEnd: () => {
          if (signal.aborted) return messageOf(signal.reason);
          const other = this.#options.otherWork();
          return other === null ? null : `it has given way: ${other}`;
        },
        onProgress: (progress) => {
          if (!isOver && this.#kept !== null) this.#kept = { ...this.#kept, ...progress };
        },
      },
    ).finally(() => {
      isOver = true;
    });
  }
}
