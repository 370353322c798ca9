/**
 * Limits the connections to ports that any client can reach. The runtime accepts as many connections as there
 * are file descriptors, and without a free descriptor this process could open no file and reach no
 * PostgreSQL.
 *
 * Over the limit, the clients with the most connections lose some of them. So a load balancer still gets
 * answers while another client opens thousands of connections.
 */
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { endConnection, hostUptimeMs, type TcpConnection, tcpConnection } from "../process/libc.ts";

export interface AcceptedConnection extends Pick<TcpConnection, "client"> {
  /** The connection's file descriptor. */
  readonly file: number;
}

export interface ConnectionLimitOptions {
  /** Returns the ports whose connections are limited. */
  readonly ports: () => readonly number[];
  readonly log: Log;
  /** If absent, the limit is `defaultConnectionsMax()`. */
  readonly connectionsMax?: number;
  /**
   * If set, no timer is used, because the owner triggers the checks often enough whenever connections can
   * arrive.
   */
  readonly isCheckedByOwner?: true;
}

/** The default limit, which is far above what load balancers, monitoring and people need together. */
const CONNECTIONS_MAX = 4_096;
const CHECK_INTERVAL_MS = 100;
/**
 * Sets the check interval while there are few connections. A client would have to open more than this number
 * of connections per millisecond to use up all descriptors between two checks.
 */
const ASSUMED_CONNECTS_PER_MS_MAX = 32;
/**
 * The longest check interval. It is longer than a member's idle interval, so the checks at the member's
 * probes keep the timer from firing.
 */
const IDLE_INTERVAL_MS_MAX = 2_500;
/** Closed connections are logged at most once in this interval. */
const LOG_INTERVAL_MS = 60_000;

export class ConnectionLimit {
  readonly #options: ConnectionLimitOptions;
  readonly #descriptorsMax = descriptorsMax();
  readonly #connectionsMax: number;
  #timer: Timer | undefined;
  #isStopped = false;
  #closedCount = 0;
  #loggedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: ConnectionLimitOptions) {
    this.#options = options;
    this.#connectionsMax = options.connectionsMax ?? defaultConnectionsMax();
    this.#scheduleCheck(CHECK_INTERVAL_MS);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #scheduleCheck(delayMs: number): void {
    clearTimeout(this.#timer);
    if (this.#options.isCheckedByOwner !== true)
      this.#timer = setTimeout(() => this.check(), delayMs).unref();
  }

  /**
   * Closes the connections over the limit. Call this method when the thread is awake anyway, because each
   * call postpones the timer.
   */
  check(): void {
    if (this.#isStopped) return;
    const freeDescriptor = nextDescriptor() ?? this.#descriptorsMax;
    const idleIntervalMs = Math.min(IDLE_INTERVAL_MS_MAX, this.#descriptorsMax / ASSUMED_CONNECTS_PER_MS_MAX);
    this.#scheduleCheck(
      freeDescriptor < this.#connectionsMax / 2
        ? Math.max(CHECK_INTERVAL_MS, idleIntervalMs)
        : CHECK_INTERVAL_MS,
    );
    // A new descriptor gets the lowest free number. So there cannot be more connections than that number,
    // except for connections that remain from an earlier flood.
    if (freeDescriptor > this.#connectionsMax) this.#closeConnectionsOverLimit();
    if (this.#closedCount === 0 || hostUptimeMs() - this.#loggedAtMs < LOG_INTERVAL_MS) return;
    this.#options.log.warn("connections.ended", {
      ended: this.#closedCount,
      connectionsMax: this.#connectionsMax,
      ports: this.#options.ports(),
    });
    this.#closedCount = 0;
    this.#loggedAtMs = hostUptimeMs();
  }

  /**
   * Lists the open descriptors. Listing them needs a descriptor itself, so if that fails, every number is in
   * use.
   */
  #descriptors(): Iterable<number> {
    try {
      return readdirSync("/proc/self/fd").map(Number);
    } catch {
      return Array(this.#descriptorsMax).keys();
    }
  }

  #closeConnectionsOverLimit(): void {
    const ports = new Set(this.#options.ports());
    const accepted: AcceptedConnection[] = [];
    for (const file of this.#descriptors()) {
      const connection = tcpConnection(file);
      if (connection !== null && ports.has(connection.localPort))
        accepted.push({ file, client: connection.client });
    }
    const surplus = chooseConnectionsToClose(accepted, this.#connectionsMax);
    for (const { file } of surplus) endConnection(file);
    this.#closedCount += surplus.length;
  }
}

/**
 * Chooses the connections to close so that `keptCountMax` remain. Clients with few connections keep all of
 * them.
 */
export function chooseConnectionsToClose(
  accepted: readonly AcceptedConnection[],
  keptCountMax: number,
): readonly AcceptedConnection[] {
  if (accepted.length <= keptCountMax) return [];
  const connectionsByClient = [...Map.groupBy(accepted, ({ client }) => client).values()].toSorted(
    (a, b) => a.length - b.length,
  );
  let remainingCount = keptCountMax;
  return connectionsByClient.flatMap((clientConnections, index) => {
    const keptCount = Math.min(
      clientConnections.length,
      Math.floor(remainingCount / (connectionsByClient.length - index)),
    );
    remainingCount -= keptCount;
    return clientConnections.slice(keptCount);
  });
}

/** Returns the number that the next file descriptor would get, or null if none is free. */
function nextDescriptor(): number | null {
  try {
    const file = openSync("/", "r");
    closeSync(file);
    return file;
  } catch (error) {
    // Any other error may concern the entire host, and is not caused by the clients.
    return error instanceof Error && "code" in error && error.code === "EMFILE" ? null : 0;
  }
}

/** Returns `CONNECTIONS_MAX`, or half of this process's file descriptors if that is less. */
export function defaultConnectionsMax(): number {
  return Math.min(CONNECTIONS_MAX, Math.floor(descriptorsMax() / 2));
}

/** How many files this process may have open. */
export function descriptorsMax(): number {
  const softLimit = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  return softLimit === undefined ? CONNECTIONS_MAX : Number(softLimit);
}
