/**
 * One rehearsal at a time, in a directory that holds nothing else. It gives way to everything that the member needs, and its copy is removed
 * however it ends: the record names that directory before it is made. Only a process of its own touches that directory's disk.
 */

import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { rehearsalDirectoryName } from "../../outside/own-processes.ts";
import { type HostJob, INTERRUPTED } from "../host-jobs.ts";
import type { Ending } from "./rehearsal-job.ts";
import { type RehearsingParts, rehearseApart, removeApart } from "./rehearsal-process.ts";

/** `[backup] rehearsal-dir`. Members may share it, so each has a directory of its own in there. */
export interface RehearsalPlace {
  readonly directory: string;
  readonly member: string;
}

/** `directory` is absent once it is removed. */
type Kept = RehearsalReport & { readonly directory?: string };

export class Rehearsing {
  readonly #parts: RehearsingParts;
  readonly #job: HostJob<Kept>;

  constructor(parts: RehearsingParts) {
    this.#parts = parts;
    this.#job = parts.jobs.add("rehearsal", () => this.#recover());
  }

  #recover(): void {
    const kept = this.#job.stored;
    if (kept?.directory === undefined) return;
    const { directory } = kept;
    const message = kept.phase === "failed" ? kept.message : INTERRUPTED.message;
    this.#job.start(kept.operationId, () => this.#finish(kept, directory, { phase: "failed", message }));
  }

  get report(): RehearsalReport | null {
    if (this.#job.stored === null) return null;
    const { directory, ...report } = this.#job.stored;
    return report;
  }

  /** @throws {RequestRefused} */
  begin(request: RehearsalRequest, place: RehearsalPlace | undefined): void {
    const { operationId, backup, point } = request;
    if (!this.#job.admit(operationId, this.#job.stored?.operationId === operationId)) return;
    const directory =
      place === undefined
        ? this.#parts.paths.rehearsalDirectory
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
    const left = this.#job.stored?.directory;
    this.#job.save(kept);
    this.#job.start(operationId, async ({ signal }) => {
      const ending = await this.#rehearse({ directory, request }, left, signal).catch(
        (error: unknown): Ending => ({ phase: "failed", message: messageOf(error) }),
      );
      await this.#finish(kept, directory, ending);
    });
  }

  /** @param left the directory of the last rehearsal, if a disk that was mounted late has hidden it from `#recover`. */
  async #rehearse(
    order: { readonly directory: string; readonly request: RehearsalRequest },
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

  async #finish(
    { operationId, backup, backupAtMs, point }: Kept,
    directory: string,
    ending: Ending,
  ): Promise<void> {
    const { log } = this.#parts;
    const about = { operationId, backup, backupAtMs, point };
    this.#job.stored = { ...about, phase: "removing", message: "removing the copy" };
    const problem = await removeApart(this.#parts, directory);
    const stays = `${ending.message}. Its copy cannot be removed (${problem}): remove ${directory}`;
    const left = problem === null ? {} : ({ phase: "failed", message: stays, directory } as const);
    const result: Kept = { ...about, ...ending, ...left };
    if (result.phase === "failed") log.warn("supervisor.rehearsal.failed", { problem: result.message });
    else log.info("supervisor.rehearsal.succeeded", { result: result.message });
    this.#job.saveResult(result);
  }
}
