/**
 * A model of one host's PgBouncer, of its keeper in the supervisor (`supervisor/pooler/pooler-manager.ts`), and of its clients. The clock that
 * ends a pause, and the decision whether it listens, are production code. PgBouncer outlives the supervisor; what the keeper was told does not.
 */
import type { OtherPoolers, PoolerFailure } from "../../../src/cluster/pooler/listening.ts";
import {
  PAUSE_MS_MAX,
  type PooledServer,
  type PoolerReport,
  type PoolerSettings,
} from "../../../src/cluster/pooler/pooler.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { plannedStopOf } from "../../../src/decision/pooler/planned-stop.ts";
import { PauseDeadlines } from "../../../src/supervisor/pooler/pause-clock.ts";
import { PoolerPort } from "../../../src/supervisor/pooler/pooler-port.ts";
import type { SupervisorRequest, SupervisorResponse } from "../../../src/supervisor/socket/protocol.ts";
import type { Host } from "./host.ts";
import type { ModelPostgres } from "./model-postgres.ts";
import type { World } from "./world.ts";

const TURN_MS_MAX = 30;
const POLL_MS = 10;
const START_MS = 100;
const FAILING_MS = 5_000;
const NO_LOG = { debug() {}, info() {}, warn() {}, error() {} };
const MEMBER_SILENT_MS = 2_000;
/** Both end well within the pause's timeout. */
const TRANSACTION_MS_MAX = { usual: 30, slow: 600 };
/** For one cause: both attempts of a planned stop, each with its wait for answers, and then the longest pause. */
const PAUSED_MS_MAX = 2 * (DEFAULT_POOLER.pauseTimeoutMs + 3_000) + PAUSE_MS_MAX;

interface Transaction {
  readonly pid: number;
  readonly postgres: ModelPostgres;
  /** That start of the server. */
  readonly server: number;
  readonly endsAtMs: number;
}

export class ModelPooler {
  readonly #world: World;
  readonly #host: Host;
  readonly counts = { pauses: 0, expiredPauses: 0, crashes: 0 };
  committed = 0;
  /** Nothing is broken on purpose, so a client's error breaks a promise. */
  isCalm = false;
  /** PgBouncer does nothing, and the supervisor answers no question about it. */
  isHanging = false;
  isPaused = false;
  /** Null: PgBouncer does not run. */
  leads: Pick<PoolerSettings, "primary" | "standby"> | null = null;
  #running: readonly Transaction[] = [];
  #pids = 0;
  #told: { readonly settings: PoolerSettings; readonly id: string | null; readonly atMs: number } | null =
    null;
  #pause: PauseDeadlines | null = null;
  #port: PoolerPort | null = null;
  #others: OtherPoolers = "fail";
  #failure: PoolerFailure | null = null;
  #turnAtMs = 0;
  #cause = { text: "", sinceMs: 0 };

  constructor(world: World, host: Host) {
    this.#world = world;
    this.#host = host;
  }

  get isClosed(): boolean {
    return this.#port?.closedFor != null;
  }

  // --- The keeper ----------------------------------------------------------------------------------------------------

  /** @returns false if the request is not about the pooler. */
  answer(asked: SupervisorRequest, respond: (response: SupervisorResponse) => void): boolean {
    if (asked.kind !== "keep-pooler" && asked.kind !== "describe-pooler" && asked.kind !== "drain-pooler")
      return false;
    if (this.isHanging) return true;
    if (asked.kind === "keep-pooler") this.#keep(asked);
    if (asked.kind === "drain-pooler") this.#drain(asked, this.#world.nowMs + asked.withinMs, respond);
    else respond({ ok: true, look: this.#host.supervisor.look(), pooler: this.#report() });
    return true;
  }

  #keep({ settings: sent, settingsId, pause, others }: SupervisorRequest<"keep-pooler">): void {
    const world = this.#world;
    const settings = sent ?? (settingsId === this.#told?.id ? this.#told.settings : null);
    if (settings === null) return;
    this.#told = { settings, id: settingsId, atMs: world.nowMs };
    const nowMs = () => world.hostMs(this.#host);
    const clock = { nowMs, wallMs: nowMs, sleep: () => Promise.resolve() };
    this.#port ??= new PoolerPort(false, { clock, log: NO_LOG });
    this.#others = others;
    if (this.#pause === null || world.sabotage === "count-a-pause-from-its-last-request")
      this.#pause = new PauseDeadlines(clock);
    this.#pause.request(pause);
    this.#turnAtMs = Math.max(this.#turnAtMs, world.nowMs + world.chance.share() * TURN_MS_MAX);
  }

  #report(): PoolerReport {
    const { leads, isPaused, counts } = this;
    const seen = { clients: 0, waiting: 0, settingsId: this.#told?.id ?? null, pools: [], counts };
    if (leads === null) return { ...seen, state: "starting" };
    const members = { primary: leads.primary.member, standby: leads.standby.member };
    const failed = this.#failure === null ? {} : ({ hasFailed: true } as const);
    const working = this.#failure === null ? "serving" : "failing";
    const state = this.isClosed ? "closed" : isPaused ? "paused" : working;
    return { ...seen, ...members, ...failed, state, version: "model" };
  }

  #drain(
    question: SupervisorRequest<"drain-pooler">,
    untilMs: number,
    respond: (to: SupervisorResponse) => void,
  ): void {
    const { server, pauseId } = question;
    const { supervisor, isUp } = this.#host;
    if (!isUp || !supervisor.isRunning) return;
    const isClosed =
      this.leads === null ||
      (pauseId === undefined
        ? this.leads.standby.member !== server.member
        : this.isPaused && this.#pause?.activePause?.id === pauseId);
    const there = this.#running.filter(({ postgres }) => postgres === this.#at(server));
    const isLate = this.#world.nowMs >= untilMs;
    const running = there.map(({ pid }) => ({
      pid,
      role: "app",
      database: "shop",
      client: "",
      application: "",
    }));
    if (isClosed && (there.length === 0 || isLate)) respond({ ok: true, look: supervisor.look(), running });
    else if (isLate)
      respond({ ok: false, code: "unavailable", message: "PgBouncer still leads to that server" });
    else this.#world.later(this.#host, POLL_MS, () => this.#drain(question, untilMs, respond));
  }

  /** After each event: what is due happens, and the promises are checked. */
  tick(): void {
    const { isUp, supervisor } = this.#host;
    if (!isUp && this.leads !== null) this.crash();
    if (!isUp || !supervisor.isRunning) {
      // The shell that guards a pause ends it.
      [this.#told, this.#pause] = [null, null];
      this.#setPaused(false);
    } else if (!this.isHanging && this.#world.nowMs >= this.#turnAtMs) this.#turn();
    this.#endTransactions();
    this.#checkPause();
  }

  /** It pauses before it is led elsewhere, and is led elsewhere before it goes on. */
  #turn(): void {
    if (this.#told === null || this.#pause === null) return;
    const { settings, atMs } = this.#told;
    const isAlone = this.#world.nowMs - atMs > settings.spec.pauseTimeoutMs + MEMBER_SILENT_MS;
    const [primary, second] = isAlone ? settings.servers.filter((each) => this.#takesWrites(each)) : [];
    if (primary !== undefined && second === undefined) {
      if (primary.member !== settings.primary.member)
        this.#told = { settings: { ...settings, primary }, id: null, atMs };
      this.#pause.expire();
    }
    this.leads = this.#told.settings;
    if (this.isPaused && this.#pause.isExpired) this.counts.expiredPauses += 1;
    this.#setPaused(this.#pause.activePause !== null);
    this.#keepPort(this.#told.settings, isAlone);
  }

  #keepPort(settings: PoolerSettings, isAlone: boolean): void {
    const { isPaused } = this;
    const begun = {
      sinceMs: this.#world.hostMs(this.#host),
      borneMs: FAILING_MS,
      kind: "other",
      crowdedUntilMs: null,
    } as const;
    this.#failure = isPaused || this.#takesWrites(settings.primary) ? null : (this.#failure ?? begun);
    const check = {
      outcome: this.#failure ?? ("passed" as const),
      shownRules: null,
      whyFailed: null,
      servedReadersAtMs: null,
    };
    this.#port?.decide({
      settings,
      check,
      hasReaders: false,
      isCutOff: false,
      isPaused,
      others: isAlone ? null : this.#others,
    });
    if (this.isClosed) this.#fail("finds the port closed");
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused) return;
    this.isPaused = isPaused;
    this.#world.note(`${this.#host.name}'s pooler ${isPaused ? "pauses" : "goes on"}`);
    if (isPaused) this.counts.pauses += 1;
    // Those that have waited come at once.
    else for (const name of ["primary", "standby"] as const) this.begin(name, 0);
  }

  /** PgBouncer is killed, and its keeper starts another. */
  crash(): void {
    this.counts.crashes += 1;
    [this.leads, this.#running, this.isPaused, this.isHanging] = [null, [], false, false];
    this.#turnAtMs = this.#world.nowMs + START_MS;
  }

  #checkPause(): void {
    const world = this.#world;
    const state = world.knownTo(this.#host);
    const isHeld = this.isPaused && !this.isHanging;
    const text = isHeld ? `${state.reign?.epoch} ${state.reign?.fence === null} ${plannedStopOf(state)}` : "";
    if (text !== this.#cause.text) this.#cause = { text, sinceMs: world.nowMs };
    if (isHeld && world.nowMs - this.#cause.sinceMs > PAUSED_MS_MAX)
      world.broken("a pause ends", `${this.#host.name}'s pooler is paused for ${PAUSED_MS_MAX} ms`);
  }

  // --- Its clients ---------------------------------------------------------------------------------------------------

  /** A writer or a reader has work. */
  serve(): void {
    const { chance } = this.#world;
    const longestMs = chance.is(0.1) ? TRANSACTION_MS_MAX.slow : TRANSACTION_MS_MAX.usual;
    this.begin(chance.is(0.6) ? "primary" : "standby", chance.share() * longestMs);
  }

  /** @returns the transaction's pid. Null: its client waits, or gets an error. */
  begin(name: "primary" | "standby", lastsMs: number): number | null {
    if (this.leads === null || this.isPaused || this.isHanging || this.isClosed) return null;
    const target = this.leads[name];
    const postgres = this.#at(target);
    if (postgres?.isOpen !== true || (name === "primary" && !this.#takesWrites(target))) {
      this.#fail(`is led to ${target.member}, which is no ${name} now`);
      return null;
    }
    const pid = ++this.#pids;
    const endsAtMs = this.#world.nowMs + lastsMs;
    this.#running = [...this.#running, { pid, postgres, server: postgres.server, endsAtMs }];
    return pid;
  }

  #endTransactions(): void {
    this.#running = this.#running.filter(({ pid, postgres, server, endsAtMs }) => {
      if (this.#world.nowMs >= endsAtMs) this.committed += 1;
      else if (postgres.isRunning && postgres.server === server) return true;
      else this.#fail(`loses transaction ${pid}, for ${postgres.name} stops`);
      return false;
    });
  }

  #fail(what: string): void {
    if (this.isCalm) this.#world.broken("no client notices", `a client of ${this.#host.name} ${what}`);
  }

  #takesWrites(server: PooledServer): boolean {
    const postgres = this.#at(server);
    return postgres?.kind === "primary" && !postgres.isFrozen && !postgres.isReadOnly;
  }

  /** Null: it cannot be reached. */
  #at({ host }: PooledServer): ModelPostgres | null {
    const { hosts, network } = this.#world;
    const found = hosts.find(({ address }) => address === host);
    return found?.isUp === true && network.connects(this.#host.name, found.name) ? found.postgres : null;
  }
}
