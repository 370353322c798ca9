/**
 * The connection budget: how many connections all poolers together may have to one server
 * (`roadmap/0023-pooler.md`).
 */

/** The connection limits that are in effect on a server. */
export interface ConnectionLimits {
  readonly maxConnections: number;
  /** The sum of `superuser_reserved_connections` and `reserved_connections`. */
  readonly privileged: number;
}

export interface Budget extends ConnectionLimits {
  /** The connections that are set aside for direct clients and for members. */
  readonly reserve: number;
  /** The connections that the poolers use themselves, to check the server and to look up passwords. */
  readonly own: number;
  /** The remaining connections, which are for the poolers' clients. */
  readonly connections: number;
}

/** The budget and its use by all poolers, as one pooler has counted them on the primary. */
export interface BudgetUse extends Budget {
  /**
   * The connections that the poolers' clients may use at present. This is less than `connections` while
   * direct clients use more than the reserve.
   */
  readonly available: number;
  /** The server connections that the clients of all poolers hold. */
  readonly used: number;
  /** The number of this pooler's clients that have waited for some seconds because the budget is used up. */
  readonly waiting: number;
}

/**
 * Each pooler has one connection that watches for a crash, one that checks the server, and one that looks up
 * the passwords of readers.
 */
const INTERNAL_CONNECTIONS_PER_POOLER = 3;

/**
 * Divides a server's connections.
 * @param reserve defaults to a tenth of `max_connections`, and to at least 10 unless that is more than a
 * quarter.
 */
export function budgetOf(
  { maxConnections, privileged }: ConnectionLimits,
  poolerCount: number,
  reserve?: number,
): Budget {
  const effectiveReserve =
    reserve ?? Math.ceil(Math.max(maxConnections / 10, Math.min(10, maxConnections / 4)));
  const own = INTERNAL_CONNECTIONS_PER_POOLER * poolerCount;
  const connections = Math.max(0, maxConnections - privileged - effectiveReserve - own);
  return { maxConnections, privileged, reserve: effectiveReserve, own, connections };
}

/**
 * Returns the count with the highest use among all poolers, with the waiting clients of all poolers added up.
 * Returns null if no pooler has counted.
 */
export function budgetUseOf(poolers: readonly { readonly budget?: BudgetUse }[]): BudgetUse | null {
  const counts = poolers.flatMap(({ budget }) => budget ?? []);
  const [fullest] = counts.toSorted((a, b) => b.used - a.used);
  if (fullest === undefined) return null;
  return { ...fullest, waiting: counts.reduce((sum, { waiting }) => sum + waiting, 0) };
}
