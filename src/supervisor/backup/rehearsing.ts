/**
 * Manages restore tests on this host, one at a time, each in a directory that holds nothing else.
 *
 * A test is aborted when the member needs the disk space for a clone or a restore. Its copy is removed
 * however the test ends, because the job's record names the directory before it is created. Only a child
 * process accesses the disk of that directory.
 *
 * The job `copy` runs a temporary copy or a WAL search in the same way.
 */

import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import type { LookBackReport } from "../../cluster/backup/look-back.ts";
import type { RehearsalReport } from "../../cluster/backup/rehearsal.ts";
import { rehearsalDirectoryName } from "../../system/own-processes.ts";
import { type HostJob, INTERRUPTED } from "../host-jobs.ts";
import { JOBS } from "../job-kinds.ts";
import { unavailable } from "../socket/refused.ts";
import type { Ending, WorkRequest } from "./rehearsal-job.ts";
import { type RehearsingParts, rehearseApart, removeApart } from "./rehearsal-process.ts";

/**
 * `directory` is the setting `[backup] rehearsal-dir`. Members may share it, so each member uses a
 * subdirectory with its name.
 */
export interface RehearsalPlace {
  readonly directory: string;
  readonly member: string;
}

/** The job's record on disk. `directory` is absent once the directory has been removed. */
type Kept = LookBackReport & Partial<RehearsalReport> & { readonly directory?: string };

const CLOSED = { phase: "succeeded", message: "it was closed" } as const;

export class Rehearsing<Report extends LookBackReport = LookBackReport> {
  readonly #parts: RehearsingParts;
  readonly #job: HostJob<Kept>;

  constructor(parts: RehearsingParts, kind: "rehearsal" | "copy") {
    const { stateDirectory, dataDirectory } = parts.paths;
    const own = {
      rehearsalProgramFile: join(stateDirectory, JOBS[kind].programFile),
      rehearsalWorkDirectory: join(stateDirectory, kind),
      rehearsalDirectory: `${dataDirectory}.guacamole-${kind}`,
    };
    this.#parts = { ...parts, paths: { ...parts.paths, ...own } };
    this.#job = parts.jobs.add(kind, () => this.#recover());
  }

  #recover(): void {
    const kept = this.#job.stored;
    if (kept?.directory === undefined) return;
    const { directory } = kept;
    const message = kept.phase === "failed" ? kept.message : INTERRUPTED.message;
    // After a reboot, the disk of a temporary copy may not be mounted yet. So the record keeps the
    // directory's name until `close` has tried the removal again.
    const ending = { phase: "failed", message, ...(kept.target !== undefined && { directory }) } as const;
    this.#job.start(kept.operationId, () => this.#finish(kept, directory, ending));
  }

  get report(): Report | null {
    if (this.#job.stored === null) return null;
    const { directory, ...report } = this.#job.stored;
    return report as Report;
  }

  /**
   * Starts the work, unless the request repeats an earlier one.
   * @param about the fields that every report of this run includes.
   * @throws {RequestRefused} if the job must not run now.
   */
  begin(request: WorkRequest, about: Omit<Report, "phase" | "message">, place?: RehearsalPlace): void {
    const { operationId } = about;
    if (!this.#job.admit(operationId, this.#job.stored?.operationId === operationId)) return;
    const system = (request.rehearsal ?? request.copy)?.systemIdentifier ?? "";
    // The suffix `.copy` cannot collide with another member's directory, because member names contain no dot.
    const name = rehearsalDirectoryName(system, `${place?.member}${request.rehearsal ? "" : ".copy"}`);
    const directory = place ? join(place.directory, name) : this.#parts.paths.rehearsalDirectory;
    const [phase, what] = request.search ? ["searching", "search"] : ["copying", "copy"];
    const kept = { ...about, phase, message: `starting the ${what}`, directory } as Kept;
    const left = this.#job.stored?.directory;
    this.#job.save(kept);
    this.#job.start(operationId, async ({ signal }) => {
      const ending = await this.#rehearse({ directory, request }, left, signal).catch(
        (error: unknown): Ending => ({ phase: "failed", message: messageOf(error) }),
      );
      await this.#finish(kept, directory, signal.reason?.cause === CLOSED ? CLOSED : ending);
    });
  }

  /**
   * Aborts the work, and clears a recorded failure. Resolves when the directory has been removed.
   * @throws {RequestRefused} if the directory cannot be removed.
   */
  async close(): Promise<void> {
    this.#job.abort(new Error(CLOSED.message, { cause: CLOSED }));
    await this.#job.ended();
    const kept = this.#job.stored;
    if (kept?.phase !== "failed") return;
    const directory = kept.directory ?? this.#parts.paths.rehearsalDirectory;
    await this.#job.run(kept.operationId, () => this.#finish(kept, directory, CLOSED));
    if (this.#job.stored?.phase === "failed") throw unavailable(this.#job.stored.message);
  }

  /**
   * Runs the work in a child process.
   * @param leftoverDirectory the directory of the previous run, if it may still exist. `#recover` misses it
   * if its disk was mounted late.
   */
  async #rehearse(
    order: { readonly directory: string; readonly request: WorkRequest },
    left: string | undefined,
    signal: AbortSignal,
  ): Promise<Ending> {
    // The previous child process may still be blocked on a disk, and would resume in the middle of the next
    // one's work.
    this.#job.endLeftProgram();
    if (left !== undefined && left !== order.directory) {
      const problem = await removeApart(this.#parts, left);
      // A broken former `rehearsal-dir` is no reason to fail this run.
      if (problem !== null)
        this.#parts.log.warn("supervisor.rehearsal.not-removed", { directory: left, problem });
      this.#job.endLeftProgram();
    }
    let isOver = false;
    return rehearseApart(this.#parts, order, signal, (progress) => {
      if (!isOver && this.#job.stored !== null) this.#job.stored = { ...this.#job.stored, ...progress };
    }).finally(() => {
      isOver = true;
    });
  }

  async #finish(kept: Kept, directory: string, ending: Ending): Promise<void> {
    const [{ log }, { kind }] = [this.#parts, this.#job];
    const { phase, message, fault, isProven, directory: _directory, ...about } = kept;
    this.#job.stored = { ...about, phase: "removing", message: "removing the copy" };
    const problem = await removeApart(this.#parts, directory);
    const stays = `${ending.message}. Its copy cannot be removed (${problem}): remove ${directory}`;
    const left = problem === null ? {} : ({ phase: "failed", message: stays, directory } as const);
    const result: Kept = { ...about, ...ending, ...left };
    if (result.phase === "failed") log.warn(`supervisor.${kind}.failed`, { problem: result.message });
    else log.info(`supervisor.${kind}.succeeded`, { result: result.message });
    this.#job.saveResult(result);
  }
}
