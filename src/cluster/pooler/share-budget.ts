/**
 * Decides how far one host's pools to the primary may grow (`roadmap/0023-pooler.md`).
 *
 * All poolers share one budget of connections to the primary, but they do not coordinate. Each host decides
 * by itself, from its own pools and from the primary's count of all other connections. It derives one size
 * for its pools, which is limited by the size at which the transaction pools of all hosts fit, and by this
 * host's part of the free connections. Under steady demand the poolers stay within the budget, except that
 * each pool gets at least one connection.
 *
 * Pools to a standby have fixed limits, and take no part in this.
 */

/** A pool of this host. */
export interface OwnPool {
  readonly isSession: boolean;
  readonly hasClients: boolean;
  /** The number of server connections, whether busy, idle or logging in. */
  readonly held: number;
  /**
   * The number of clients that have a server connection. `waiting` is the number of clients that wait for a
   * connection.
   */
  readonly busy: number;
  readonly waiting: number;
}

/** Connections that the server counts, and that belong to none of this host's pools. */
export interface OtherPool {
  readonly isSession: boolean;
  readonly held: number;
  /** How many more connections the pool is assumed to want. */
  readonly growth: number;
}

export interface ServerDemand {
  /** The connections that are available to the clients of all poolers. */
  readonly available: number;
  /** The number of poolers that share the budget. */
  readonly poolers: number;
  readonly own: readonly OwnPool[];
  readonly others: readonly OtherPool[];
}

/** This host's share of the budget, as the limits for its PgBouncer. */
export interface BudgetShare {
  /** The size to which each pool grows by itself. A transaction pool grows no further. */
  readonly size: number;
  /** True if each session pool that has reached `size` and has waiting clients gets one more connection. */
  readonly admitsSessions: boolean;
  /**
   * True if a transaction pool has more than its fair share, and is too busy to have an idle connection that
   * could be closed.
   */
  readonly shouldShrinkBusyPool: boolean;
  /**
   * True if little of the budget is free, so that a client of any host may soon need the slot of an idle
   * connection.
   */
  readonly isBudgetNearlyUsed: boolean;
  /**
   * True if the connection budget is nearly used up, and a pool whose clients have all disconnected still has
   * a server connection.
   */
  readonly hasLeftovers: boolean;
  /**
   * The most connections that this host may have. At this number, PgBouncer closes an idle connection of the
   * database before it opens another.
   */
  readonly most: number;
  /** The number of clients that wait because the budget is used up. */
  readonly waiting: number;
  /**
   * `roomy` means that the budget suffices whatever the pools do. `growing` means that it suffices for their
   * current demand. `short` means that clients wait because it is used up.
   */
  readonly reason: "roomy" | "growing" | "short";
}

/**
 * The number of pools to allow for that have no client yet, but may get many clients before the next check.
 */
const NEW_POOLS_EXPECTED = 2;
/**
 * The fraction of the connection budget that session pools leave to transaction pools, as far as those pools
 * want it. It is needed because a session's connection cannot be taken back.
 */
const TRANSACTIONS_FRACTION = 1 / 4;
/** The connection budget counts as nearly used up when no more than this fraction of it is free. */
const NEARLY_USED_FREE_FRACTION = 1 / 10;

export function shareBudget(server: ServerDemand, poolSize: number): BudgetShare {
  const { own, available } = server;
  const { free, fairSize, sizeForCurrentClients, safeSize, canAdmitSession } = capacityOf(server, poolSize);
  const transactionPools = own.filter(isTransactionPool);
  const neededSize = Math.max(0, ...transactionPools.map((pool) => demandOf(pool, poolSize)));
  const size = Math.min(
    neededSize > fairSize ? fairSize : poolSize,
    sizeForCurrentClients,
    Math.max(safeSize, neededSize),
  );
  const poolsAtLimit = own.filter(({ held, waiting }) => waiting > 0 && held >= size);
  const admitsSessions = canAdmitSession && poolsAtLimit.some(isSessionPool);
  const takesBack = transactionPools.some(
    ({ held, busy, waiting }) => Math.min(held, busy + waiting) > fairSize,
  );
  const poolsShortOfBudget = poolsAtLimit.filter(({ isSession, held }) =>
    isSession ? !admitsSessions : held < poolSize,
  );
  const waiting = sum(poolsShortOfBudget, (pool) => pool.waiting);
  const isCrowded = waiting > 0 || free <= available * NEARLY_USED_FREE_FRACTION;
  const hasLeftovers = isCrowded && own.some(({ hasClients, held }) => !hasClients && held > 0);
  // A pool with a waiting client and no connection gets one connection, even beyond the budget.
  const held = sum(own, (pool) => Math.max(pool.held, Math.min(1, pool.waiting)));
  const reason = waiting > 0 ? "short" : size > safeSize || admitsSessions || takesBack ? "growing" : "roomy";
  return {
    size,
    admitsSessions,
    shouldShrinkBusyPool: takesBack,
    isBudgetNearlyUsed: isCrowded,
    hasLeftovers,
    most: Math.max(1, held + free),
    waiting,
    reason,
  };
}

interface Capacity {
  readonly free: number;
  /** The largest pool size at which the transaction pools of all hosts fit beside the sessions. */
  readonly fairSize: number;
  /**
   * The largest pool size that this host's part of the free connections allows for the clients that it has at
   * present.
   */
  readonly sizeForCurrentClients: number;
  /**
   * The largest pool size that this host's part of the free connections allows even if any number of clients
   * arrive.
   */
  readonly safeSize: number;
  /** True if the budget has a free connection for one more session. */
  readonly canAdmitSession: boolean;
}

function capacityOf({ available, poolers, own, others }: ServerDemand, poolSize: number): Capacity {
  const allPools = [
    ...own.map((pool) => ({ ...pool, demand: demandOf(pool, poolSize) })),
    ...others.map((pool) => ({ ...pool, demand: pool.held + pool.growth })),
  ];
  const transactionDemandAt = (size: number) =>
    sum(allPools.filter(isTransactionPool), ({ demand }) => Math.min(demand, size));
  const sessionsMax =
    available - Math.min(transactionDemandAt(poolSize), Math.floor(available * TRANSACTIONS_FRACTION));
  const sessionsHeld = sum(allPools.filter(isSessionPool), ({ held }) => held);
  const sessionsWanted = sum(allPools.filter(isSessionPool), ({ demand }) => demand);
  const sessionConnections = Math.max(sessionsHeld, Math.min(sessionsWanted, sessionsMax));
  const free = Math.max(0, available - sum(allPools, ({ held }) => held));
  const growthAt = (size: number, demandOfPool: (pool: OwnPool) => number) =>
    sum(own, (pool) => Math.max(0, Math.min(size, demandOfPool(pool)) - pool.held));
  // This host's part is at least one connection for each waiting pool, as far as connections are free,
  // because pools of the same size grow together or not at all.
  const freeForThisHost = Math.max(
    Math.ceil(free / poolers),
    Math.min(free, own.filter(({ waiting }) => waiting > 0).length),
  );
  const potentialDemandOf = ({ hasClients }: OwnPool) => (hasClients ? poolSize : 0);
  return {
    free,
    fairSize: largestFittingSize(
      poolSize,
      (size) => transactionDemandAt(size) <= available - sessionConnections,
    ),
    sizeForCurrentClients: largestFittingSize(
      poolSize,
      (size) => growthAt(size, ({ busy, waiting }) => busy + waiting) <= freeForThisHost,
    ),
    safeSize: largestFittingSize(
      poolSize,
      (size) => growthAt(size, potentialDemandOf) + NEW_POOLS_EXPECTED * size <= free / poolers,
    ),
    canAdmitSession: free > 0 && sessionsHeld < sessionsMax,
  };
}

function demandOf({ isSession, held, busy, waiting }: OwnPool, poolSize: number): number {
  const demand = Math.max(held, busy + waiting);
  return isSession ? demand : Math.min(poolSize, demand);
}

const isSessionPool = (pool: Pick<OwnPool, "isSession">) => pool.isSession;
const isTransactionPool = (pool: Pick<OwnPool, "isSession">) => !pool.isSession;

function sum<Item>(items: readonly Item[], of: (item: Item) => number): number {
  return items.reduce((total, item) => total + of(item), 0);
}

/**
 * Returns the largest size up to `max` that fits. The result is at least 1, because PgBouncer has no smaller
 * pool size.
 */
function largestFittingSize(max: number, fits: (size: number) => boolean): number {
  let [low, high] = [1, max];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (fits(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}
