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
import type { RestoreTestReport } from "../../cluster/backup/restore-test.ts";
import type { SearchOrCopyReport } from "../../cluster/backup/search-or-copy.ts";
import { restoreTestDirectoryName } from "../../system/own-processes.ts";
import { type HostJob, INTERRUPTED } from "../host-jobs.ts";
import { JOBS } from "../job-kinds.ts";
import { unavailable } from "../socket/refused.ts";
import type { WorkRequest, WorkResult } from "./restore-test-job.ts";
import {
  type RestoreTestDependencies,
  removeInChildProcess,
  runInChildProcess,
} from "./restore-test-process.ts";

/**
 * `directory` is the setting `[backup] rehearsal-dir`. Members may share it, so each member uses a
 * subdirectory with its name.
 */
export interface RestoreTestLocation {
  readonly directory: string;
  readonly member: string;
}

/** The job's record on disk. `directory` is absent once the directory has been removed. */
type JobRecord = SearchOrCopyReport & Partial<RestoreTestReport> & { readonly directory?: string };

const CLOSED_RESULT = { phase: "succeeded", message: "it was closed" } as const;

export class RestoreTestManager<Report extends SearchOrCopyReport = SearchOrCopyReport> {
  readonly #dependencies: RestoreTestDependencies;
  readonly #job: HostJob<JobRecord>;

  constructor(parts: RestoreTestDependencies, kind: "rehearsal" | "copy") {
    const { stateDirectory, dataDirectory } = parts.paths;
    const jobPaths = {
      rehearsalProgramFile: join(stateDirectory, JOBS[kind].programFile),
      rehearsalWorkDirectory: join(stateDirectory, kind),
      rehearsalDirectory: `${dataDirectory}.guacamole-${kind}`,
    };
    this.#dependencies = { ...parts, paths: { ...parts.paths, ...jobPaths } };
    this.#job = parts.jobs.add(kind, () => this.#cleanUpInterruptedRun());
  }

  #cleanUpInterruptedRun(): void {
    const record = this.#job.stored;
    if (record?.directory === undefined) return;
    const { directory } = record;
    const message = record.phase === "failed" ? record.message : INTERRUPTED.message;
    // After a reboot, the disk of a temporary copy may not be mounted yet. So the record keeps the
    // directory's name until `close` has tried the removal again.
    const ending = { phase: "failed", message, ...(record.target !== undefined && { directory }) } as const;
    this.#job.start(record.operationId, () => this.#finish(record, directory, ending));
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
  begin(
    request: WorkRequest,
    about: Omit<Report, "phase" | "message">,
    location?: RestoreTestLocation,
  ): void {
    const { operationId } = about;
    if (!this.#job.admit(operationId, this.#job.stored?.operationId === operationId)) return;
    const system = (request.rehearsal ?? request.copy)?.systemIdentifier ?? "";
    // The suffix `.copy` cannot collide with another member's directory, because member names contain no dot.
    const name = restoreTestDirectoryName(system, `${location?.member}${request.rehearsal ? "" : ".copy"}`);
    const directory = location ? join(location.directory, name) : this.#dependencies.paths.rehearsalDirectory;
    const [phase, what] = request.search ? ["searching", "search"] : ["copying", "copy"];
    const record = { ...about, phase, message: `starting the ${what}`, directory } as JobRecord;
    const leftoverDirectory = this.#job.stored?.directory;
    this.#job.save(record);
    this.#job.start(operationId, async ({ signal }) => {
      const ending = await this.#runInChild({ directory, request }, leftoverDirectory, signal).catch(
        (error: unknown): WorkResult => ({ phase: "failed", message: messageOf(error) }),
      );
      await this.#finish(record, directory, signal.reason?.cause === CLOSED_RESULT ? CLOSED_RESULT : ending);
    });
  }

  /**
   * Aborts the work, and clears a recorded failure. Resolves when the directory has been removed.
   * @throws {RequestRefused} if the directory cannot be removed.
   */
  async close(): Promise<void> {
    this.#job.abort(new Error(CLOSED_RESULT.message, { cause: CLOSED_RESULT }));
    await this.#job.ended();
    const record = this.#job.stored;
    if (record?.phase !== "failed") return;
    const directory = record.directory ?? this.#dependencies.paths.rehearsalDirectory;
    await this.#job.run(record.operationId, () => this.#finish(record, directory, CLOSED_RESULT));
    if (this.#job.stored?.phase === "failed") throw unavailable(this.#job.stored.message);
  }

  /**
   * Runs the work in a child process.
   * @param leftoverDirectory the directory of the previous run, if it may still exist. `#cleanUpInterruptedRun` misses it
   * if its disk was mounted late.
   */
  async #runInChild(
    order: { readonly directory: string; readonly request: WorkRequest },
    leftoverDirectory: string | undefined,
    signal: AbortSignal,
  ): Promise<WorkResult> {
    // The previous child process may still be blocked on a disk, and would resume in the middle of the next
    // one's work.
    this.#job.terminateLeftoverProgram();
    if (leftoverDirectory !== undefined && leftoverDirectory !== order.directory) {
      const problem = await removeInChildProcess(this.#dependencies, leftoverDirectory);
      // A broken former `rehearsal-dir` is no reason to fail this run.
      if (problem !== null)
        this.#dependencies.log.warn("supervisor.rehearsal.not-removed", {
          directory: leftoverDirectory,
          problem,
        });
      this.#job.terminateLeftoverProgram();
    }
    let hasEnded = false;
    return runInChildProcess(this.#dependencies, order, signal, (progress) => {
      if (!hasEnded && this.#job.stored !== null) this.#job.stored = { ...this.#job.stored, ...progress };
    }).finally(() => {
      hasEnded = true;
    });
  }

  async #finish(record: JobRecord, directory: string, ending: WorkResult): Promise<void> {
    const [{ log }, { kind }] = [this.#dependencies, this.#job];
    const { phase, message, fault, isProven, directory: _directory, ...about } = record;
    this.#job.stored = { ...about, phase: "removing", message: "removing the copy" };
    const problem = await removeInChildProcess(this.#dependencies, directory);
    const notRemovedMessage = `${ending.message}. Its copy cannot be removed (${problem}): remove ${directory}`;
    const removalFailure =
      problem === null ? {} : ({ phase: "failed", message: notRemovedMessage, directory } as const);
    const result: JobRecord = { ...about, ...ending, ...removalFailure };
    if (result.phase === "failed") log.warn(`supervisor.${kind}.failed`, { problem: result.message });
    else log.info(`supervisor.${kind}.succeeded`, { result: result.message });
    this.#job.saveResult(result);
  }
}
