/**
 * Decides whether a host's pooler listens (`roadmap/0023-pooler.md`). A driver tries its next host after a refused connection, and not after
 * an error. The supervisor decides, also without its member, and so this is no part of `decision`.
 */

/**
 * The other poolers, as this host knows them. `serve`: one does. `wait`: one starts, holds its clients, or has just begun to fail. `fail`: none
 * can serve. `unheard`: one that comes later in the connection string may. `unheard-before`: only earlier ones may.
 */
export const OTHER_POOLERS = ["serve", "wait", "fail", "unheard", "unheard-before"] as const;
export type OtherPoolers = (typeof OTHER_POOLERS)[number];

/** Why a port is closed, as a clause. */
export const WHY_CLOSED = {
  "another-serves": "it cannot serve clients, and another pooler can",
  "cut-off": "it cannot serve clients, and a pooler that this host cannot reach may be able to",
  "login-refused":
    "PostgreSQL refuses the pooler's own login, and guacamole on that host has not given it new credentials",
  "stale-rules":
    "the pg_hba.conf rules have changed, and guacamole on that host has not given it the new ones",
  ending: "its host or pod is shutting down",
} as const;
export type ClosedFor = keyof typeof WHY_CLOSED;

/** Queries through a pooler fail. */
export interface PoolerFailure {
  readonly sinceMs: number;
  /** A load balancer is told after so long. */
  readonly borneMs: number;
  /** `crowded`: PostgreSQL has no connection left. `refused`: it does not take the pooler's own password or certificate. */
  readonly kind: "read-only" | "crowded" | "refused" | "other";
}

export interface ListeningView {
  /** Null: it listens. */
  readonly closedFor: ClosedFor | null;
  /** It listens only for readers. */
  readonly holdsWriters: boolean;
  /** When a query last reached its readers' server. Null: none has, or no pooler of the cluster has had a reader. */
  readonly servedReadersAtMs: number | null;
  /** It holds clients for the next primary. */
  readonly isPaused: boolean;
  /** Of the last query through it, which needs no port. `passed` is also one that has reached a standby of a site that follows. */
  readonly check: PoolerFailure | "passed" | "none-yet";
  readonly others: OtherPoolers;
  /** When `others` was last `fail` or `wait`, or became `serve`. After a cause that was common to all, one pooler is the first to serve again. */
  readonly othersFailedAtMs: number;
  /** Since when the primary shows later rules than the pooler has. Null: it does not. */
  readonly staleSinceMs: number | null;
  readonly patienceMs: number;
  readonly nowMs: number;
}

export type Listening =
  | { readonly listens: false; readonly reason: ClosedFor }
  | {
      readonly listens: true;
      /** `readers`: writers get no answer, as from a dead host. */
      readonly reason: "serves" | "holds-clients" | "borne" | "none-better" | "last" | "readers";
    };

/** A member that is restarted, or upgraded, is back by then. */
const STALE_MS_MIN = 5_000;

/** Closing ends the clients that are connected, so each cause is borne for the patience. */
export function decideListening(view: ListeningView): Listening {
  const { closedFor, check, others, staleSinceMs, patienceMs, nowMs } = view;
  const isClosed = closedFor !== null;
  const asBefore = isClosed ? closed(closedFor) : open(view.holdsWriters ? "readers" : "borne");
  const isOver = (sinceMs: number, borneMs: number) => nowMs - sinceMs >= Math.max(borneMs, patienceMs);
  if (view.isPaused) return isClosed ? closed(closedFor) : open("holds-clients");
  if (staleSinceMs !== null && (isClosed || isOver(staleSinceMs, STALE_MS_MIN))) return closed("stale-rules");
  if (check === "passed") return open("serves");
  // Its readers, and writers that wait for a primary, have nowhere else to go.
  if (others === "fail") return open("none-better");
  if (check === "none-yet") return asBefore;
  if (others === "wait") return isClosed ? closed(closedFor) : open("none-better");
  if (!isClosed && !isOver(Math.max(check.sinceMs, view.othersFailedAtMs), check.borneMs)) return asBefore;
  // Another pooler would meet the same limit, and this one serves on the connections that it has.
  if (!isClosed && check.kind === "crowded") return open("none-better");
  if (others === "serve") return closed("another-serves");
  if (check.kind === "refused") return closed("login-refused");
  // If all hosts are cut from each other, readers end up at the last. It keeps nobody from another pooler.
  if (others === "unheard-before") return open("last");
  // A cut looks like the death of all other hosts, after which readers have only this one.
  const { servedReadersAtMs: servedAtMs } = view;
  return servedAtMs === null || isOver(servedAtMs, check.borneMs) ? closed("cut-off") : open("readers");
}

const closed = (reason: ClosedFor): Listening => ({ listens: false, reason });
const open = (reason: Extract<Listening, { listens: true }>["reason"]): Listening => ({
  listens: true,
  reason,
});
