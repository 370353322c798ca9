import type { Result } from "../base/result.ts";
import { OLD_PARAMETERS_SUFFIX } from "../cluster/status/start-failure.ts";
import { ensureStandbySignal, removeStandbySignal } from "../postgres/data-directory.ts";
import { runScratch } from "../postgres/scratch-server.ts";
import type { JobProgramOptions } from "../system/program.ts";
import type { SupervisorComponents } from "./components.ts";
import { CancelHold } from "./failover/cancel-hold.ts";
import { reserveConnections } from "./parameters/reserved-connections.ts";
import { sizeWalBuffers } from "./parameters/wal-buffers.ts";
import type { StartFailure } from "./postmaster.ts";
import { RequestRefused } from "./socket/refused.ts";

export interface StartCommands {
  readonly command: readonly string[];
  /**
   * Builds the command again for a start with other parameters, because the command depends on the
   * configuration files.
   */
  readonly rebuildCommand: () => Promise<readonly string[]>;
}

/**
 * Starts PostgreSQL with the desired parameters. If the server exits before it has read its data, other data
 * would not help, but other parameters may. So it is started again with the parameters of its last successful
 * start. The cluster then keeps all its servers, the desired values stay pending, and the problem is reported
 * until somebody corrects it.
 */
export class PostgresStarter {
  readonly cancelHold: CancelHold;
  readonly #components: SupervisorComponents;
  #problem: { readonly why: string; readonly desiredParameters: string } | null = null;

  constructor(parts: SupervisorComponents) {
    this.#components = parts;
    this.cancelHold = new CancelHold(parts);
  }

  /**
   * Why PostgreSQL did not start with the desired parameters. Null if it did, or if the desired parameters
   * have changed since.
   */
  get problem(): string | null {
    return this.#problem?.desiredParameters === this.#components.configuration.desiredParametersJson
      ? this.#problem.why
      : null;
  }

  /**
   * Forgets the problem. Call it when a server has exited, because its start says nothing about the next one.
   */
  forgetProblem(): void {
    this.#problem = null;
  }

  /**
   * Makes data startable after `pg_resetwal`, which leaves `wal_level = minimal` in the control file. No
   * standby starts with that level. A single-user server writes the configured level into the control file,
   * so that an operator can read the data, and adopt it.
   *
   * @throws {RequestRefused} if the single-user server fails.
   */
  async repairAfterResetwal(program: JobProgramOptions): Promise<void> {
    const { data, configuration, installation, paths } = this.#components;
    const control = await data.readControl();
    if (control?.isMinimal !== true || control.state !== "shut down" || data.isRunning) return;
    const { dataDirectory } = paths;
    const { binDirectory } = installation;
    const scratch = { binDirectory, dataDirectory, commandLine: configuration.commandLine(), settings: {} };
    removeStandbySignal(dataDirectory);
    const run = await runScratch({ ...scratch, ...program }, "SELECT");
    ensureStandbySignal(dataDirectory);
    data.invalidateControl();
    if (!run.ok) throw new RequestRefused("program-failed", run.error.message);
  }

  async start(
    { command, rebuildCommand: commandOf }: StartCommands,
    isWanted: () => boolean,
    role: "standby" | "primary",
  ): Promise<Result<void, "unwanted" | StartFailure>> {
    const { configuration, postmaster, log } = this.#components;
    if (postmaster.running !== null) return postmaster.start(command, isWanted, role);
    const [holding] = await Promise.all([
      this.cancelHold.startArguments(command),
      sizeWalBuffers(this.#components, command),
      reserveConnections(this.#components, command),
    ]);
    const desiredParameters = configuration.desiredParametersJson;
    const firstAttempt = await this.#startWithOrWithout(command, holding, isWanted, role);
    if (firstAttempt.ok) {
      // Whatever prevented an earlier start may have gone away by itself, such as another program on the
      // server's port.
      this.#problem = null;
      this.#recordSuccessfulStart();
    }
    if (firstAttempt.ok || firstAttempt.error === "unwanted" || !firstAttempt.error.isBeforeData)
      return firstAttempt;
    const why = firstAttempt.error.message;
    this.#problem = { why, desiredParameters };
    if (!configuration.useLastStartedParameters()) return firstAttempt;
    try {
      log.error("supervisor.start.falls-back", { why });
      const fallback = await commandOf();
      const fallbackHolding = await this.cancelHold.startArguments(fallback);
      const fallbackAttempt = await this.#startWithOrWithout(fallback, fallbackHolding, isWanted, role);
      if (!fallbackAttempt.ok) return fallbackAttempt.error === "unwanted" ? fallbackAttempt : firstAttempt;
      this.#problem = { why: `${why}; ${OLD_PARAMETERS_SUFFIX}`, desiredParameters };
      return fallbackAttempt;
    } finally {
      configuration.restoreDesiredParameters();
      // After the reload, the desired values that need no restart take effect, and the others are shown as
      // pending.
      postmaster.reload();
    }
  }

  /**
   * A server that exits before it has read its data is started again without the module, if the module may be the
   * cause. A second start that works would not prove that, because a fault such as a taken port may have passed.
   */
  async #startWithOrWithout(
    command: readonly string[],
    holding: readonly string[],
    isWanted: () => boolean,
    role: "standby" | "primary",
  ): Promise<Result<void, "unwanted" | StartFailure>> {
    const { postmaster } = this.#components;
    const attempt = await postmaster.start([...command, ...holding], isWanted, role);
    if (attempt.ok || attempt.error === "unwanted" || !attempt.error.isBeforeData || holding.length === 0)
      return attempt;
    if (await this.cancelHold.isLoadable()) return attempt;
    const plainAttempt = await postmaster.start(command, isWanted, role);
    if (plainAttempt.ok) this.cancelHold.recordProblem(attempt.error.message);
    return plainAttempt;
  }

  /**
   * Records the parameters of a successful start. An error is only logged, because a full disk must not turn
   * a successful start into a failed one.
   */
  #recordSuccessfulStart(): void {
    try {
      this.#components.configuration.recordSuccessfulStart();
    } catch (error) {
      this.#components.log.warn("supervisor.start.not-noted", { error: String(error) });
    }
  }
}
