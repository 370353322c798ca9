/**
 * Keeps PgBouncer's pools to the primary within the connection budget that all poolers share. It checks the
 * pools at each step of `PoolerController`, and more often while a pool may have to grow or shrink.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BudgetUse } from "../../cluster/pooler/budget.ts";
import { budgetUseFromCensus, otherPoolsOf } from "../../cluster/pooler/census.ts";
import type { Pool, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { modeOf } from "../../cluster/pooler/pooler-spec.ts";
import {
  type BudgetShare,
  type OwnPool,
  type ServerDemand,
  shareBudget,
} from "../../cluster/pooler/share-budget.ts";
import {
  type PoolLimits,
  poolLimits,
  poolSizeInFile,
  RESERVE_POOL_OPEN,
  UNLIMITED,
} from "../../postgres/pooler/pool-limits.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import { ConnectionCounter } from "./connection-counter.ts";
import type { PoolerConsole, PoolLoad } from "./pooler-console.ts";
import { WatchdogShell } from "./watchdog-shell.ts";

export interface BudgetOptions {
  readonly process: StartedProcess;
  readonly socketPath: string;
  readonly console: PoolerConsole;
  /** Returns the settings that PgBouncer has loaded, or null if they are not known. */
  readonly settings: () => PoolerSettings | null;
  /** Returns true if PgBouncer is not paused and no pause is requested. */
  readonly isServing: () => boolean;
  /** Returns the database names that are routed to the standby. */
  readonly readers: () => ReadonlyMap<string, string>;
  /** Returns a value that changes when the number of the primary's processes changes. */
  readonly primaryChangeKey: () => string;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The interval between checks: just after a pool was allowed to grow (`growing`), while the pools could
 * outgrow the budget (`tight`), and while a pool is near its size (`near`).
 */
const CHECK_INTERVAL_MS = { growing: 10, tight: 50, near: 200 };
/**
 * How long the fastest checks continue after a pool has grown, so that they also serve an application that
 * opens its sessions one by one.
 */
const FAST_CHECKS_MS = 500;
/**
 * How long a check waits for a new count of the primary's connections. After that it uses the previous count.
 */
const COUNT_WAIT_MS = 100;
/**
 * Clients are reported as waiting for the budget only after this long. A shorter wait is a burst, or the time
 * in which other pools release connections.
 */
const SHORTAGE_GRACE_MS = 3_000;

export class BudgetManager {
  /** The use of the budget, or null if the primary's connections have not been counted. */
  use: BudgetUse | null = null;
  readonly #options: BudgetOptions;
  readonly #connectionCounter: ConnectionCounter;
  /**
   * The share of the budget that was last applied. Null while PgBouncer has the limits of its configuration
   * file.
   */
  #share: BudgetShare | null = null;
  #grownAtMs = Number.NEGATIVE_INFINITY;
  #shortageSinceMs: number | null = null;
  #problem: string | null = null;
  #isChecking = false;
  #isClosed = false;
  #timer: Timer | undefined;
  /**
   * Restores the limits of the configuration file if this supervisor dies or hangs. Nobody else would open
   * the reserve pool for sessions, or raise a pool size that happens to be small.
   */
  #watchdog: WatchdogShell | null = null;
  #isHeartbeatDue = false;

  constructor(options: BudgetOptions) {
    const { socketPath, clock, log } = options;
    this.#options = options;
    this.#connectionCounter = new ConnectionCounter(socketPath, clock, log);
  }

  /** Whether PgBouncer has other limits than those of its configuration file. */
  get hasSetLimits(): boolean {
    return this.#share !== null;
  }

  /**
   * Starts a check of the pools against the connection budget, and returns without waiting for it.
   * @param pools the pools that the current step of `PoolerController` has read, or null if that step has
   * failed.
   */
  follow(pools: readonly Pool[] | null): void {
    const isUsed =
      pools?.some(
        (pool) => pool.activeClients + pool.waitingClients + pool.activeServers + pool.idleServers > 0,
      ) ?? true;
    // The limits are sent again, because a SIGHUP from anybody undoes a `SET`.
    if (isUsed) this.#options.console.forgetSentLimits();
    this.#sendHeartbeat(isUsed);
    this.#startCheck(isUsed);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#connectionCounter.close();
    this.#watchdog?.disarm();
  }

  /**
   * Sends heartbeats to the watchdog shell only while pools are in use, because each heartbeat makes the
   * shell start two programs.
   */
  #sendHeartbeat(isUsed: boolean): void {
    if (isUsed || this.#isHeartbeatDue) this.#watchdog?.sendHeartbeat(isUsed ? 5 : 0);
    this.#isHeartbeatDue = isUsed;
    if (isUsed && this.#watchdog?.isArmed === false) {
      this.#watchdog.disarm();
      this.#watchdog = null;
    }
  }

  #setLimits(limits: PoolLimits): Promise<void> {
    if (this.#watchdog === null)
      [this.#watchdog, this.#isHeartbeatDue] = [new WatchdogShell("limits", this.#options.process), true];
    return this.#options.console.setLimits(limits);
  }

  #startCheck(isUsed: boolean): void {
    if (this.#isChecking || this.#isClosed) return;
    this.#isChecking = true;
    clearTimeout(this.#timer);
    this.#adjustLimits(isUsed)
      .then((nextMs) => {
        this.#problem = null;
        if (nextMs !== null && !this.#isClosed)
          this.#timer = setTimeout(() => this.#startCheck(true), nextMs);
      })
      .catch((error: unknown) => {
        const problem = messageOf(error);
        if (!this.#isClosed && problem !== this.#problem)
          this.#options.log.warn("supervisor.pooler.problem", { problem });
        this.#problem = problem;
      })
      .finally(() => {
        this.#isChecking = false;
      });
  }

  /**
   * Computes this host's share of the budget, and applies it to PgBouncer.
   * @returns the time until the next check, or null if the next step is soon enough.
   */
  async #adjustLimits(isUsed: boolean): Promise<number | null> {
    const { console, clock, isServing } = this.#options;
    const settings = this.#options.settings();
    // A supervisor that was killed together with its watchdog shell has left the reserve pool closed. This
    // supervisor opens it, because it has no budget until the member sends settings.
    if (settings === null) return await console.setLimits(RESERVE_POOL_OPEN).then(() => null);
    const { spec, primary, standby } = settings;
    const pools = isUsed && isServing() ? await console.poolLoads() : [];
    const readers = this.#options.readers();
    const isAtStandby = ({ database }: Pool) => readers.has(database) && standby.member !== primary.member;
    const usedPools = pools.filter((pool) => pool.activeClients + pool.waitingClients + pool.servers > 0);
    const primaryPools = usedPools.filter((pool) => !isAtStandby(pool));
    const demand = isServing() ? await this.#readDemand(settings, primaryPools) : null;
    if (this.#isClosed) return null;
    if (demand === null || !isServing()) return this.#reportNoWaitingClients();
    const share = shareBudget(demand, spec.poolSize);
    const nowMs = clock.nowMs();
    this.#recordUse(settings, share, nowMs);
    const isWaiting = demand.own.some(({ waiting }) => waiting > 0);
    if (share.admitsSessions || (isWaiting && share.size > (this.#share?.size ?? 0))) this.#grownAtMs = nowMs;
    this.#share = share;
    await this.#setLimits(poolLimits(share, settings.resets));
    // A line in `[databases]` has one pool size for the roles of both modes. So if any role has transaction
    // pooling, readers with session pooling need the reserve pool, too.
    const [readerPoolSize, budgetSize] = [poolSizeInFile(spec), this.use?.connections ?? UNLIMITED];
    const needsReservePool = ({ role, waitingClients, servers }: PoolLoad) =>
      modeOf(spec, role) === "session" &&
      waitingClients > 0 &&
      servers >= readerPoolSize &&
      servers < budgetSize;
    const doReadersNeedReserve = usedPools.filter(isAtStandby).some(needsReservePool);
    if (share.admitsSessions || (doReadersNeedReserve && share.waiting === 0))
      await console.growSessionPools();
    if (await console.makeRoomForCancelRequests()) this.#grownAtMs = nowMs;
    if (nowMs - this.#grownAtMs < FAST_CHECKS_MS) return CHECK_INTERVAL_MS.growing;
    if (share.reason !== "roomy" || doReadersNeedReserve) return CHECK_INTERVAL_MS.tight;
    const isNearSize = ({ isSession, busy, held }: OwnPool) =>
      held >= 2 * share.size || (2 * busy >= share.size && (isSession || share.size < spec.poolSize));
    return isWaiting || demand.own.some(isNearSize) ? CHECK_INTERVAL_MS.near : null;
  }

  /**
   * Reports no client as waiting for the budget, because during a pause all clients wait for another reason.
   * The limits stay in place for the next primary.
   */
  #reportNoWaitingClients(): null {
    this.#shortageSinceMs = null;
    if (this.use !== null) this.use = { ...this.use, waiting: 0 };
    return null;
  }

  /** Updates `use`, and logs a warning when clients start to be reported as waiting for the budget. */
  #recordUse(settings: PoolerSettings, share: BudgetShare, nowMs: number): void {
    this.#shortageSinceMs = share.reason === "short" ? (this.#shortageSinceMs ?? nowMs) : null;
    const shortageMs = nowMs - (this.#shortageSinceMs ?? nowMs);
    const waiting = shortageMs < SHORTAGE_GRACE_MS ? 0 : share.waiting;
    const census = this.#connectionCounter.last?.census;
    const use =
      census === undefined
        ? null
        : { ...budgetUseFromCensus(census, poolerCountOf(settings), settings.spec.reserve), waiting };
    if (use !== null && waiting > 0 && (this.use?.waiting ?? 0) === 0)
      this.#options.log.warn("supervisor.pooler.budget-used-up", { ...use });
    this.use = use;
  }

  /**
   * Returns the demand for connections to the primary. The primary's connections are counted only after the
   * primary, its number of processes or this host's number of connections has changed, and repeatedly while
   * clients wait for a connection.
   */
  async #readDemand(settings: PoolerSettings, pools: readonly PoolLoad[]): Promise<ServerDemand> {
    const { clock, primaryChangeKey } = this.#options;
    const { spec, primary } = settings;
    const connectionsByRole = new Map<string, number>();
    for (const { role, servers, logins } of pools)
      connectionsByRole.set(role, (connectionsByRole.get(role) ?? 0) + servers - logins);
    const isWaiting = pools.some(({ waitingClients }) => waitingClients > 0);
    const period = isWaiting ? Math.floor(clock.nowMs() / CHECK_INTERVAL_MS.near) : null;
    const changeKey = [primary.member, primaryChangeKey(), [...connectionsByRole], period];
    await Promise.race([
      this.#connectionCounter.count(connectionsByRole, JSON.stringify(changeKey)),
      clock.sleep(COUNT_WAIT_MS),
    ]);
    const [{ last }, poolers] = [this.#connectionCounter, poolerCountOf(settings)];
    return {
      poolers,
      // Without a count, only PostgreSQL's own `max_connections` limits the pools.
      available:
        last === null
          ? Number.MAX_SAFE_INTEGER
          : budgetUseFromCensus(last.census, poolers, spec.reserve).available,
      others: last === null ? [] : otherPoolsOf(last.census, last.own, spec),
      own: pools.map((pool) => ({
        isSession: modeOf(spec, pool.role) === "session",
        hasClients: pool.activeClients + pool.waitingClients > 0,
        held: pool.servers,
        busy: pool.activeServers,
        waiting: pool.waitingClients,
      })),
    };
  }
}

function poolerCountOf({ peers }: PoolerSettings): number {
  return 1 + (peers?.others.length ?? 0);
}
