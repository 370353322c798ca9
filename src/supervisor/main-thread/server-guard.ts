/**
 * Detects PostgreSQL's exit, and stops PostgreSQL, using only the process table and signals.
 *
 * The disk thread normally does both first, and knows more. This class is its fallback on the main thread,
 * because the disk thread may block on a disk at any moment. So a requested stop and the expiry of a lease
 * take effect even while a disk hangs. PostgreSQL ignores a second signal of the same kind, so the two
 * threads need not coordinate.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { childrenOf, type StartedProcess, signalProcess } from "../../system/own-processes.ts";
import { HostAlarm } from "../process/host-alarm.ts";
import type { HostTime } from "../process/host-time.ts";
import { onProcessExit } from "../process/process-exit.ts";
import { isSameProcess, killProcess, processState, processTitle } from "../process/process-table.ts";
import { type Lease, shutdownTimeouts, stopsAtMs } from "../safety/lease.ts";
import { IMMEDIATE_SHUTDOWN_DEADLINE_MS, type SupervisorRequest } from "../socket/protocol.ts";

export interface ServerGuardOptions {
  readonly clock: Clock;
  readonly hostTime: HostTime;
  readonly log: Log;
  readonly isDiskStalled: () => boolean;
  /**
   * Called when PostgreSQL has exited and the disk thread has not reported the exit. The call is repeated
   * until the disk thread reports the exit, or until the callback returns true.
   */
  readonly onUnreportedExit: () => boolean;
}

/** How long the disk thread has to report an exit or to carry out a stop, before the main thread steps in. */
const DISK_THREAD_GRACE_MS = 250;
/**
 * The interval at which an expired lease is checked again, because a server may still be started under that
 * lease.
 */
const EXPIRED_LEASE_POLL_MS = 100;

export class ServerGuard {
  readonly #options: ServerGuardOptions;
  #server: StartedProcess | null = null;
  #unwatch: (() => void) | null = null;
  #exitTimer: Timer | undefined;
  #lease: Lease | null = null;
  readonly #leaseAlarm = new HostAlarm(() => this.#checkLease());
  /** The server that is being stopped because its lease has expired. */
  #serverWithExpiredLease: StartedProcess | null = null;
  #lastProgressAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: ServerGuardOptions) {
    this.#options = options;
  }

  /** The postmaster that the disk thread reported last. It may have exited since. */
  get server(): StartedProcess | null {
    return this.#server;
  }

  /**
   * Identifies the running postmaster by its process id and start time. Null if no postmaster runs, or if it
   * is suspended by a signal such as SIGSTOP.
   */
  get runningServerId(): string | null {
    if (this.#server === null) return null;
    const { pid, startTicks } = this.#server;
    return isSameProcess(pid, startTicks) && processState(pid) !== "stopped" ? `${pid} ${startTicks}` : null;
  }

  /** The time at which a stop of PostgreSQL last made progress. */
  get lastProgressAtMs(): number {
    return this.#lastProgressAtMs;
  }

  /**
   * The lease under which PostgreSQL may still run as primary. Null if there is no lease, or if it is time to
   * stop PostgreSQL.
   */
  get validLease(): Lease | null {
    const lease = this.#lease;
    return lease !== null && this.#options.hostTime.nowMs() < stopsAtMs(lease) ? lease : null;
  }

  /** Whether PostgreSQL runs as primary under a lease of which less than half the duration remains. */
  get isLeaseRunningOut(): boolean {
    const lease = this.#lease;
    if (lease === null || this.#server === null) return false;
    return lease.untilMs - this.#options.hostTime.nowMs() < lease.durationMs / 2;
  }

  watch(server: StartedProcess | null): void {
    this.#unwatch?.();
    clearTimeout(this.#exitTimer);
    this.#server = server;
    const scheduleExitReport = (): void => {
      this.#exitTimer = setTimeout(
        () => this.#options.onUnreportedExit() || scheduleExitReport(),
        DISK_THREAD_GRACE_MS,
      );
    };
    this.#unwatch = server && onProcessExit(server, scheduleExitReport);
  }

  enforceLease(lease: Lease | null): void {
    this.#lease = lease;
    this.#checkLease();
  }

  /**
   * Records that a stop has made progress. The disk thread reports progress repeatedly during a stop, and
   * reports nothing while it is blocked on a disk.
   */
  recordStopProgress(): void {
    this.#lastProgressAtMs = this.#options.clock.nowMs();
  }

  /**
   * Stops the current server with signals, unless the disk thread answers the same `stop` request within
   * `DISK_THREAD_GRACE_MS`.
   */
  async backUp(request: SupervisorRequest<"stop">, isAnswered: () => boolean): Promise<void> {
    const { mode, deadlineMs, whileAdvancing, cleanWithinMs } = request;
    const server = this.#server;
    await this.#options.clock.sleep(DISK_THREAD_GRACE_MS);
    if (server === null || isAnswered()) return;
    if (mode === "fast")
      await this.#stopServer(
        server,
        deadlineMs,
        IMMEDIATE_SHUTDOWN_DEADLINE_MS,
        whileAdvancing,
        cleanWithinMs,
      );
    else await this.#stopServer(server, null, deadlineMs);
  }

  #checkLease(): void {
    const [lease, server] = [this.#lease, this.#server];
    if (lease === null) {
      this.#leaseAlarm.clear();
      return;
    }
    const nowMs = this.#options.hostTime.nowMs();
    const remainingMs = stopsAtMs(lease) - nowMs;
    this.#leaseAlarm.setIn(remainingMs > 0 ? remainingMs : EXPIRED_LEASE_POLL_MS);
    if (remainingMs > 0 || server === null || server === this.#serverWithExpiredLease) return;
    this.#serverWithExpiredLease = server;
    const { fastMs, immediateMs } = shutdownTimeouts(lease, nowMs);
    void this.#stopServer(server, fastMs, immediateMs);
  }

  /**
   * Stops the server by a fast shutdown, then by an immediate shutdown, and finally with SIGKILL.
   * @param fastMs the time for the fast shutdown, or null to start with the immediate shutdown.
   */
  async #stopServer(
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
      const remainingMs = () => this.#lastProgressAtMs + fastMs + DISK_THREAD_GRACE_MS - clock.nowMs();
      while (whileAdvancing && remainingMs() > 0) await clock.sleep(remainingMs());
    }
    signalProcess(server, "SIGQUIT");
    if (this.#options.isDiskStalled()) killChildren(server);
    await clock.sleep(immediateMs);
    if (!isSameProcess(server.pid, server.startTicks)) return;
    // A postmaster that is blocked on its disk forwards no signal and does not die, so its children would
    // keep serving. The children are listed a second time, because the postmaster may fork until it is
    // killed.
    const children = childrenOf(server);
    for (const each of [server, ...children]) killProcess(each);
    for (const each of childrenOf(server)) killProcess(each);
    log.warn("supervisor.stop.killed-all", { pid: server.pid, children: children.length });
  }
}

/**
 * Kills the postmaster's children while a disk is stalled. The postmaster writes to its log before it
 * forwards a signal. A child that gets SIGQUIT from any other process also writes to the log first, and no
 * shutdown ends a child that is blocked in that write. The WAL senders are killed last, so that no commit is
 * acknowledged after they are gone.
 */
function killChildren(server: StartedProcess): void {
  const senders: StartedProcess[] = [];
  for (const child of childrenOf(server)) {
    if (processTitle(child.pid)?.includes(": walsender ")) senders.push(child);
    else killProcess(child);
  }
  for (const sender of senders) killProcess(sender);
}
