/**
 * Carries out the steps that remove expired backups and WAL, one at a time and in the background. The leader
 * decides the steps (`agent/backup/retention-loop.ts`).
 */

import { isSameJson } from "../../base/json-hash.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BackupTool } from "../../cluster/backup/backup-tool.ts";
import type {
  BackupStore,
  RemovalStep,
  RemovalStepResult,
  StorageReport,
  WalRemovalBoundary,
} from "../../cluster/backup/expiry.ts";
import { readControlData } from "../../postgres/control-data.ts";
import type { SupervisorComponents } from "../components.ts";
import type { HostJob } from "../host-jobs.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";
import { listBackups } from "./backups.ts";
import { basebackupExpirer } from "./basebackup-expirer.ts";
import type { Expirer } from "./expirer.ts";
import { pgbackrestExpirer } from "./pgbackrest-expirer.ts";

/**
 * How long a request waits for its step. A step that takes longer continues after the request has been
 * answered.
 */
const ANSWER_WAIT_MS_MAX = 10_000;

export class ExpiryRunner {
  readonly #parts: SupervisorComponents;
  readonly #job: HostJob<never>;
  #listing: Promise<BackupStore> | null = null;
  #walCheck: { readonly cut: WalRemovalBoundary; readonly hasOldWal: Promise<boolean> } | null = null;
  #walFilesSeen = 0;

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
    this.#job = parts.jobs.add("expiry");
  }

  /**
   * Reports this host's backups, and the work that a removal must not disturb.
   * @throws {RequestRefused} if the storage cannot be read, or may be the wrong one.
   */
  async describe({ tool, systemIdentifier }: SupervisorRequest<"describe-storage">): Promise<StorageReport> {
    const { paths, installation } = this.#parts;
    // The job is also checked before the listing, because a step that ends during the listing may not be
    // reflected in it.
    const wasRemoving = this.#job.isRunning;
    // The storage may hang, so concurrent requests share one pending listing.
    if (tool !== null)
      this.#listing ??= this.#list(tool, systemIdentifier).finally(() => {
        this.#listing = null;
      });
    const store = tool === null ? null : await refuseOnError(this.#listing);
    // The control file is read again each time, because a standby's restartpoints advance the redo LSN.
    const control = await readControlData(installation.binDirectory, paths.dataDirectory);
    const data = control.ok && control.value.systemIdentifier === systemIdentifier ? control.value : null;
    return {
      store,
      work: this.#conflictingWork(tool),
      isRemoving: wasRemoving || this.#job.isRunning,
      ...(this.#walCheck === null ? {} : { walFilesSeen: this.#walFilesSeen }),
      data: data === null ? null : { redoLsn: data.redoLsn, segmentBytes: data.walSegmentBytes },
    };
  }

  /**
   * Carries out one step. The result has `isPutOff` if other work prevents the step, or if the step is still
   * running.
   * @throws {RequestRefused} with the reason if the step fails.
   */
  async runStep({
    tool,
    systemIdentifier,
    step,
  }: SupervisorRequest<"remove-old">): Promise<RemovalStepResult> {
    if (step.kind === "look-at-wal")
      return { hasOldWal: await refuseOnError(this.#hasOldWal(tool, systemIdentifier, step.cut)) };
    if (this.#job.isRunning || this.#conflictingWork(tool) !== null) return { isPutOff: true };
    const removing = this.#job.run(undefined, async ({ signal }) => {
      try {
        return await this.#remove(tool, systemIdentifier, step, signal);
      } finally {
        // The step ends only after pending listings and checks, because they could still show files that it
        // has removed.
        await Promise.allSettled([this.#listing, this.#walCheck?.hasOldWal]);
      }
    });
    const { clock, log } = this.#parts;
    removing.catch((error: unknown) =>
      log.warn("supervisor.backup.not-removed", { problem: messageOf(error) }),
    );
    return (
      (await refuseOnError(Promise.race([removing, clock.sleep(ANSWER_WAIT_MS_MAX)]))) ?? { isPutOff: true }
    );
  }

  /**
   * Checks whether the archive has WAL before the removal boundary `cut`. The checks run one after the other,
   * because the storage may hang. A repeated request for the same boundary shares the pending check.
   */
  #hasOldWal(tool: BackupTool, systemIdentifier: string, cut: WalRemovalBoundary): Promise<boolean> {
    if (this.#walCheck !== null && isSameJson(this.#walCheck.cut, cut)) return this.#walCheck.hasOldWal;
    const hasOldWal: Promise<boolean> = Promise.allSettled([this.#walCheck?.hasOldWal])
      .then(() => this.#expirer(tool, systemIdentifier).hasOldWal(cut))
      .finally(() => {
        if (this.#walCheck?.hasOldWal === hasOldWal) this.#walCheck = null;
      });
    this.#walCheck = { cut, hasOldWal };
    return hasOldWal;
  }

  async #remove(
    tool: BackupTool,
    systemIdentifier: string,
    step: RemovalStep,
    signal: AbortSignal,
  ): Promise<RemovalStepResult> {
    const expirer = this.#expirer(tool, systemIdentifier, signal);
    if (step.kind !== "remove-backups") {
      await expirer.removeOldWal(step.cut);
      return { hasOldWal: await expirer.hasOldWal(step.cut) };
    }
    const backups = (await this.#list(tool, systemIdentifier)).backups.filter(
      (each) => step.names.includes(each.name) && each.systemIdentifier === systemIdentifier,
    );
    this.#parts.log.info("supervisor.backup.removing", {
      names: backups.map(({ name }) => name).join(", "),
    });
    await expirer.removeBackups(backups);
    return {};
  }

  /**
   * Returns the running job that a removal must not disturb, or null. A running `pg_basebackup` is not such a
   * job, because it has its own directory and WAL.
   */
  #conflictingWork(tool: BackupTool | null): StorageReport["work"] {
    const { jobs } = this.#parts;
    const holder =
      jobs.holderOf("backups") ?? (tool?.kind === "pgbackrest" ? jobs.holderOf("repository") : null);
    if (holder == null) return null;
    // Leaders know only the values `restore`, `clone` and `backup`.
    return holder.kind === "restore" || holder.kind === "clone" ? holder.kind : "backup";
  }

  async #list(tool: BackupTool, systemIdentifier: string): Promise<BackupStore> {
    const listed = await listBackups(tool, this.#parts.paths);
    return this.#expirer(tool, systemIdentifier).describe(listed);
  }

  #expirer(tool: BackupTool, systemIdentifier: string, signal = this.#parts.jobs.exit.signal): Expirer {
    const onProgress = () => {
      this.#walFilesSeen += 1;
    };
    const options = { ...this.#parts, systemIdentifier, signal, onProgress };
    return tool.kind === "pg_basebackup"
      ? basebackupExpirer(tool, options)
      : pgbackrestExpirer(tool, options);
  }
}

/**
 * Turns an error into a refusal of the request, because a problem with the storage is a normal answer and not
 * a failure of the supervisor.
 */
async function refuseOnError<Value>(work: Value): Promise<Awaited<Value>> {
  try {
    return await work;
  } catch (error) {
    throw unavailable(messageOf(error));
  }
}
