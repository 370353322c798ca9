/**
 * Limits the connections to ports that anybody can reach. The runtime accepts as many as there are file descriptors, and without a free one
 * this process could open no file and reach no PostgreSQL.
 *
 * Over the limit, clients with the most connections lose some of theirs. So a load balancer is answered while somebody else opens thousands.
 */
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { endConnection, hostUptimeMs, type TcpConnection, tcpConnection } from "../process/libc.ts";

export interface AcceptedConnection extends Pick<TcpConnection, "client"> {
  readonly file: number;
}

export interface ConnectionLimitOptions {
  /** The ports that count. */
  readonly ports: () => readonly number[];
  readonly log: Log;
  /** Absent: `CONNECTIONS_MAX`, and half of this process's file descriptors at most. */
  readonly connectionsMax?: number;
  /** Its owner calls `look` often enough whenever connections can come, so it sets no timer. */
  readonly isDriven?: true;
}

/** Far above what load balancers, monitoring and people need together. */
const CONNECTIONS_MAX = 4_096;
const LOOK_MS = 100;
/** While there is no crowd, one would have to open more connections than this in a millisecond to take all descriptors between two looks. */
const CONNECTIONS_PER_MS = 32;
/** Longer than a member's calm pace, so its looks leave the timer nothing to do. */
const CALM_MS_MAX = 2_500;
/** The log names a crowd this often. */
const TELL_MS = 60_000;

export class ConnectionLimit {
  readonly #options: ConnectionLimitOptions;
  readonly #descriptorsMax = descriptorsMax();
  readonly #connectionsMax: number;
  #timer: Timer | undefined;
  #isStopped = false;
  #ended = 0;
  #toldAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: ConnectionLimitOptions) {
    this.#options = options;
    this.#connectionsMax =
      options.connectionsMax ?? Math.min(CONNECTIONS_MAX, Math.floor(this.#descriptorsMax / 2));
    this.#lookIn(LOOK_MS);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #lookIn(delayMs: number): void {
    clearTimeout(this.#timer);
    if (this.#options.isDriven !== true) this.#timer = setTimeout(() => this.look(), delayMs).unref();
  }

  /** Call it when the thread is awake anyway: that puts the timer off. */
  look(): void {
    if (this.#isStopped) return;
    const next = nextDescriptor() ?? this.#descriptorsMax;
    const calmMs = Math.min(CALM_MS_MAX, this.#descriptorsMax / CONNECTIONS_PER_MS);
    this.#lookIn(next < this.#connectionsMax / 2 ? Math.max(LOOK_MS, calmMs) : LOOK_MS);
    // A new descriptor gets the lowest free number. So there cannot be more connections than that, but for those that a crowd left behind.
    if (next > this.#connectionsMax) this.#endSurplus();
    if (this.#ended === 0 || hostUptimeMs() - this.#toldAtMs < TELL_MS) return;
    this.#options.log.warn("connections.ended", {
      ended: this.#ended,
      connectionsMax: this.#connectionsMax,
      ports: this.#options.ports(),
    });
    this.#ended = 0;
    this.#toldAtMs = hostUptimeMs();
  }

  /** Their list needs a descriptor itself. Without one, every number is in use. */
  #descriptors(): Iterable<number> {
    try {
      return readdirSync("/proc/self/fd").map(Number);
    } catch {
      return Array(this.#descriptorsMax).keys();
    }
  }

  #endSurplus(): void {
    const ports = new Set(this.#options.ports());
    const accepted: AcceptedConnection[] = [];
    for (const file of this.#descriptors()) {
      const found = tcpConnection(file);
      if (found !== null && ports.has(found.localPort)) accepted.push({ file, client: found.client });
    }
    const surplus = chooseSurplus(accepted, this.#connectionsMax);
    for (const { file } of surplus) endConnection(file);
    this.#ended += surplus.length;
  }
}

/** The connections to end so that `most` are left: clients that have few keep them all. */
export function chooseSurplus(
  accepted: readonly AcceptedConnection[],
  most: number,
): readonly AcceptedConnection[] {
  if (accepted.length <= most) return [];
  const clients = [...Map.groupBy(accepted, ({ client }) => client).values()].toSorted(
    (a, b) => a.length - b.length,
  );
  let left = most;
  return clients.flatMap((own, index) => {
    const kept = Math.min(own.length, Math.floor(left / (clients.length - index)));
    left -= kept;
    return own.slice(kept);
  });
}

/** The number that a file would get which is opened now. Null: there is none left. */
function nextDescriptor(): number | null {
  try {
    const file = openSync("/", "r");
    closeSync(file);
    return file;
  } catch (error) {
    // What else may be wrong, on the whole host perhaps, is not the clients' doing.
    return error instanceof Error && "code" in error && error.code === "EMFILE" ? null : 0;
  }
}

/** How many files this process may have open. */
export function descriptorsMax(): number {
  const found = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  return found === undefined ? CONNECTIONS_MAX : Number(found);
}
