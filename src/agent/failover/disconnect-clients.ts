/**
 * Disconnects the clients of a primary that is cut off. This runs at each check, independently of the
 * member's plans, because a read-only session can still begin a transaction that writes.
 *
 * If a session that waits for synchronous standbys is terminated, PostgreSQL makes its commit visible. So for
 * such a session only the connection is closed: the client goes elsewhere, and the backend process keeps
 * waiting.
 */
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { LocalPostgres } from "../ports.ts";

const DEADLINE_MS = 1_000;

export class ClientDisconnector {
  readonly #local: LocalPostgres;
  readonly #log: Log;
  #isRunning = false;
  /** The process ids of the waiting sessions whose connections are already closed. */
  #closedPids: readonly number[] = [];

  constructor(local: LocalPostgres, log: Log) {
    this.#local = local;
    this.#log = log;
  }

  /** Disconnects the clients. It never rejects, and after a failure the next check tries again. */
  async sendAway(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      const waitingPids = await this.#local.probe.terminateClients("spared", DEADLINE_MS);
      const pids = waitingPids.filter((pid) => !this.#closedPids.includes(pid));
      if (pids.length > 0) await this.#closeWaitingConnections(pids);
      this.#closedPids = waitingPids;
    } catch (error) {
      this.#log.warn("member.hang-up-failed", { what: "clients", error: messageOf(error) });
    } finally {
      this.#isRunning = false;
    }
  }

  async #closeWaitingConnections(pids: readonly number[]): Promise<void> {
    const fields = {
      what: "clients",
      why: "their commits wait on an isolated primary",
    };
    try {
      await ask(this.#local.supervisor, { kind: "disconnect-clients", pids });
    } catch (error) {
      // The supervisor hangs. The clients must not wait for it, so their sessions are terminated instead.
      this.#log.info("member.hang-up-failed", { ...fields, error: messageOf(error) });
      await this.#local.probe.terminateClients("ended", DEADLINE_MS);
    }
    this.#log.info("member.hung-up", { ...fields, count: pids.length });
  }
}
