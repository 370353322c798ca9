import type { Epoch } from "../base/ids.ts";
import { formatLsn, type Lsn } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { MachineRequest } from "../cluster/machine-request.ts";
import { isStandby } from "../postgres/data-directory.ts";
import { waitsFromItsStart } from "../postgres/failover/synchronous-from-start.ts";
import { hasUnlogged } from "../postgres/failover/unlogged-files.ts";
import { neededLimits } from "../postgres/parameters/standby-limits.ts";
import { refusePledged, refuseStale } from "./failover/fencing-state.ts";
import type { LeaseKeeper } from "./failover/lease-keeper.ts";
import type { Parts } from "./parts.ts";
import type { SupervisorReport } from "./socket/protocol.ts";
import { notRunning, RequestRefused, refuseIf, unavailable } from "./socket/refused.ts";
import { startCommand } from "./start-command.ts";
import type { StartCommands, Starting } from "./starting.ts";

type RestartRequest = Extract<MachineRequest, { kind: "restart-in-place" }>;

export interface RestartingParts extends Parts {
  readonly starting: Starting;
  readonly leases: LeaseKeeper;
  /** Rejects unless the data is fit for a start. */
  readonly beforeStart: () => Promise<void>;
}

/**
 * Shuts a primary down cleanly, unless it has ended so already, and starts it again as primary of the same epoch: the only start that is not
 * one of a standby.
 *
 * It is as safe as a primary that was frozen for a while. If the epoch has ended meanwhile, there is either a pledge here, which
 * prevents the start, or there are pledges elsewhere, so that its commits are not acknowledged. The primary must never acknowledge with
 * fewer standbys than before, so its configuration does not change meanwhile.
 */
export class Restarting {
  readonly #parts: RestartingParts;
  #isUnderWay = false;
  #last: { readonly epoch: Epoch; readonly lsn: Lsn } | null = null;

  constructor(parts: RestartingParts) {
    this.#parts = parts;
  }

  /** Between shutdown and start the configuration must not change. */
  get isUnderWay(): boolean {
    return this.#isUnderWay;
  }

  /** In a later epoch the WAL can be another one, and shorter. */
  get report(): Pick<SupervisorReport, "restartedAtLsn"> {
    const last = this.#last;
    return last?.epoch === this.#parts.fencing.current.walEpoch ? { restartedAtLsn: last.lsn } : {};
  }

  /** @param stopCount as it was when the request arrived. */
  async restartInPlace(
    request: RestartRequest,
    stopCount: number,
    recheckAccess: () => Promise<void>,
  ): Promise<void> {
    const { task, configuration } = this.#parts;
    this.#requireReigning(request);
    const settings = this.#requireSettings();
    if (request.fromLsn !== undefined) await this.#requireEnded(request.fromLsn);
    await Promise.all([recheckAccess(), configuration.base.check()]);
    task.begin("start", "restarting in place");
    this.#isUnderWay = true;
    const restart = async () => {
      const isSame = () =>
        JSON.stringify(configuration.effective) === settings && task.stopCount === stopCount;
      if (!isSame()) throw unavailable("its configuration is being changed right now");
      configuration.apply();
      // Without the minimum that its data needs as a standby: a primary may start with less, and this is how a limit is lowered.
      const commandOf = () => startCommand(this.#parts, neededLimits());
      const command = await commandOf();
      this.#last = { epoch: request.epoch, lsn: request.fromLsn ?? (await this.#end(request)) };
      await this.#begin(request, { command, commandOf }, isSame);
    };
    await task.run(null, restart).finally(() => {
      this.#isUnderWay = false;
    });
  }

  #requireReigning({ epoch, fromLsn }: RestartRequest): void {
    const { fencing, postmaster, paths } = this.#parts;
    const { current } = fencing;
    refuseIf(refusePledged(current, epoch));
    if (current.walEpoch !== epoch) throw new RequestRefused("stale-epoch", "it is not the current primary");
    postmaster.adopt();
    if (postmaster.running === null && fromLsn === undefined) throw notRunning();
    if (isStandby(paths.dataDirectory)) throw unavailable("it is not a primary");
  }

  async #requireEnded(fromLsn: Lsn): Promise<void> {
    const { data, beforeStart } = this.#parts;
    data.requireStopped();
    await beforeStart();
    data.refuseOther("it does not start as primary");
    data.forgetControl();
    const control = await data.readControl();
    if (control?.state !== "shut down" || control.checkpointLsn !== fromLsn)
      throw unavailable(`its data does not end with a shutdown checkpoint at ${formatLsn(fromLsn)}`);
  }

  #requireSettings(): string {
    const { configuration, installation } = this.#parts;
    const settings = configuration.effective;
    if (settings === null || settings.upstream !== null)
      throw unavailable("it is not configured as a primary");
    if (settings.synchronousStandbyNames !== null && !waitsFromItsStart(installation.version)) {
      throw unavailable(
        `PostgreSQL ${installation.version} may briefly acknowledge commits without its synchronous standbys after a start: install the latest minor version, or use 'guacamole switchover'`,
      );
    }
    return JSON.stringify(settings);
  }

  /** @returns where the shutdown checkpoint begins. */
  async #end({ withinMs, whileAdvancing }: RestartRequest): Promise<Lsn> {
    const { postmaster, data, paths, log } = this.#parts;
    // The stop does not wait for this look. Until it says otherwise, there may be some.
    let mayHaveUnlogged = true;
    hasUnlogged(paths.dataDirectory).then(
      (has) => {
        mayHaveUnlogged = has;
      },
      (error: unknown) => log.warn("supervisor.unlogged.unknown", { problem: messageOf(error) }),
    );
    // An end by force would cost a failover, and the rows of unlogged tables.
    const isGone = await postmaster.stop("fast", {
      deadlineMs: withinMs,
      whileAdvancing,
      awaitsSessions: true,
      hasRowsAtStake: () => mayHaveUnlogged,
    });
    if (!isGone) throw unavailable("PostgreSQL's processes do not exit, even after SIGKILL");
    data.forgetControl();
    const control = await data.readControl();
    if (control?.state === "shut down") return control.checkpointLsn;
    const why = whileAdvancing
      ? `it did not shut down cleanly (the shutdown may make no progress for at most ${withinMs / 1_000} s)`
      : `it did not shut down cleanly within ${withinMs / 1_000} s`;
    throw unavailable(`${why}, so it accepts no writes until it is chosen as primary again`);
  }

  async #begin(
    { epoch, needsLease }: RestartRequest,
    { command, commandOf }: StartCommands,
    isSame: () => boolean,
  ): Promise<void> {
    const { starting, fencing, leases, log } = this.#parts;
    if (needsLease) await leases.beginReign(epoch);
    else leases.reignIsOver();
    const isWanted = () => {
      const { current } = fencing;
      const isItsReign = refusePledged(current, epoch) === null && refuseStale(current, epoch) === null;
      const mayReign = !needsLease || leases.held?.epoch === epoch;
      return isItsReign && mayReign && isSame();
    };
    const started = await starting.start({ command, commandOf }, isWanted, "primary");
    if (started.ok) {
      log.info("supervisor.primary.restarted", { epoch });
      return;
    }
    if (started.error === "unwanted") throw unavailable("the primary is changing, or a stop was requested");
    throw new RequestRefused("program-failed", started.error.message);
  }
}
