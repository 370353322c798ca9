/**
 * PgBouncer changes the mode under its clients. A session would go on without its settings and locks, and without an error; and the prepared
 * statements of transaction pooling would be unknown for as long as their client stays. So those clients are ended, and no others.
 */
import { isSameJson } from "../../base/json-hash.ts";
import { modeOf, ownModesOf, type PoolerSpec } from "../../cluster/pooler/pooler-spec.ts";
import type { PoolerConsole } from "./pooler-console.ts";

type EndClients = (ids: readonly string[], why: string) => Promise<void>;

const WHY = "their role's pool mode has changed";

export class ModeChange {
  readonly #console: PoolerConsole;
  readonly #end: EndClients;
  /** A reload that keeps failing ends sessions only once. */
  #preparedFor: unknown = null;

  constructor(poolerConsole: PoolerConsole, end: EndClients) {
    this.#console = poolerConsole;
    this.#end = end;
  }

  /** Just before PgBouncer reads `wanted`. @param read the section that it has read. Absent: not known. */
  async beforeReload(read: PoolerSpec | undefined, wanted: PoolerSpec): Promise<void> {
    if (hasSameModes(read, wanted) || isSameJson(this.#preparedFor, modesOf(wanted))) return;
    const leaving = new Set(
      (await this.#console.sessionRoles()).filter((role) => modeOf(wanted, role) === "transaction"),
    );
    if (leaving.size > 0) {
      // In session pooling PgBouncer does not notice that a reset drops the statements which it has prepared on a server connection before.
      await this.#console.reconnect();
      const links = await this.#console.links(() => true);
      await this.#end(
        links.filter(({ role }) => leaving.has(role)).map(({ clientId }) => clientId),
        WHY,
      );
    }
    this.#preparedFor = modesOf(wanted);
  }

  /** Once it has read `wanted`. It counts no prepared statements in session pooling, so those that it shows are from before. */
  async afterReload(read: PoolerSpec | undefined, wanted: PoolerSpec): Promise<void> {
    this.#preparedFor = null;
    if (hasSameModes(read, wanted)) return;
    await this.#end(
      await this.#console.clientsWhere(
        (role, _, hasPrepared) => hasPrepared && modeOf(wanted, role) === "session",
      ),
      WHY,
    );
  }
}

function modesOf(spec: PoolerSpec): unknown {
  return [spec.mode, ownModesOf(spec)];
}

function hasSameModes(read: PoolerSpec | undefined, wanted: PoolerSpec): boolean {
  return read === wanted || (read !== undefined && isSameJson(modesOf(read), modesOf(wanted)));
}
