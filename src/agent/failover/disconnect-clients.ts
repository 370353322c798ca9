/**
 * Disconnects the clients of a primary that is cut off. This runs at each check, independently of the
 * member's plans, because a read-only session can still begin a transaction that writes.
 *
 * If a session that waits for synchronous standbys is terminated, PostgreSQL makes its commit visible. So for
 * such a session only the connection is closed: the client goes elsewhere, and the backend process keeps
 * waiting. Where that is not enough, the member's next plan closes the server (`decision/failover/closed-server.ts`).
 */
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { LocalPostgres } from "../ports.ts";

const DEADLINE_MS = 1_000;

export class ClientDisconnector {
  readonly #local: LocalPostgres;
  readonly #log: Log;
  readonly #onStuck: () => void;
  #isRunning = false;
  /** The process ids of the waiting sessions whose connections are already closed. */
  #closedPids: readonly number[] = [];
  #stuckClients: MemberView["stuckClients"];

  /** @param onStuck is called when clients are found that only the termination of a waiting commit can free. */
  constructor(local: LocalPostgres, log: Log, onStuck: () => void) {
    this.#local = local;
    this.#log = log;
    this.#onStuck = onStuck;
  }

  get stuckClients(): MemberView["stuckClients"] {
    return this.#stuckClients;
  }

  /** Forgets the sessions, because they were terminated, or the primary is not cut off any more. */
  forget(): void {
    this.#closedPids = [];
    this.#stuckClients = undefined;
  }

  /** Disconnects the clients. It never rejects, and after a failure the next check tries again. */
  async sendAway(): Promise<void> {
    if (this.#isRunning || this.#stuckClients !== undefined) return;
    this.#isRunning = true;
    try {
      const { pids, isCrowded, canRedirect } = await this.#local.probe.terminateClients(DEADLINE_MS);
      if (isCrowded || !(await this.#closeConnections(pids))) {
        this.#stuckClients = { canRedirect };
        this.#onStuck();
      }
    } catch (error) {
      this.#log.warn("member.hang-up-failed", { what: "clients", error: messageOf(error) });
    } finally {
      this.#isRunning = false;
    }
  }

  /** Returns false if the host does not allow closing one of these connections. */
  async #closeConnections(waitingPids: readonly number[]): Promise<boolean> {
    const pids = waitingPids.filter((pid) => !this.#closedPids.includes(pid));
    if (pids.length > 0) {
      const { isAnyConnected } = await ask(this.#local.supervisor, { kind: "disconnect-clients", pids });
      if (isAnyConnected === true) return false;
      const why = "their commits wait on an isolated primary";
      this.#log.info("member.hung-up", { what: "clients", why, count: pids.length });
    }
    this.#closedPids = waitingPids;
    return true;
  }
}
