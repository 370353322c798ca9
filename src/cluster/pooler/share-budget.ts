/**
 * Decides how far one host's pools may grow (`roadmap/0023-pooler.md`). Each host decides alone, by its own pools and the servers' count of
 * all others.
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
  /** Clients that wait because the budget is used up. */
  readonly shortSessions: number;
  readonly shortTransactions: number;
  /** `roomy`: the budget holds whatever the pools do. `growing`: it holds for their present demand. `short`: clients wait for it. */
  readonly reason: "roomy" | "growing" | "short";
}

/** Pools that have no client yet, and may get many before the next look. */
const NEWCOMERS = 2;
/** A session's connection cannot be taken back, so sessions leave transactions this part of the budget, as far as these want it. */
const TRANSACTIONS_PART = 1 / 4;
/** A server is crowded with no more than this part of the budget free. */
const CROWDED_PART = 1 / 10;

/** PgBouncer has one size for all pools, so the fullest server decides. @param servers those that have been counted. */
export function shareBudget(servers: readonly ServerDemand[], poolSize: number): Share {
  const rooms = servers.map((server) => roomOf(server, poolSize));
  const least = (of: (room: Room) => number) => Math.min(poolSize, ...rooms.map(of));
  const own = servers.flatMap((server) => server.own);
  const needed = Math.max(0, ...own.filter(isTransactions).map((pool) => demandOf(pool, poolSize)));
  // A full server does not hold back the pools of the other one, unless this host's pools want more than their share of it.
  const wantsMore = (pools: readonly OwnPool[], fair: number) =>
    pools.filter(isTransactions).some((pool) => demandOf(pool, poolSize) > fair);
  const safe = least((room) => room.safe);
  const size = Math.max(
    1,
    Math.min(
      least(({ own, fair }) => (wantsMore(own, fair) ? fair : poolSize)),
      least(({ grown }) => grown),
      Math.max(safe, needed),
    ),
  );
  const stuck = (pools: readonly OwnPool[]) =>
    pools.filter(({ held, waiting }) => waiting > 0 && held >= size);
  const asking = rooms.filter((room) => stuck(room.own).some(isSessions));
  const admitsSessions = asking.length > 0 && asking.every((room) => room.takesSession);
  const takesBack = rooms.some(({ own, fair }) =>
    own.filter(isTransactions).some(({ held, busy, waiting }) => Math.min(held, busy + waiting) > fair),
  );
  const shortSessions = admitsSessions ? 0 : sum(stuck(own).filter(isSessions), ({ waiting }) => waiting);
  const belowPoolSize = stuck(own).filter((pool) => !pool.isSession && pool.held < poolSize);
  const shortTransactions = sum(belowPoolSize, ({ waiting }) => waiting);
  const isShort = shortSessions + shortTransactions > 0;
  const reason = isShort ? "short" : size > safe || admitsSessions || takesBack ? "growing" : "roomy";
  const isCrowded = isShort || rooms.some((room) => room.isCrowded);
  return { size, admitsSessions, takesBack, isCrowded, shortSessions, shortTransactions, reason };
}

interface Room {
  readonly own: readonly OwnPool[];
  /** The size at which the transaction pools of all hosts fit beside the sessions. */
  readonly fair: number;
  /** The sizes that this host's part of the free connections allows: for the clients that wait now, and for any that may come. */
  readonly grown: number;
  readonly safe: number;
  readonly takesSession: boolean;
  readonly isCrowded: boolean;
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
    own,
    fair: largest(poolSize, (size) => ofTransactions(size) <= available - ofSessions),
    grown: largest(poolSize, (size) => growth(size, ({ busy, waiting }) => busy + waiting) <= ownPart),
    safe: largest(poolSize, (size) => growth(size, mayReach) + NEWCOMERS * size <= free / poolers),
    takesSession: free > 0 && sessionsHeld < sessionsMax,
    isCrowded: free <= available * CROWDED_PART,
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
