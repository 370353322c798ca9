/**
 * Decides whether a host's pooler listens on its port (`roadmap/0023-pooler.md`). A driver tries the next
 * host of its connection string after a refused connection, but not after an error. So a pooler that cannot
 * serve closes its port when another pooler can serve, or may be able to. A cause that is common to all
 * poolers closes no port.
 *
 * The supervisor makes this decision, even while its member is down. That is why this file is not in the
 * layer `decision`.
 */

/**
 * The state of the other poolers, as this host knows it:
 * - `serve`: another pooler serves clients.
 * - `wait`: another pooler is starting, is paused, or has only just begun to fail.
 * - `fail`: no other pooler can serve.
 * - `unheard`: an unreachable pooler that comes later in the connection string may be serving.
 * - `unheard-before`: only unreachable poolers that come earlier in the connection string may be serving.
 */
export const OTHER_POOLERS_STATES = ["serve", "wait", "fail", "unheard", "unheard-before"] as const;
export type OtherPoolers = (typeof OTHER_POOLERS_STATES)[number];

/** The reasons for which a pooler's port is closed, each as a clause for a message. */
export const WHY_CLOSED = {
  "another-serves": "it cannot serve clients, and another pooler can",
  "cut-off": "it cannot serve clients, and a pooler that this host cannot reach may be able to",
  "login-refused":
    "PostgreSQL refuses the pooler's own login, and guacamole on that host has not given it new credentials",
  "stale-rules":
    "the pg_hba.conf rules have changed, and guacamole on that host has not given it the new ones",
  ending: "its host or pod is shutting down",
} as const;
export type PortClosedReason = keyof typeof WHY_CLOSED;

/** An ongoing failure of the queries that check a pooler. */
export interface PoolerFailure {
  readonly sinceMs: number;
  /** How long the failure is tolerated before it is reported to load balancers. */
  readonly borneMs: number;
  /**
   * `crowded` means that PostgreSQL has no free connection. `refused` means that PostgreSQL rejects the
   * pooler's own password or certificate.
   */
  readonly kind: "read-only" | "crowded" | "refused" | "other";
  /**
   * When `kind` last changed from `crowded` to another kind, or null if it has not. The grace period restarts
   * then, because PostgreSQL has several messages for a full server, and each takes time to be recognised.
   */
  readonly crowdedUntilMs: number | null;
}

export interface ListeningView {
  /** Why the port is closed at present. Null if the pooler listens. */
  readonly closedFor: PortClosedReason | null;
  /** True if the pooler listens only for readers at present, and leaves writers unanswered. */
  readonly holdsWriters: boolean;
  /**
   * When a query last reached this pooler's server for readers. Null if no query has, or if no pooler of the
   * cluster has had a reader.
   */
  readonly servedReadersAtMs: number | null;
  /** True if a pooler of the cluster may have had a reader. */
  readonly mayHaveReaders?: boolean;
  /** True if the member has had no contact with a majority and its primary for the heartbeat timeout. */
  readonly isCutOff?: boolean;
  /** True if the pooler is paused, and holds its clients for the next primary. */
  readonly isPaused: boolean;
  /**
   * The result of the last test query through the pooler, which works without the port. In a standby cluster,
   * a query that reaches a standby has `passed` too.
   */
  readonly check: PoolerFailure | "passed" | "none-yet";
  readonly others: OtherPoolers;
  /**
   * When the other poolers were last seen failing or not yet serving (`others` was `fail` or `wait`), or last
   * began to serve. The grace period before this pooler closes its port restarts at that time, because after
   * a failure of all poolers one of them recovers before the rest.
   */
  readonly othersFailedAtMs: number;
  /**
   * Since when the primary has published newer `pg_hba.conf` rules than the pooler has. Null if the pooler's
   * rules are current.
   */
  readonly rulesStaleSinceMs: number | null;
  /** The heartbeat timeout. */
  readonly patienceMs: number;
  readonly nowMs: number;
}

export type ListeningDecision =
  | { readonly listens: false; readonly reason: PortClosedReason }
  | {
      readonly listens: true;
      /**
       * Why the pooler listens. `borne` means that the port stays open during a grace period or until the
       * first check. `last` means that no later pooler in the connection string may be serving. `readers`
       * means that only readers are served, and writers get no answer, as from a dead host.
       */
      readonly reason: "serves" | "holds-clients" | "borne" | "none-better" | "last" | "readers";
    };

/**
 * The shortest time for which outdated rules are tolerated. A member that is restarted or upgraded is back
 * within this time.
 */
const STALE_RULES_GRACE_MS_MIN = 5_000;
/** The time that a load balancer gets to notice a fence, so that it does not send the same writers back. */
const FENCE_GRACE_MS = 1_000;

/**
 * Decides whether the port is open, and why. Closing the port disconnects the connected clients, so each
 * cause is tolerated for at least the heartbeat timeout.
 */
export function decideListening(view: ListeningView): ListeningDecision {
  const {
    closedFor,
    check,
    others,
    rulesStaleSinceMs: staleSinceMs,
    patienceMs: heartbeatTimeoutMs,
    nowMs,
  } = view;
  const isClosed = closedFor !== null;
  const unchanged = isClosed ? closed(closedFor) : open(view.holdsWriters ? "readers" : "borne");
  const hasGraceExpired = (sinceMs: number, toleratedMs: number) =>
    nowMs - sinceMs >= Math.max(toleratedMs, heartbeatTimeoutMs);
  if (view.isPaused) return isClosed ? closed(closedFor) : open("holds-clients");
  if (staleSinceMs !== null && (isClosed || hasGraceExpired(staleSinceMs, STALE_RULES_GRACE_MS_MIN)))
    return closed("stale-rules");
  if (check === "passed") return open("serves");
  // No other pooler can serve, so this pooler's readers, and writers that wait for a primary, have nowhere
  // else to go.
  if (others === "fail") return open("none-better");
  if (check === "none-yet") return unchanged;
  if (others === "wait") return isClosed ? closed(closedFor) : open("none-better");
  const graceSinceMs = Math.max(check.crowdedUntilMs ?? check.sinceMs, view.othersFailedAtMs);
  const isBorne = !isClosed && !hasGraceExpired(graceSinceMs, check.borneMs);
  // A member that is cut off has already waited for the heartbeat timeout, so its pooler does not wait again.
  const hasWaited =
    nowMs - check.sinceMs >= (check.kind === "read-only" ? FENCE_GRACE_MS : heartbeatTimeoutMs);
  if (isBorne && !(view.isCutOff === true && others !== "serve" && hasWaited)) return unchanged;
  // Another pooler would hit the same connection limit, and this pooler still serves with the connections
  // that it has.
  if (!isClosed && check.kind === "crowded") return open("none-better");
  if (others === "serve") return closed("another-serves");
  if (check.kind === "refused") return closed("login-refused");
  // The last pooler of the connection string stays open. If all hosts are partitioned from each other,
  // readers end up there, and it keeps no client from another pooler.
  if (others === "unheard-before") return open("last");
  // A network partition looks like the failure of all other hosts, after which readers have only this pooler.
  // So it stays open for readers while it can serve them.
  if (isBorne && view.mayHaveReaders === true) return open("readers");
  const { servedReadersAtMs: servedAtMs } = view;
  return servedAtMs === null || hasGraceExpired(servedAtMs, check.borneMs)
    ? closed("cut-off")
    : open("readers");
}

const closed = (reason: PortClosedReason): ListeningDecision => ({ listens: false, reason });
const open = (reason: Extract<ListeningDecision, { listens: true }>["reason"]): ListeningDecision => ({
  listens: true,
  reason,
});
