/** Keeps PgBouncer's pools to the primary within the budget of connections. It looks with each step, and more often while a pool may have to grow or shrink. */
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
import {
  GATE_OPEN,
  type PoolLimits,
  poolLimits,
  sizeInFile,
  UNLIMITED,
} from "../../postgres/pooler/pool-limits.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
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
/** A shorter wait is a burst, or the time in which other pools make room. */
const SHORT_MS = 3_000;

export class BudgetKeeper {
  /** Null: the primary has not been counted. */
  use: BudgetUse | null = null;
  readonly #options: BudgetOptions;
  readonly #primary: ServerCount;
  /** Null: PgBouncer has the limits of its file. */
  #share: Share | null = null;
  #grownAtMs = Number.NEGATIVE_INFINITY;
  #shortSinceMs: number | null = null;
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
    this.#primary = new ServerCount(socketPath, clock, log);
  }

  /** Whether PgBouncer has other limits than those of its file. */
  get hasLimited(): boolean {
    return this.#share !== null;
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
    this.#primary.close();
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
    const { spec, primary, standby } = settings;
    const pools = isUsed && isServing() ? await console.loads() : [];
    const readers = this.#options.readers();
    const isAtStandby = ({ database }: Pool) => readers.has(database) && standby.member !== primary.member;
    const used = pools.filter((pool) => pool.activeClients + pool.waitingClients + pool.servers > 0);
    const atPrimary = used.filter((pool) => !isAtStandby(pool));
    const server = isServing() ? await this.#count(settings, atPrimary) : null;
    if (this.#isClosed) return null;
    if (server === null || !isServing()) return this.#rest();
    const share = shareBudget(server, spec.poolSize);
    const nowMs = clock.nowMs();
    this.#note(settings, share, nowMs);
    const isWaiting = server.own.some(({ waiting }) => waiting > 0);
    if (share.admitsSessions || (isWaiting && share.size > (this.#share?.size ?? 0))) this.#grownAtMs = nowMs;
    this.#share = share;
    await this.#limit(poolLimits(share, settings.resets));
    // A line has one size for the roles of both modes. So beside transaction pools, the readers' sessions pass the gate, too.
    const [least, most] = [sizeInFile(spec), this.use?.connections ?? UNLIMITED];
    const isAtGate = ({ role, waitingClients, servers }: PoolLoad) =>
      modeOf(spec, role) === "session" && waitingClients > 0 && servers >= least && servers < most;
    const hasReadersAtGate = used.filter(isAtStandby).some(isAtGate);
    if (share.admitsSessions || (hasReadersAtGate && share.waiting === 0)) await console.admitSessions();
    if (await console.passCancels()) this.#grownAtMs = nowMs;
    if (nowMs - this.#grownAtMs < GROWING_MS) return LOOK_MS.growing;
    if (share.reason !== "roomy" || hasReadersAtGate) return LOOK_MS.tight;
    const isNear = ({ isSession, busy, held }: OwnPool) =>
      held >= 2 * share.size || (2 * busy >= share.size && (isSession || share.size < spec.poolSize));
    return isWaiting || server.own.some(isNear) ? LOOK_MS.near : null;
  }

  /** In a pause all clients wait, and for no budget. The limits stay, for the next primary. */
  #rest(): null {
    this.#shortSinceMs = null;
    if (this.use !== null) this.use = { ...this.use, waiting: 0 };
    return null;
  }

  #note(settings: PoolerSettings, share: Share, nowMs: number): void {
    this.#shortSinceMs = share.reason === "short" ? (this.#shortSinceMs ?? nowMs) : null;
    const shortMs = nowMs - (this.#shortSinceMs ?? nowMs);
    const waiting = shortMs < SHORT_MS ? 0 : share.waiting;
    const census = this.#primary.last?.census;
    const use =
      census === undefined ? null : { ...useOf(census, poolersOf(settings), settings.spec.reserve), waiting };
    if (use !== null && waiting > 0 && (this.use?.waiting ?? 0) === 0)
      this.#options.log.warn("supervisor.pooler.budget-used-up", { ...use });
    this.use = use;
  }

  /** The primary is asked after a change, and again and again while clients wait for it. */
  async #count(settings: PoolerSettings, pools: readonly PoolLoad[]): Promise<ServerDemand> {
    const { clock, primarySign } = this.#options;
    const { spec, primary } = settings;
    const own = new Map<string, number>();
    for (const { role, servers, logins } of pools) own.set(role, (own.get(role) ?? 0) + servers - logins);
    const isWaiting = pools.some(({ waitingClients }) => waitingClients > 0);
    const period = isWaiting ? Math.floor(clock.nowMs() / LOOK_MS.near) : null;
    const sign = [primary.member, primarySign(), [...own], period];
    await Promise.race([this.#primary.count(own, JSON.stringify(sign)), clock.sleep(COUNT_MS)]);
    const [{ last }, poolers] = [this.#primary, poolersOf(settings)];
    return {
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
    };
  }
}

function poolersOf({ peers }: PoolerSettings): number {
  return 1 + (peers?.others.length ?? 0);
}
