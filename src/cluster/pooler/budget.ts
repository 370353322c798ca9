/** How many connections all poolers together may have to one server (`roadmap/0023-pooler.md`). */

/** A server's settings in force. */
export interface Slots {
  readonly maxConnections: number;
  /** `superuser_reserved_connections` and `reserved_connections`. */
  readonly privileged: number;
}

export interface Budget extends Slots {
  /** For direct clients and members. */
  readonly reserve: number;
  /** With which the poolers check the server and ask for passwords. */
  readonly own: number;
  /** The rest, for the poolers' clients. */
  readonly connections: number;
}

/** As one pooler has counted it on the primary, for all of them. */
export interface BudgetUse extends Budget {
  /** Fewer than `connections` while direct clients have more than the reserve. */
  readonly available: number;
  readonly used: number;
  /** Clients of this pooler that have waited for the budget for some seconds. */
  readonly waiting: number;
}

/** One watches for a crash, one checks, and one asks for readers' passwords. */
const OWN_OF_POOLER = 3;

/** @param reserve Absent: a tenth of `max_connections`, and at least 10 unless that is more than a quarter. */
export function budgetOf({ maxConnections, privileged }: Slots, poolers: number, reserve?: number): Budget {
  const kept = reserve ?? Math.ceil(Math.max(maxConnections / 10, Math.min(10, maxConnections / 4)));
  const own = OWN_OF_POOLER * poolers;
  const connections = Math.max(0, maxConnections - privileged - kept - own);
  return { maxConnections, privileged, reserve: kept, own, connections };
}

/**
 * Whether each of so many clients can have a server connection of its own.
 *
 * @param held the server connections that these clients share now, which they would give up.
 */
export function sessionsFit(use: Pick<BudgetUse, "available" | "used">, clients: number, held = 0): boolean {
  return Math.max(0, use.used - held) + clients <= use.available;
}

/** The fullest of the poolers' counts, with the waiting clients of all. Null: none has counted. */
export function budgetUseOf(poolers: readonly { readonly budget?: BudgetUse }[]): BudgetUse | null {
  const counts = poolers.flatMap(({ budget }) => budget ?? []);
  const [fullest] = counts.toSorted((a, b) => b.used - a.used);
  if (fullest === undefined) return null;
  return { ...fullest, waiting: counts.reduce((sum, { waiting }) => sum + waiting, 0) };
}
