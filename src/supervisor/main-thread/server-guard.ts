/**
 * Sees PostgreSQL end, and ends it, by the process table and signals alone. The disk thread does both first, and knows more. This stands
 * behind it, because that thread may wait for a disk at any moment. PostgreSQL ignores the second signal of a kind, so neither asks the other.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { childrenOf, type StartedProcess, signalProcess } from "../../system/own-processes.ts";
import { type Lease, stopsAtMs, stopTimes } from "../failover/lease.ts";
import { HostAlarm } from "../process/host-alarm.ts";
import type { HostTime } from "../process/host-time.ts";
import { onProcessEnd } from "../process/process-end.ts";
import { isSameProcess, killProcess, processState, processTitle } from "../process/process-table.ts";
import { IMMEDIATE_DEADLINE_MS, type SupervisorRequest } from "../socket/protocol.ts";

export interface ServerGuardOptions {
  readonly clock: Clock;
  readonly hostTime: HostTime;
  readonly log: Log;
  readonly isDiskStalled: () => boolean;
  /** PostgreSQL has ended, and the disk thread has not said so. Called again and again, until it has or this returns true. */
  readonly onUntoldEnd: () => boolean;
}

/** How long the disk thread has to tell of an end, or to carry out a stop. */
const GRACE_MS = 250;
/** Under a lease that is over, a server may still come. */
const LEASE_LOOK_MS = 100;

export class ServerGuard {
  readonly #options: ServerGuardOptions;
  #server: StartedProcess | null = null;
  #unwatch: (() => void) | null = null;
  #endTimer: Timer | undefined;
  #lease: Lease | null = null;
  readonly #leaseAlarm = new HostAlarm(() => this.#lookAtLease());
  /** The server that is being ended because its lease is over. */
  #expired: StartedProcess | null = null;
  #advancedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: ServerGuardOptions) {
    this.#options = options;
  }

  /** The postmaster that the disk thread has named last. It may have ended since. */
  get server(): StartedProcess | null {
    return this.#server;
  }

  /** Names the PostgreSQL that runs; null: none does, or it was stopped by a signal. */
  get awakeName(): string | null {
    if (this.#server === null) return null;
    const { pid, startTicks } = this.#server;
    return isSameProcess(pid, startTicks) && processState(pid) !== "stopped" ? `${pid} ${startTicks}` : null;
  }

  /** When a stop last advanced. */
  get advancedAtMs(): number {
    return this.#advancedAtMs;
  }

  /** The lease that PostgreSQL may still be primary under. */
  get standingLease(): Lease | null {
    const lease = this.#lease;
    return lease !== null && this.#options.hostTime.nowMs() < stopsAtMs(lease) ? lease : null;
  }

  /** PostgreSQL is primary under a lease that has missed half of its renewals. */
  get isLeaseRunningOut(): boolean {
    const lease = this.#lease;
    if (lease === null || this.#server === null) return false;
    return lease.untilMs - this.#options.hostTime.nowMs() < lease.durationMs / 2;
  }

  watch(server: StartedProcess | null): void {
    this.#unwatch?.();
    clearTimeout(this.#endTimer);
    this.#server = server;
    const remind = (): void => {
      this.#endTimer = setTimeout(() => this.#options.onUntoldEnd() || remind(), GRACE_MS);
    };
    this.#unwatch = server && onProcessEnd(server, remind);
  }

  enforce(lease: Lease | null): void {
    this.#lease = lease;
    this.#lookAtLease();
  }

  /** The disk thread says so again and again while a stop advances. One that waits for a disk says nothing. */
  noteAdvance(): void {
    this.#advancedAtMs = this.#options.clock.nowMs();
  }

  /** Ends the present server, unless the disk thread answers the same request in a moment. */
  async backUp(request: SupervisorRequest<"stop">, isAnswered: () => boolean): Promise<void> {
    const { mode, deadlineMs, whileAdvancing, cleanWithinMs } = request;
    const server = this.#server;
    await this.#options.clock.sleep(GRACE_MS);
    if (server === null || isAnswered()) return;
    if (mode === "fast")
      await this.#end(server, deadlineMs, IMMEDIATE_DEADLINE_MS, whileAdvancing, cleanWithinMs);
    else await this.#end(server, null, deadlineMs);
  }

  #lookAtLease(): void {
    const [lease, server] = [this.#lease, this.#server];
    if (lease === null) {
      this.#leaseAlarm.clear();
      return;
    }
    const nowMs = this.#options.hostTime.nowMs();
    const leftMs = stopsAtMs(lease) - nowMs;
    this.#leaseAlarm.setIn(leftMs > 0 ? leftMs : LEASE_LOOK_MS);
    if (leftMs > 0 || server === null || server === this.#expired) return;
    this.#expired = server;
    const { fastMs, immediateMs } = stopTimes(lease, nowMs);
    void this.#end(server, fastMs, immediateMs);
  }

  /** @param fastMs null: it begins with an immediate stop. */
  async #end(
    server: StartedProcess,
    fastMs: number | null,
    immediateMs: number,
    whileAdvancing = false,
    cleanWithinMs = 0,
  ): Promise<void> {
    const { clock, log } = this.#options;
    if (fastMs !== null) {
      signalProcess(server, "SIGINT");
      await clock.sleep(Math.max(fastMs, cleanWithinMs));
      const leftMs = () => this.#advancedAtMs + fastMs + GRACE_MS - clock.nowMs();
      while (whileAdvancing && leftMs() > 0) await clock.sleep(leftMs());
    }
    signalProcess(server, "SIGQUIT");
    if (this.#options.isDiskStalled()) killChildren(server);
    await clock.sleep(immediateMs);
    if (!isSameProcess(server.pid, server.startTicks)) return;
    // A postmaster that waits for its disk passes no signal on, and does not die, so its children go on serving. It may fork until it is hit.
    const children = childrenOf(server);
    for (const each of [server, ...children]) killProcess(each);
    for (const each of childrenOf(server)) killProcess(each);
    log.warn("supervisor.stop.killed-all", { pid: server.pid, children: children.length });
  }
}

/**
 * The postmaster writes to its log before it passes a signal on. So does a child that gets SIGQUIT from anybody else, and nothing ends one
 * that waits there. The senders are last, so that no commit is acknowledged after them.
 */
function killChildren(server: StartedProcess): void {
  const senders: StartedProcess[] = [];
  for (const child of childrenOf(server)) {
    if (processTitle(child.pid)?.includes(": walsender ")) senders.push(child);
    else killProcess(child);
  }
  for (const sender of senders) killProcess(sender);
}
