/** Three PgBouncers on one server, as far as their sizes go. A tick is a login's time. */
import {
  budgetUseFromCensus,
  type ConnectionCensus,
  otherPoolsOf,
} from "../../../src/cluster/pooler/census.ts";
import { type PoolerSpec, UNCHOSEN_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { type BudgetShare, shareBudget } from "../../../src/cluster/pooler/share-budget.ts";

const TICKS_OF_SECOND = 100;
const HOSTS = [0, 1, 2];
const SPEC: PoolerSpec = { ...UNCHOSEN_POOLER, roles: { session: { mode: "session" } } };

export interface ModelPool {
  readonly host: number;
  readonly role: "session" | "transaction";
  /** Each wants a server connection all the time. */
  clients: number;
  /** When each connection was opened, and last used. */
  servers: { readonly bornAt: number; usedAt: number }[];
}

export class ModelPools {
  readonly pools: ModelPool[] = [];
  /** Connections that are not the poolers' clients'. */
  direct = 12;
  /** Hosts that keep the size which they had. */
  readonly silent = new Set<number>();
  readonly #shares = new Map<number, BudgetShare>();
  #now = 0;

  constructor() {
    for (const host of HOSTS) this.#look(host);
  }

  get use() {
    return budgetUseFromCensus(this.#census(0), HOSTS.length);
  }

  add(host: number, role: ModelPool["role"], clients: number): ModelPool {
    const pool = { host, role, clients, servers: [] };
    this.pools.push(pool);
    return pool;
  }

  /** @returns the most connections that the poolers had meanwhile. */
  run(seconds: number): number {
    let most = 0;
    for (const until = this.#now + seconds * TICKS_OF_SECOND; this.#now < until; this.#now += 1) {
      const looking = HOSTS.filter((host) => !this.silent.has(host) && this.#isDue(host));
      // All at once, so that none sees what another is about to open.
      for (const host of looking) this.#look(host);
      for (const pool of this.pools) this.#serve(pool, looking.includes(pool.host));
      most = Math.max(
        most,
        this.pools.reduce((sum, { servers }) => sum + servers.length, 0),
      );
    }
    return most;
  }

  /** As its supervisor looks. */
  #isDue(host: number): boolean {
    const { admitsSessions, reason } = this.#shares.get(host) ?? {};
    return admitsSessions === true || this.#now % (reason === "roomy" ? TICKS_OF_SECOND : 5) === 0;
  }

  #serve(pool: ModelPool, hasLooked: boolean): void {
    const {
      size = 1,
      admitsSessions = false,
      shouldShrinkBusyPool: takesBack = false,
    } = this.#shares.get(pool.host) ?? {};
    const isSession = pool.role === "session";
    for (const server of pool.servers.slice(0, pool.clients)) server.usedAt = this.#now;
    const isSurplus = (at: number) => !isSession && at >= size && at >= pool.clients && this.#now % 33 === 0;
    pool.servers = pool.servers.filter(
      ({ usedAt }, at) => this.#now - usedAt < 3 * TICKS_OF_SECOND && !isSurplus(at),
    );
    if (takesBack && !isSession && this.#now % 10 === 0) pool.servers.shift();
    const mayGrow = pool.servers.length < size || (isSession && admitsSessions && hasLooked);
    if (mayGrow && pool.servers.length < pool.clients)
      pool.servers.push({ bornAt: this.#now, usedAt: this.#now });
  }

  #look(host: number): void {
    const [census, mine] = [this.#census(host), this.pools.filter((pool) => pool.host === host)];
    const held = new Map<string, number>();
    for (const { role, servers } of mine) held.set(role, (held.get(role) ?? 0) + servers.length);
    const own = mine.map(({ role, clients, servers: { length } }) => ({
      isSession: role === "session",
      hasClients: clients > 0,
      held: length,
      busy: Math.min(clients, length),
      waiting: Math.max(0, clients - length),
    }));
    const { available } = budgetUseFromCensus(census, HOSTS.length);
    const server = { available, poolers: HOSTS.length, own, others: otherPoolsOf(census, held, SPEC) };
    this.#shares.set(host, shareBudget(server, SPEC.poolSize));
  }

  #census(asker: number): ConnectionCensus {
    const pools = this.pools.map(({ host, role, servers }) => ({
      role,
      isOwn: host === asker,
      held: servers.length,
      young: servers.filter(({ bornAt }) => this.#now - bornAt < TICKS_OF_SECOND).length,
      hasSpare: servers.some(({ usedAt }) => this.#now - usedAt > 5),
    }));
    const connections = pools.reduce((sum, { held }) => sum + held, this.direct);
    return { maxConnections: 100, privileged: 3, connections, pools };
  }
}
