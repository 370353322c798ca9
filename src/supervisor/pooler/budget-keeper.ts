/** Keeps PgBouncer's pools within the budget of connections. It looks with each step, and more often while a pool may have to grow or shrink. */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BudgetUse } from "../../cluster/pooler/budget.ts";
import { othersOf, useOf } from "../../cluster/pooler/census.ts";
import type { Pool, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { modeOf } from "../../cluster/pooler/pooler-spec.ts";
import {
  type OwnPool,
  type ServerDemand,
  type Share,
  shareBudget,
} from "../../cluster/pooler/share-budget.ts";
import type { StartedProcess } from "../../outside/own-processes.ts";
import {
  GATE_OPEN,
  type PoolLimits,
  poolLimits,
  SESSION_WAIT_MS,
} from "../../postgres/pooler/pool-limits.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { DeadMan } from "./dead-man.ts";
import type { PoolerConsole, PoolLoad } from "./pooler-console.ts";
import { ServerCount } from "./server-count.ts";

export interface BudgetOptions {
  readonly process: StartedProcess;
  readonly socketPath: string;
  readonly console: PoolerConsole;
  /** Those that PgBouncer has read. Null: not known. */
  readonly settings: () => PoolerSettings | null;
  /** It is not paused, and no pause is wanted. */
  readonly isServing: () => boolean;
  /** The names that lead to the standby. */
  readonly readers: () => ReadonlyMap<string, string>;
  /** Changes when the primary has more or fewer processes. */
  readonly primarySign: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/** Between looks: just after a pool was let grow, while the pools could outgrow the budget, and while one is near its size. */
const LOOK_MS = { growing: 10, tight: 50, near: 200 };
/** An application that opens its sessions one by one finds the quick looks still going on. */
const GROWING_MS = 500;
/** After that, the look goes on with the count before. */
const COUNT_MS = 100;
const RECOUNT_MS = 1_000;
/** A shorter wait is a burst, or the time in which other pools make room. */
const SHORT_MS = 3_000;

export class BudgetKeeper {
  /** Null: the primary has not been counted. */
  use: BudgetUse | null = null;
  readonly #options: BudgetOptions;
  readonly #primary: ServerCount;
  readonly #standby: ServerCount;
  /** Null: PgBouncer has the limits of its file. */
  #size: number | null = null;
  #grownAtMs = Number.NEGATIVE_INFINITY;
  #shortSinceMs: number | null = null;
  #pausedAtMs = Number.NEGATIVE_INFINITY;
  #problem: string | null = null;
  #isLooking = false;
  #isClosed = false;
  #timer: Timer | undefined;
  /** Without a supervisor nobody would open the gate for session pools, or raise a size that is small just now. */
  #deadMan: DeadMan | null = null;
  #isBeatDue = false;

  constructor(options: BudgetOptions) {
    const { socketPath, clock, log } = options;
    this.#options = options;
    this.#primary = new ServerCount(socketPath, OWN_NAMES.primary, clock, log);
    this.#standby = new ServerCount(socketPath, OWN_NAMES.standby, clock, log);
  }

  /** Whether PgBouncer has other limits than those of its file. */
  get hasLimited(): boolean {
    return this.#size !== null;
  }

  /** Returns at once. @param pools as the step has just seen them. Null: it has not. */
  follow(pools: readonly Pool[] | null): void {
    const isUsed =
      pools?.some(
        (pool) => pool.activeClients + pool.waitingClients + pool.activeServers + pool.idleServers > 0,
      ) ?? true;
    // Anybody's SIGHUP undoes a `SET`.
    if (isUsed) this.#options.console.doubtLimits();
    this.#beat(isUsed);
    this.#lookNow(isUsed);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    for (const count of [this.#primary, this.#standby]) count.close();
    this.#deadMan?.dismiss();
  }

  /** Only while pools are in use: each beat starts two programs. */
  #beat(isUsed: boolean): void {
    if (isUsed || this.#isBeatDue) this.#deadMan?.beat(isUsed ? 5 : 0);
    this.#isBeatDue = isUsed;
    if (isUsed && this.#deadMan?.isWatching === false) {
      this.#deadMan.dismiss();
      this.#deadMan = null;
    }
  }

  #limit(limits: PoolLimits): Promise<void> {
    if (this.#deadMan === null)
      [this.#deadMan, this.#isBeatDue] = [new DeadMan("limits", this.#options.process), true];
    return this.#options.console.limit(limits);
  }

  #lookNow(isUsed: boolean): void {
    if (this.#isLooking || this.#isClosed) return;
    this.#isLooking = true;
    clearTimeout(this.#timer);
    this.#look(isUsed)
      .then((nextMs) => {
        this.#problem = null;
        if (nextMs !== null && !this.#isClosed) this.#timer = setTimeout(() => this.#lookNow(true), nextMs);
      })
      .catch((error: unknown) => {
        const problem = messageOf(error);
        if (!this.#isClosed && problem !== this.#problem)
          this.#options.log.warn("supervisor.pooler.problem", { problem });
        this.#problem = problem;
      })
      .finally(() => {
        this.#isLooking = false;
      });
  }

  /** @returns the time until the next look. Null: the next step is soon enough. */
  async #look(isUsed: boolean): Promise<number | null> {
    const { console, clock, isServing } = this.#options;
    const settings = this.#options.settings();
    // A supervisor that was killed with its shell has left the gate shut, and this one has no budget until its member speaks.
    if (settings === null) return await console.limit(GATE_OPEN).then(() => null);
    const pools = isUsed && isServing() ? await console.loads() : [];
    const servers = isServing() ? await this.#count(settings, pools) : [];
    if (this.#isClosed) return null;
    if (!isServing()) return await this.#rest();
    const share = shareBudget(servers, settings.spec.poolSize);
    const nowMs = clock.nowMs();
    this.#note(settings, share, nowMs);
    const own = servers.flatMap((server) => server.own);
    const isWaiting = own.some(({ waiting }) => waiting > 0);
    if (share.admitsSessions || (isWaiting && share.size > (this.#size ?? 0))) this.#grownAtMs = nowMs;
    this.#size = share.size;
    const refuses =
      share.shortSessions > 0 &&
      nowMs - this.#pausedAtMs >= SESSION_WAIT_MS &&
      onlySessionsWaitLong(settings, pools);
    await this.#limit(poolLimits(share.size, share.takesBack, refuses, settings.resets, share.isCrowded));
    if (share.admitsSessions) await console.admitSessions();
    if (await console.passBlocked()) this.#grownAtMs = nowMs;
    if (nowMs - this.#grownAtMs < GROWING_MS) return LOOK_MS.growing;
    if (share.reason !== "roomy") return LOOK_MS.tight;
    const isNear = ({ isSession, busy, held }: OwnPool) =>
      held >= 2 * share.size ||
      (2 * busy >= share.size && (isSession || share.size < settings.spec.poolSize));
    return isWaiting || own.some(isNear) ? LOOK_MS.near : null;
  }

  /** In a pause all clients wait, and for no budget. The size stays, for the next primary. */
  async #rest(): Promise<null> {
    [this.#shortSinceMs, this.#pausedAtMs] = [null, this.#options.clock.nowMs()];
    if (this.use !== null) this.use = { ...this.use, waiting: 0 };
    if (this.#size !== null) await this.#limit(poolLimits(this.#size, false, false));
    return null;
  }

  #note(settings: PoolerSettings, share: Share, nowMs: number): void {
    this.#shortSinceMs = share.reason === "short" ? (this.#shortSinceMs ?? nowMs) : null;
    const shortMs = nowMs - (this.#shortSinceMs ?? nowMs);
    const waiting = shortMs < SHORT_MS ? 0 : share.shortSessions + share.shortTransactions;
    const census = this.#primary.last?.census;
    const use =
      census === undefined ? null : { ...useOf(census, poolersOf(settings), settings.spec.reserve), waiting };
    if (use !== null && waiting > 0 && (this.use?.waiting ?? 0) === 0)
      this.#options.log.warn("supervisor.pooler.budget-used-up", { ...use });
    this.use = use;
  }

  /** A server is asked after a change, and again and again while clients wait for it. */
  async #count(settings: PoolerSettings, pools: readonly PoolLoad[]): Promise<readonly ServerDemand[]> {
    const { clock, primarySign } = this.#options;
    const { spec, primary, standby } = settings;
    const readers = this.#options.readers();
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients + pool.servers > 0);
    const reading = used.filter(({ database }) => readers.has(database) && standby.member !== primary.member);
    const writing = used.filter((pool) => !reading.includes(pool));
    const places = [{ count: this.#primary, pools: writing, sign: [primary.member, primarySign()] }];
    // Without the reset idle connections stay, and only a count tells that another host needs their places on a standby.
    const period = settings.resets === true ? "" : String(Math.floor(clock.nowMs() / RECOUNT_MS));
    if (reading.length > 0)
      places.push({ count: this.#standby, pools: reading, sign: [standby.member, period] });
    else this.#standby.close();
    const counts = places.map(({ count, pools, sign }) => {
      const own = new Map<string, number>();
      for (const { role, servers, logins } of pools) own.set(role, (own.get(role) ?? 0) + servers - logins);
      const isWaiting = pools.some(({ waitingClients }) => waitingClients > 0);
      return count.count(
        own,
        JSON.stringify([sign, [...own], isWaiting && Math.floor(clock.nowMs() / LOOK_MS.near)]),
      );
    });
    await Promise.race([Promise.all(counts), clock.sleep(COUNT_MS)]);
    const poolers = poolersOf(settings);
    return places.map(({ count: { last }, pools }) => ({
      poolers,
      // Without a count only PostgreSQL's own limit holds.
      available:
        last === null ? Number.MAX_SAFE_INTEGER : useOf(last.census, poolers, spec.reserve).available,
      others: last === null ? [] : othersOf(last.census, last.own, spec),
      own: pools.map((pool) => ({
        isSession: modeOf(spec, pool.role) === "session",
        hasClients: pool.activeClients + pool.waitingClients > 0,
        held: pool.servers,
        busy: pool.activeServers,
        waiting: pool.waitingClients,
      })),
    }));
  }
}

function poolersOf({ peers }: PoolerSettings): number {
  return 1 + (peers?.others.length ?? 0);
}

/** PgBouncer has one limit for all waits, and a transaction gets its turn in the end. */
function onlySessionsWaitLong({ spec }: PoolerSettings, pools: readonly Pool[]): boolean {
  const long = pools.filter(({ longestWaitMs }) => longestWaitMs >= SESSION_WAIT_MS / 2);
  return (
    long.every(({ role }) => modeOf(spec, role) === "session") &&
    long.some(({ longestWaitMs }) => longestWaitMs >= SESSION_WAIT_MS)
  );
}
