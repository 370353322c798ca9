/**
 * Disconnects the clients that a change of the pool mode would break, and no others. PgBouncer changes the
 * mode while its clients stay connected:
 * - After a change to transaction pooling, a session would continue without its settings and locks, and
 *   without an error.
 * - After a change to session pooling, a client's prepared statements would be unknown for as long as the
 *   client stays connected.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { modeOf, type PoolerSpec, roleModeOverridesOf } from "../../cluster/pooler/pooler-spec.ts";
import type { PoolerConsole } from "./pooler-console.ts";

type DisconnectClients = (ids: readonly string[], why: string) => Promise<void>;

const DISCONNECT_REASON = "their role's pool mode has changed";

export class ModeChange {
  readonly #console: PoolerConsole;
  readonly #disconnect: DisconnectClients;
  /**
   * The modes for which `beforeReload` has already run, so that a reload that keeps failing disconnects
   * sessions only once.
   */
  #handledModes: unknown = null;

  constructor(poolerConsole: PoolerConsole, disconnect: DisconnectClients) {
    this.#console = poolerConsole;
    this.#disconnect = disconnect;
  }

  /**
   * Disconnects the sessions of the roles that change to transaction pooling. Call it just before PgBouncer
   * loads `wanted`.
   * @param loaded the spec's `pooler` section that PgBouncer has loaded so far, or undefined if that is not
   * known.
   */
  async beforeReload(loaded: PoolerSpec | undefined, wanted: PoolerSpec): Promise<void> {
    if (hasSameModes(loaded, wanted) || isSameJson(this.#handledModes, modesOf(wanted))) return;
    const changingRoles = new Set(
      (await this.#console.sessionRoles()).filter((role) => modeOf(wanted, role) === "transaction"),
    );
    if (changingRoles.size > 0) {
      // Server connections are replaced, because with session pooling PgBouncer does not notice that a reset
      // drops the statements which it has prepared on a connection before.
      await this.#console.reconnect();
      const links = await this.#console.assignedServers(() => true);
      await this.#disconnect(
        links.filter(({ role }) => changingRoles.has(role)).map(({ clientId }) => clientId),
        DISCONNECT_REASON,
      );
    }
    this.#handledModes = modesOf(wanted);
  }

  /**
   * Disconnects the clients that have prepared statements and have changed to session pooling. Call it once
   * PgBouncer has loaded `wanted`. PgBouncer counts no prepared statements with session pooling, so any that
   * it shows date from before the change.
   */
  async afterReload(loaded: PoolerSpec | undefined, wanted: PoolerSpec): Promise<void> {
    this.#handledModes = null;
    if (hasSameModes(loaded, wanted)) return;
    await this.#disconnect(
      await this.#console.clientsWhere(
        (role, _, hasPrepared) => hasPrepared && modeOf(wanted, role) === "session",
      ),
      DISCONNECT_REASON,
    );
  }
}

function modesOf(spec: PoolerSpec): unknown {
  return [spec.mode, roleModeOverridesOf(spec)];
}

function hasSameModes(loaded: PoolerSpec | undefined, wanted: PoolerSpec): boolean {
  return loaded === wanted || (loaded !== undefined && isSameJson(modesOf(loaded), modesOf(wanted)));
}
