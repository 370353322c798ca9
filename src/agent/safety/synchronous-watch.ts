import type { SynchronousStatus } from "../../cluster/observation.ts";
import type { ProbedStatus } from "../../cluster/probed-server.ts";
import { isNamedIn } from "../../cluster/safety/synchronous-standby-names.ts";

/**
 * Tracks from which WAL position on the present value of `synchronous_standby_names` is in effect on this
 * primary.
 */
export class SyncStandbyNamesWatch {
  #synchronous: SynchronousStatus | null = null;
  /** The number of consecutive checks at which every WAL sender was using the setting. */
  #checksInEffect = 0;

  /**
   * Returns the setting in effect, and a WAL position at or after the moment at which it took effect. While
   * the configuration is being changed, the old setting is still reported. The new one counts only once the
   * plan, including its checkpoint, has finished.
   *
   * The session that shows the setting may have reloaded it before the WAL senders did, and it is the WAL
   * senders that release commits. So the position is taken anew until each WAL sender shows the `sync_state`
   * that the setting gives its standby. It is then taken once more, because `sync_state` does not show a
   * change of k.
   */
  observe(probed: Extract<ProbedStatus, { kind: "primary" }>, isChanging: boolean): SynchronousStatus {
    const names = probed.synchronousStandbyNames;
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

  /** Forgets the setting, because the server is not a primary any more. */
  forget(): void {
    this.#synchronous = null;
  }
}
