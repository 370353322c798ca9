import type { Epoch } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { MachineRequest } from "../cluster/machine-request.ts";
import { isStandby } from "../postgres/data-directory.ts";
import { waitsFromItsStart } from "../postgres/failover/synchronous-from-start.ts";
import { neededLimits } from "../postgres/parameters/standby-limits.ts";
import type { Installation } from "../postgres/versions.ts";
import type { Configuration } from "./configuration.ts";
import type { CurrentTask } from "./current-task.ts";
import { type FencingStore, refusePledged, refuseStale } from "./failover/fencing-state.ts";
import type { LeaseKeeper } from "./failover/lease-keeper.ts";
import type { LocalData } from "./local-data.ts";
import type { Postmaster } from "./postmaster.ts";
import { notRunning, RequestRefused, refuseIf } from "./socket/refused.ts";
import { startCommand } from "./start-command.ts";
import type { StartCommands, Starting } from "./starting.ts";
import type { StatePaths } from "./state-directory.ts";

export interface RestartingParts {
  readonly paths: StatePaths;
  readonly installation: Installation;
  readonly fencing: FencingStore;
  readonly configuration: Configuration;
  readonly postmaster: Postmaster;
  readonly data: LocalData;
  readonly task: CurrentTask;
  readonly starting: Starting;
  readonly leases: LeaseKeeper;
  readonly log: Log;
}

/**
 * Shuts a primary down cleanly and starts it again as primary of the same epoch: the only start that is not one of a standby.
 *
 * It is as safe as a primary that was frozen for a while. If the epoch has ended meanwhile, there is either a pledge here, which
 * prevents the start, or there are pledges elsewhere, so that its commits are not acknowledged. The primary must never acknowledge with
 * fewer standbys than before, so it starts with exactly the same configuration.
 */
export class Restarting {
  readonly #parts: RestartingParts;
  #isUnderWay = false;

  constructor(parts: RestartingParts) {
    this.#parts = parts;
  }

  /** Between shutdown and start the configuration must not change. */
  get isUnderWay(): boolean {
    return this.#isUnderWay;
  }

  async restartInPlace(
    request: Extract<MachineRequest, { kind: "restart-in-place" }>,
    recheckAccess: () => Promise<void>,
  ): Promise<void> {
    const { task, configuration, installation, paths, log } = this.#parts;
    this.#requireReigning(request.epoch);
    const settings = this.#requireSettings();
    const { stopCount } = task;
    await recheckAccess();
    task.begin("start", "restarting in place");
    this.#isUnderWay = true;
    const restart = async () => {
      const isSame = () =>
        JSON.stringify(configuration.effective) === settings && task.stopCount === stopCount;
      if (!isSame()) throw new RequestRefused("unavailable", "its configuration is just being changed");
      configuration.apply();
      // Without the minimum that its data needs as a standby: a primary may start with less, and this is how a limit is lowered.
      const { binDirectory, major } = installation;
      const commandOf = () =>
        startCommand({ binDirectory, major, ...paths, configuration, log }, neededLimits());
      const command = await commandOf();
      await this.#end(request);
      await this.#begin(request, { command, commandOf }, isSame);
    };
    await task.run(null, restart).finally(() => {
      this.#isUnderWay = false;
    });
  }

  #requireReigning(epoch: Epoch): void {
    const { fencing, postmaster, paths } = this.#parts;
    const { current } = fencing;
    refuseIf(refusePledged(current, epoch));
    if (current.walEpoch !== epoch) throw new RequestRefused("stale-epoch", "its data is not of this epoch");
    postmaster.adopt();
    if (postmaster.running === null) throw notRunning();
    if (isStandby(paths.dataDirectory)) throw new RequestRefused("unavailable", "it is no primary");
  }

  #requireSettings(): string {
    const { configuration, installation } = this.#parts;
    const settings = configuration.effective;
    if (settings === null || settings.upstream !== null)
      throw new RequestRefused("unavailable", "it is not configured as a primary");
    if (settings.synchronousStandbyNames !== null && !waitsFromItsStart(installation.version)) {
      throw new RequestRefused(
        "unavailable",
        `PostgreSQL ${installation.version} may acknowledge commits alone for a moment after its start: upgrade it, or switch over`,
      );
    }
    return JSON.stringify(settings);
  }

  async #end({ withinMs }: Extract<MachineRequest, { kind: "restart-in-place" }>): Promise<void> {
    const { postmaster, data } = this.#parts;
    const isGone = await postmaster.stop("fast", withinMs);
    if (!isGone) throw new RequestRefused("unavailable", "processes of PostgreSQL do not end, even killed");
    data.forgetControl();
    const control = await data.readControl();
    if (control?.state === "shut down") return;
    throw new RequestRefused(
      "unavailable",
      `it did not end cleanly within ${withinMs} ms, so it is not opened again before it is appointed`,
    );
  }

  async #begin(
    { epoch, needsLease }: Extract<MachineRequest, { kind: "restart-in-place" }>,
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
    if (started.error === "unwanted")
      throw new RequestRefused("unavailable", "the epoch ended meanwhile, or a stop was requested");
    throw new RequestRefused("program-failed", started.error.message);
  }
}
