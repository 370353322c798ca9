import { isNamedIn } from "../../cluster/failover/synchronous-standby-names.ts";
import type { SynchronousStatus } from "../../cluster/observation.ts";
import type { ProbedStatus } from "../../cluster/probed-server.ts";

/** Since when `synchronous_standby_names` is in effect on this primary. */
export class SynchronousWatch {
  #synchronous: SynchronousStatus | null = null;
  /** At so many looks in a row every walsender went by it. */
  #looksInEffect = 0;

  /**
   * The effective setting, and a WAL position at or after the moment at which it took effect. While the configuration is
   * being changed the old one is still reported: it counts only once the plan, with its checkpoint, is through.
   *
   * The session that shows the setting may have read it before the walsenders, which release commits. So the position is taken anew until
   * each of them shows the standing that the setting gives its standby, and once more, since their standing does not show a new k.
   */
  note(seen: Extract<ProbedStatus, { kind: "primary" }>, isChanging: boolean): SynchronousStatus {
    const names = seen.synchronousStandbyNames;
    const isSame = this.#synchronous?.names === names;
    if (isSame && this.#synchronous !== null && this.#looksInEffect > 1) return this.#synchronous;
    if (isChanging && this.#synchronous !== null) return this.#synchronous;
    const isInEffect = seen.standbys.every(
      ({ name, state, syncState }) =>
        state !== "streaming" || (syncState === "quorum") === isNamedIn(names, name),
    );
    this.#looksInEffect = isInEffect ? (isSame ? this.#looksInEffect : 0) + 1 : 0;
    this.#synchronous = { names, sinceLsn: seen.writtenLsn };
    return this.#synchronous;
  }

  /** The server is no primary any more. */
  forget(): void {
    this.#synchronous = null;
  }
}
