/**
 * Decides how far one host's pools to the primary may grow (`roadmap/0023-pooler.md`). Each host decides alone, by its own pools and the
 * primary's count of all others. Pools to a standby have fixed limits, and no part in this.
 */

/** One of this host. */
export interface OwnPool {
  readonly isSession: boolean;
  readonly hasClients: boolean;
  /** Server connections: busy, idle, or logging in. */
  readonly held: number;
  /** Clients that have a server connection, and those that wait for one. */
  readonly busy: number;
  readonly waiting: number;
}

/** Connections that a server counts, and this host's pools do not. */
export interface OtherPool {
  readonly isSession: boolean;
  readonly held: number;
  /** How many more it is taken to want. */
  readonly growth: number;
}

export interface ServerDemand {
  /** For the clients of all poolers. */
  readonly available: number;
  readonly poolers: number;
  readonly own: readonly OwnPool[];
  readonly others: readonly OtherPool[];
}

export interface Share {
  /** Each pool grows to this size by itself. A transaction pool grows no further. */
  readonly size: number;
  /** Each session pool that waits at that size gets one more connection. */
  readonly admitsSessions: boolean;
  /** A transaction pool has more than its share, and is too busy to have an idle connection that could be closed. */
  readonly takesBack: boolean;
  /** Little of the budget is free, so a client of any host may soon need the place of an idle connection. */
  readonly isCrowded: boolean;
  /** It is crowded, and a pool whose clients have all left still has a connection. */
  readonly hasLeftovers: boolean;
  /** The most connections that this host may have. At this number PgBouncer closes an idle one of the database before it opens another. */
  readonly most: number;
  /** Clients that wait because the budget is used up. */
  readonly waiting: number;
  /** `roomy`: the budget holds whatever the pools do. `growing`: it holds for their present demand. `short`: clients wait for it. */
  readonly reason: "roomy" | "growing" | "short";
}

/** Pools that have no client yet, and may get many before the next look. */
const NEWCOMERS = 2;
/** A session's connection cannot be taken back, so sessions leave transactions this part of the budget, as far as these want it. */
const TRANSACTIONS_PART = 1 / 4;
/** A server is crowded with no more than this part of the budget free. */
const CROWDED_PART = 1 / 10;

export function shareBudget(server: ServerDemand, poolSize: number): Share {
  const { own, available } = server;
  const { free, fair, grown, safe, takesSession } = roomOf(server, poolSize);
  const transactions = own.filter(isTransactions);
  const needed = Math.max(0, ...transactions.map((pool) => demandOf(pool, poolSize)));
  const size = Math.min(needed > fair ? fair : poolSize, grown, Math.max(safe, needed));
  const stuck = own.filter(({ held, waiting }) => waiting > 0 && held >= size);
  const admitsSessions = takesSession && stuck.some(isSessions);
  const takesBack = transactions.some(({ held, busy, waiting }) => Math.min(held, busy + waiting) > fair);
  const short = stuck.filter(({ isSession, held }) => (isSession ? !admitsSessions : held < poolSize));
  const waiting = sum(short, (pool) => pool.waiting);
  const isCrowded = waiting > 0 || free <= available * CROWDED_PART;
  const hasLeftovers = isCrowded && own.some(({ hasClients, held }) => !hasClients && held > 0);
  // A pool that has no connection gets one, even beyond the budget.
  const held = sum(own, (pool) => Math.max(pool.held, Math.min(1, pool.waiting)));
  const reason = waiting > 0 ? "short" : size > safe || admitsSessions || takesBack ? "growing" : "roomy";
  return {
    size,
    admitsSessions,
    takesBack,
    isCrowded,
    hasLeftovers,
    most: Math.max(1, held + free),
    waiting,
    reason,
  };
}

interface Room {
  readonly free: number;
  /** The size at which the transaction pools of all hosts fit beside the sessions. */
  readonly fair: number;
  /** The sizes that this host's part of the free connections allows: for the clients that wait now, and for any that may come. */
  readonly grown: number;
  readonly safe: number;
  readonly takesSession: boolean;
}

function roomOf({ available, poolers, own, others }: ServerDemand, poolSize: number): Room {
  const all = [
    ...own.map((pool) => ({ ...pool, demand: demandOf(pool, poolSize) })),
    ...others.map((pool) => ({ ...pool, demand: pool.held + pool.growth })),
  ];
  const ofTransactions = (size: number) =>
    sum(all.filter(isTransactions), ({ demand }) => Math.min(demand, size));
  const sessionsMax =
    available - Math.min(ofTransactions(poolSize), Math.floor(available * TRANSACTIONS_PART));
  const sessionsHeld = sum(all.filter(isSessions), ({ held }) => held);
  const sessionsWanted = sum(all.filter(isSessions), ({ demand }) => demand);
  const ofSessions = Math.max(sessionsHeld, Math.min(sessionsWanted, sessionsMax));
  const free = Math.max(0, available - sum(all, ({ held }) => held));
  const growth = (size: number, reach: (pool: OwnPool) => number) =>
    sum(own, (pool) => Math.max(0, Math.min(size, reach(pool)) - pool.held));
  // Pools of one size grow together, or not at all.
  const ownPart = Math.max(
    Math.ceil(free / poolers),
    Math.min(free, own.filter(({ waiting }) => waiting > 0).length),
  );
  const mayReach = ({ hasClients }: OwnPool) => (hasClients ? poolSize : 0);
  return {
    free,
    fair: largest(poolSize, (size) => ofTransactions(size) <= available - ofSessions),
    grown: largest(poolSize, (size) => growth(size, ({ busy, waiting }) => busy + waiting) <= ownPart),
    safe: largest(poolSize, (size) => growth(size, mayReach) + NEWCOMERS * size <= free / poolers),
    takesSession: free > 0 && sessionsHeld < sessionsMax,
  };
}

function demandOf({ isSession, held, busy, waiting }: OwnPool, poolSize: number): number {
  const demand = Math.max(held, busy + waiting);
  return isSession ? demand : Math.min(poolSize, demand);
}

const isSessions = (pool: Pick<OwnPool, "isSession">) => pool.isSession;
const isTransactions = (pool: Pick<OwnPool, "isSession">) => !pool.isSession;

function sum<Item>(items: readonly Item[], of: (item: Item) => number): number {
  return items.reduce((total, item) => total + of(item), 0);
}

/** The largest size that fits, and at least 1: PgBouncer has no smaller one. */
function largest(max: number, fits: (size: number) => boolean): number {
  let [low, high] = [1, max];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (fits(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}
