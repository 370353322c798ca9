/**
 * One rehearsal at a time, in a directory that holds nothing else. It gives way to everything that the member needs, and its copy is removed
 * however it ends: the record names that directory before it is made. Only a process of its own touches that directory's disk.
 *
 * The job `copy` runs a temporary copy or a search of the WAL in the same way.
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

/** `[backup] rehearsal-dir`. Members may share it, so each has a directory of its own in there. */
export interface RehearsalPlace {
  readonly directory: string;
  readonly member: string;
}

/** `directory` is absent once it is removed. */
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
    // After a reboot, the disk of a temporary copy may not be mounted yet. So the record names it until `close` has removed it, too.
    const ending = { phase: "failed", message, ...(kept.target !== undefined && { directory }) } as const;
    this.#job.start(kept.operationId, () => this.#finish(kept, directory, ending));
  }

  get report(): Report | null {
    if (this.#job.stored === null) return null;
    const { directory, ...report } = this.#job.stored;
    return report as Report;
  }

  /** @param about stays in each report. @throws {RequestRefused} */
  begin(request: WorkRequest, about: Omit<Report, "phase" | "message">, place?: RehearsalPlace): void {
    const { operationId } = about;
    if (!this.#job.admit(operationId, this.#job.stored?.operationId === operationId)) return;
    const system = (request.rehearsal ?? request.copy)?.systemIdentifier ?? "";
    // No member has a dot in its name.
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

  /** Ends the work, and forgets a failure. It resolves when the directory is gone. @throws {RequestRefused} if that stays. */
  async close(): Promise<void> {
    this.#job.abort(new Error(CLOSED.message, { cause: CLOSED }));
    await this.#job.ended();
    const kept = this.#job.stored;
    if (kept?.phase !== "failed") return;
    const directory = kept.directory ?? this.#parts.paths.rehearsalDirectory;
    await this.#job.run(kept.operationId, () => this.#finish(kept, directory, CLOSED));
    if (this.#job.stored?.phase === "failed") throw unavailable(this.#job.stored.message);
  }

  /** @param left the directory of the last rehearsal, if a disk that was mounted late has hidden it from `#recover`. */
  async #rehearse(
    order: { readonly directory: string; readonly request: WorkRequest },
    left: string | undefined,
    signal: AbortSignal,
  ): Promise<Ending> {
    // The last process may still wait for a disk, and would go on in the midst of the next one's work.
    this.#job.endLeftProgram();
    if (left !== undefined && left !== order.directory) {
      const problem = await removeApart(this.#parts, left);
      // A former `rehearsal-dir` that is out of order is no reason to fail.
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
