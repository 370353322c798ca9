/**
 * Disconnects the clients of a primary that is cut off. This runs at each check, independently of the
 * member's plans, because a read-only session can still begin a transaction that writes.
 *
 * If a session that waits for synchronous standbys is terminated, PostgreSQL makes its commit visible. So the
 * connections are closed first, after which no session begins anything new, and a session with a commit keeps
 * waiting. Where that is not enough, the member's next plan stops the server (`decision/failover/closed-server.ts`).
 */
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { LocalPostgres } from "../ports.ts";

const DEADLINE_MS = 1_000;

export class ClientDisconnector {
  readonly #local: LocalPostgres;
  readonly #log: Log;
  readonly #onStuck: () => void;
  #isRunning = false;
  /** The process ids of the remaining sessions whose connections are already closed. */
  #closedPids: ReadonlySet<number> = new Set();
  #hasStuckClients = false;

  /** @param onStuck is called when clients are found that only the termination of a waiting commit can free. */
  constructor(local: LocalPostgres, log: Log, onStuck: () => void) {
    this.#local = local;
    this.#log = log;
    this.#onStuck = onStuck;
  }

  get hasStuckClients(): boolean {
    return this.#hasStuckClients;
  }

  /** Forgets the sessions, because the server is no isolated primary any more. */
  forget(): void {
    this.#closedPids = new Set();
    this.#hasStuckClients = false;
  }

  /** Disconnects the clients. It never rejects, and after a failure the next check tries again. */
  async sendAway(): Promise<void> {
    if (this.#isRunning || this.#hasStuckClients) return;
    this.#isRunning = true;
    try {
      const { probe } = this.#local;
      const { pids, committingPids, isCrowded } = await probe.leavingClients(DEADLINE_MS);
      await this.#closeConnections(new Set(pids));
      this.#hasStuckClients = isCrowded || committingPids.some((pid) => !this.#closedPids.has(pid));
      if (this.#hasStuckClients) this.#onStuck();
      else if (pids.length > committingPids.length) await probe.terminateReaders(pids, DEADLINE_MS);
    } catch (error) {
      this.#log.warn("member.hang-up-failed", { what: "clients", error: messageOf(error) });
    } finally {
      this.#isRunning = false;
    }
  }

  async #closeConnections(leaving: ReadonlySet<number>): Promise<void> {
    const pids = [...leaving.difference(this.#closedPids)];
    if (pids.length === 0) return;
    const { connectedPids = [] } = await ask(this.#local.supervisor, { kind: "disconnect-clients", pids });
    this.#closedPids = leaving.difference(new Set(connectedPids));
    this.#log.info("member.hung-up", { what: "clients", why: "the primary is isolated", count: pids.length });
  }
}
