import type { Epoch } from "../base/ids.ts";
import { isSameJson } from "../base/json-hash.ts";
import { formatLsn, type Lsn } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { MachineRequest } from "../cluster/machine-request.ts";
import type { ManagedSettings } from "../cluster/managed-settings.ts";
import { isStandby } from "../postgres/data-directory.ts";
import { isSynchronousFromStart } from "../postgres/failover/synchronous-from-start.ts";
import { hasUnlogged } from "../postgres/failover/unlogged-files.ts";
import { neededLimits } from "../postgres/parameters/standby-limits.ts";
import type { SupervisorComponents } from "./components.ts";
import { refusePledged } from "./safety/fencing-state.ts";
import type { LeaseManager } from "./safety/lease-manager.ts";
import type { SupervisorReport } from "./socket/protocol.ts";
import { notRunning, RequestRefused, refuseIf, unavailable } from "./socket/refused.ts";
import { startCommand } from "./start-command.ts";
import type { PostgresStarter, StartCommands } from "./starting.ts";

type RestartRequest = Extract<MachineRequest, { kind: "restart-in-place" }>;

export interface RestarterDependencies extends SupervisorComponents {
  readonly starting: PostgresStarter;
  readonly leases: LeaseManager;
  /** Rejects unless the data is fit to be started. */
  readonly requireStartableData: () => Promise<void>;
}

/**
 * Restarts a primary in place: shuts it down cleanly, unless that has happened already, and starts it again
 * as the primary of the same epoch. This is the only case in which a member's server does not start as a
 * standby.
 *
 * The restart is as safe as a primary that was frozen for a while. If the epoch has ended meanwhile, either
 * this member has pledged, which prevents the start, or the standbys have pledged, so that no commit is
 * acknowledged. The primary must never acknowledge commits with fewer standbys than before, so its
 * configuration must not change during the restart.
 */
export class InPlaceRestarter {
  readonly #components: RestarterDependencies;
  #isUnderWay = false;
  #lastRestart: { readonly epoch: Epoch; readonly lsn: Lsn } | null = null;

  constructor(parts: RestarterDependencies) {
    this.#components = parts;
  }

  /**
   * Whether a restart is in progress. The configuration must not change between the shutdown and the start.
   */
  get isUnderWay(): boolean {
    return this.#isUnderWay;
  }

  /**
   * The LSN of the shutdown checkpoint from which the primary was last restarted. It is reported only within
   * the same epoch, because in a later epoch the WAL can be different, and shorter.
   */
  get report(): Pick<SupervisorReport, "restartedAtLsn"> {
    const lastRestart = this.#lastRestart;
    return lastRestart?.epoch === this.#components.fencing.current.walEpoch
      ? { restartedAtLsn: lastRestart.lsn }
      : {};
  }

  /**
   * Carries out the restart.
   * @param stopCount the value of `CurrentTask.stopCount` when the request arrived.
   */
  async restartInPlace(
    request: RestartRequest,
    stopCount: number,
    recheckAccess: () => Promise<void>,
  ): Promise<void> {
    const { task, configuration } = this.#components;
    this.#requireCurrentPrimary(request);
    let settings = this.#requirePrimarySettings();
    if (request.fromLsn !== undefined) await this.#requireCleanShutdown(request.fromLsn);
    await Promise.all([recheckAccess(), configuration.baseFile.check()]);
    task.begin("start", "restarting in place");
    this.#isUnderWay = true;
    const restart = async () => {
      const isUnchanged = () => isSameJson(configuration.effective, settings) && task.stopCount === stopCount;
      if (!isUnchanged()) throw unavailable("its configuration is being changed right now");
      // The start shows every commit that still waits for a standby. The files change now, so that a full disk
      // leaves the server running, and the member opens it again once its standbys have those commits.
      if (settings.synchronousStandbyNames !== null && settings.isClosed !== true) {
        settings = { ...settings, isClosed: true };
        configuration.store(settings, request.epoch);
      }
      configuration.apply();
      // The limits that the data would need as a standby are not applied. A primary may start with lower
      // values, and that is how a limit gets lowered.
      const commandOf = () => startCommand(this.#components, neededLimits());
      const command = await commandOf();
      this.#lastRestart = { epoch: request.epoch, lsn: request.fromLsn ?? (await this.#shutDown(request)) };
      await this.#startAsPrimary(request, { command, rebuildCommand: commandOf }, isUnchanged);
    };
    await task.run(null, restart).finally(() => {
      this.#isUnderWay = false;
    });
  }

  #requireCurrentPrimary({ epoch, fromLsn }: RestartRequest): void {
    const { fencing, postmaster, paths } = this.#components;
    const { current } = fencing;
    refuseIf(refusePledged(current, epoch));
    if (current.walEpoch !== epoch) throw new RequestRefused("stale-epoch", "it is not the current primary");
    postmaster.adopt();
    if (postmaster.running === null && fromLsn === undefined) throw notRunning();
    if (isStandby(paths.dataDirectory)) throw unavailable("it is not a primary");
  }

  async #requireCleanShutdown(fromLsn: Lsn): Promise<void> {
    const { data, requireStartableData: beforeStart } = this.#components;
    data.requireStopped();
    await beforeStart();
    data.refuseUnexpectedData("it does not start as primary");
    data.invalidateControl();
    const control = await data.readControl();
    if (control?.state !== "shut down" || control.checkpointLsn !== fromLsn)
      throw unavailable(`its data does not end with a shutdown checkpoint at ${formatLsn(fromLsn)}`);
  }

  #requirePrimarySettings(): ManagedSettings {
    const { configuration, installation } = this.#components;
    const settings = configuration.effective;
    if (settings === null || settings.upstream !== null)
      throw unavailable("it is not configured as a primary");
    if (settings.synchronousStandbyNames !== null && !isSynchronousFromStart(installation.version)) {
      throw unavailable(
        `PostgreSQL ${installation.version} may briefly acknowledge commits without its synchronous standbys after a start: install the latest minor version, or use 'guacamole switchover'`,
      );
    }
    return settings;
  }

  /** Shuts the primary down cleanly. @returns the LSN at which its shutdown checkpoint starts. */
  async #shutDown({ withinMs, whileAdvancing }: RestartRequest): Promise<Lsn> {
    const { postmaster, data, paths, log } = this.#components;
    // The shutdown does not wait for this search. Until the search has finished, the data is assumed to have
    // unlogged tables.
    let mayHaveUnlogged = true;
    hasUnlogged(paths.dataDirectory).then(
      (has) => {
        mayHaveUnlogged = has;
      },
      (error: unknown) => log.warn("supervisor.unlogged.unknown", { problem: messageOf(error) }),
    );
    // A forced shutdown would cause a failover, and lose the rows of unlogged tables.
    const hasExited = await postmaster.stop("fast", {
      deadlineMs: withinMs,
      whileAdvancing,
      awaitsSessions: true,
      wouldLoseUnloggedRows: () => mayHaveUnlogged,
    });
    if (!hasExited) throw unavailable("PostgreSQL's processes do not exit, even after SIGKILL");
    data.invalidateControl();
    const control = await data.readControl();
    if (control?.state === "shut down") return control.checkpointLsn;
    const why = whileAdvancing
      ? `it did not shut down cleanly (the shutdown may make no progress for at most ${withinMs / 1_000} s)`
      : `it did not shut down cleanly within ${withinMs / 1_000} s`;
    throw unavailable(`${why}, so it accepts no writes until it is chosen as primary again`);
  }

  async #startAsPrimary(
    { epoch, needsLease }: RestartRequest,
    { command, rebuildCommand: commandOf }: StartCommands,
    isUnchanged: () => boolean,
  ): Promise<void> {
    const { starting, fencing, leases, log } = this.#components;
    if (needsLease) await leases.beginAsPrimary(epoch);
    else leases.endAsPrimary();
    const isWanted = () => {
      const isEpochCurrent = refusePledged(fencing.current, epoch) === null;
      const isLeaseSatisfied = !needsLease || leases.validLease?.epoch === epoch;
      return isEpochCurrent && isLeaseSatisfied && isUnchanged();
    };
    const started = await starting.start({ command, rebuildCommand: commandOf }, isWanted, "primary");
    if (started.ok) {
      log.info("supervisor.primary.restarted", { epoch });
      return;
    }
    if (started.error === "unwanted") throw unavailable("the primary is changing, or a stop was requested");
    throw new RequestRefused("program-failed", started.error.message);
  }
}
