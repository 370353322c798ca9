/**
 * A member's part in removing expired backups and WAL: the member forwards the leader's requests to its
 * supervisor.
 */

import { backupToolInUse } from "../../cluster/backup/archive-setting.ts";
import type { BackupTool, ConfiguredBackupTool } from "../../cluster/backup/backup-tool.ts";
import type { HostStorage, RemovalStep, RemovalStepResult } from "../../cluster/backup/expiry.ts";
import { type SteadyClock, updateSteadyClock } from "../../decision/backup/steady-clock.ts";
import { ask, type SupervisorRequester } from "../../supervisor/socket/ask.ts";
import type { ThisMember } from "../this-member.ts";

export interface RetentionHostOptions extends ThisMember {
  readonly supervisor: SupervisorRequester;
  /** The backup tool in the host's configuration file. Null if the file names no tool. */
  readonly backupTool: ConfiguredBackupTool | null;
}

const BARRIER_TIMEOUT_MS = 5_000;

/**
 * Answers the leader's calls about this host's backup storage. A method that cannot answer throws an error
 * with the reason.
 */
export class RetentionHost {
  readonly #options: RetentionHostOptions;
  readonly #startedAtMs: number;
  /**
   * The wall clock without its forward jumps. A jump is accepted only after one recovery window has passed.
   */
  #steadyClock: SteadyClock;

  constructor(options: RetentionHostOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.nowMs();
    this.#steadyClock = { offsetMs: options.clock.wallMs() - options.clock.nowMs(), ahead: null };
  }

  async describe(): Promise<HostStorage> {
    const { consensus, supervisor, clock } = this.#options;
    const tool = this.#tool();
    const { storage } = await ask(supervisor, {
      kind: "describe-storage",
      tool,
      ...this.#requireSystemIdentifier(),
    });
    // Without a recovery window, a forward jump of the clock is never accepted. The retention does not need
    // the time in that case.
    const { windowMs = Number.POSITIVE_INFINITY } = consensus.state.spec.backups?.retention ?? {};
    const nowMs = clock.nowMs();
    this.#steadyClock = updateSteadyClock(this.#steadyClock, nowMs, clock.wallMs(), windowMs);
    return { ...storage, steadyMs: nowMs + this.#steadyClock.offsetMs, watchedMs: nowMs - this.#startedAtMs };
  }

  /**
   * Has the supervisor run one step of a removal.
   * @param expiryId the id of the removal in the cluster state. A deleting step that arrives after that
   * removal has finished is not run.
   */
  async runStep(step: RemovalStep, expiryId: string | null): Promise<RemovalStepResult> {
    const { consensus, supervisor } = this.#options;
    const tool = this.#tool();
    if (tool === null) throw new Error("guacamole.toml on this host configures no backup tool");
    if (step.kind !== "look-at-wal") {
      const { kind } = await consensus.barrier(BARRIER_TIMEOUT_MS);
      const { expiry } = consensus.state;
      if (kind !== "reached" || expiry?.id !== expiryId || expiry.backups === null) return { isPutOff: true };
    }
    return (await ask(supervisor, { kind: "remove-old", tool, step, ...this.#requireSystemIdentifier() }))
      .removal;
  }

  #tool(): BackupTool | null {
    const { backupTool, consensus } = this.#options;
    return backupToolInUse(backupTool, consensus.state.spec);
  }

  #requireSystemIdentifier(): { readonly systemIdentifier: string } {
    const { systemIdentifier } = this.#options.consensus.state;
    if (systemIdentifier === null) throw new Error("the cluster has no data yet");
    return { systemIdentifier };
  }
}
