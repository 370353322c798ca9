import type { SynchronousStatus } from "../../cluster/observation.ts";
import type { ProbedStatus } from "../../cluster/probed-server.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { isNamedIn } from "../../cluster/safety/synchronous-standby-names.ts";
import type { Plan } from "../../decision/plan.ts";

/**
 * Tracks from which WAL position on the present value of `synchronous_standby_names` is in effect on this
 * primary, and in either role whether a checkpoint has proven that commits wait.
 */
export class SyncStandbyNamesWatch {
  #synchronous: SynchronousStatus | null = null;
  /** The number of consecutive checks at which every WAL sender was using the setting. */
  #checksInEffect = 0;
  /**
   * True if this process has seen a checkpoint succeed after a reload with a rule, and the setting has not been
   * empty since. Only that proves that the checkpointer makes the sessions wait for standbys (F29).
   */
  #hasCheckpointedWithRule = false;

  get hasCheckpointedWithRule(): boolean {
    return this.#hasCheckpointedWithRule;
  }

  /** Records that a plan is about to be carried out, which may empty the setting even if it fails. */
  recordPlanStart({ actions }: Plan): void {
    if (actions.some((each) => each.kind === "configure" && each.settings.synchronousStandbyNames === null))
      this.#hasCheckpointedWithRule = false;
  }

  /** Records that all actions of a plan have succeeded, and that no other plan has overtaken it. */
  recordPlanSuccess({ actions }: Plan): void {
    if (actions.some((each) => each.kind === "checkpoint" && each.provesRule === true))
      this.#hasCheckpointedWithRule = true;
  }

  /**
   * Returns the setting in effect, and a WAL position at or after the moment at which it took effect. While
   * the configuration is being changed, the old setting is still reported. While a rule is to replace one
   * that needs no standby, the setting is reported as empty until a checkpoint has succeeded, so that the member
   * asks for one.
   *
   * The session that shows the setting may have reloaded it before the WAL senders did, and it is the WAL
   * senders that release commits. So the position is taken anew until each WAL sender shows the `sync_state`
   * that the setting gives its standby. It is then taken once more, because `sync_state` does not show a
   * change of k.
   */
  observe(
    probed: Extract<ProbedStatus, { kind: "primary" }>,
    isChanging: boolean,
    reign: EpochState | null,
  ): SynchronousStatus {
    if (probed.synchronousStandbyNames === "") this.#hasCheckpointedWithRule = false;
    const isFirstRule = reign?.cohort.k === 0 && (reign.pendingCohort?.k ?? 0) > 0;
    const names = isFirstRule && !this.#hasCheckpointedWithRule ? "" : probed.synchronousStandbyNames;
    const isSameSetting = this.#synchronous?.names === names;
    if (isSameSetting && this.#synchronous !== null && this.#checksInEffect > 1) return this.#synchronous;
    if (isChanging && this.#synchronous !== null) return this.#synchronous;
    const isInEffect = probed.standbys.every(
      ({ name, state, syncState }) =>
        state !== "streaming" || (syncState === "quorum") === isNamedIn(names, name),
    );
    this.#checksInEffect = isInEffect ? (isSameSetting ? this.#checksInEffect : 0) + 1 : 0;
    this.#synchronous = { names, sinceLsn: probed.writtenLsn };
    return this.#synchronous;
  }

  /** Forgets the setting and its position, because the server is no primary any more, or needs a later position. */
  forget(): void {
    this.#synchronous = null;
  }
}
