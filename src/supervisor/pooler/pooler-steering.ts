/**
 * Controls one PgBouncer process. Each step compares what PgBouncer's console reports with the settings and
 * the pause that are requested, and corrects the difference.
 *
 * A step pauses PgBouncer before it routes clients to another server, and resumes only after the new routing
 * is loaded. New settings are considered loaded only when PgBouncer shows the fingerprint of their files.
 * Before a reload or a planned pause, the server logins in progress are allowed to complete, because a pool
 * refuses queries after an aborted login.
 */

import type { Clock } from "../../base/clock.ts";
import { isSameJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { groupsOfAccess } from "../../cluster/pooler/group-members.ts";
import {
  LEAVE_MS_MIN,
  type Pool,
  type PooledTransaction,
  type PoolerSettings,
} from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { modeOf } from "../../cluster/pooler/pooler-spec.ts";
import { isAmong } from "../../cluster/pooler/renewal.ts";
import { READ_ONLY } from "../../cluster/status/read-only.ts";
import { OWN_NAMES, type PooledName, readersOf } from "../../postgres/pooler/render-pooler.ts";
import { type StartedProcess, signalProcess } from "../../system/own-processes.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { AccessWatch } from "./access-watch.ts";
import { BudgetKeeper } from "./budget-keeper.ts";
import { CrashWatch } from "./crash-watch.ts";
import { FailedLogins } from "./failed-logins.ts";
import { canBeAskedFor, LoginWatch } from "./login-watch.ts";
import { ModeChange } from "./mode-change.ts";
import type { PauseClock } from "./pause-clock.ts";
import { PoolRenewal } from "./pool-renewal.ts";
import { PoolerCheck } from "./pooler-check.ts";
import { type IsAt, leadsTo, PoolerConsole, socketOf, takesConnections } from "./pooler-console.ts";
import type { PoolerFiles } from "./pooler-files.ts";
import { ALL_LOGINS } from "./read-only-watch.ts";
import { WriterHold } from "./writer-hold.ts";

export interface SteeringOptions {
  readonly process: StartedProcess;
  readonly port: number;
  readonly logFile: string;
  /** Returns the requested settings, or null if the member has sent none to this supervisor yet. */
  readonly settings: () => PoolerSettings | null;
  readonly pause: PauseClock;
  readonly files: PoolerFiles;
  readonly counts: { pauses: number; expiredPauses: number };
  readonly onPrimaryLost: () => void;
  /** Asks for another step as soon as possible. */
  readonly wake: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

const POLL_MS = 3;
const CONFIRM_MS = 2_000;
/**
 * A PgBouncer whose console has not answered this many times in a row is killed and replaced. The limit is a
 * count and not a time, because it may be this process that was stalled.
 */
const UNANSWERED_MAX = 4;
/**
 * How long after a change of server the clients on the old server are disconnected. The delay gives each pool
 * time to connect to the new primary. Until it has, its connections that hang on the old primary keep it from
 * refusing queries.
 */
const STRANDED_MS = 500;
/** The precision of the times on PgBouncer's console, which shows whole seconds. */
const CONSOLE_TICK_MS = 1_000;

export class PoolerSteering {
  readonly check: PoolerCheck;
  readonly access = new AccessWatch();
  readonly renewal: PoolRenewal;
  readonly budget: BudgetKeeper;
  /** PgBouncer's version, or null if its console has not answered yet. */
  version: string | null = null;
  /** Whether PgBouncer has confirmed a pause, and has not been signalled to resume since. */
  isPaused = false;
  /** The settings that PgBouncer has loaded, or null if they are not known yet. */
  leads: PoolerSettings | null = null;
  pools: readonly Pool[] = [];
  /**
   * When the clients that still hang on a former server are to be disconnected, or null if no such cleanup is
   * pending.
   */
  strandedAtMs: number | null = null;
  readonly #options: SteeringOptions;
  readonly #console: PoolerConsole;
  readonly #watch: CrashWatch;
  readonly #modes: ModeChange;
  readonly #writers: WriterHold;
  readonly #logins = new LoginWatch();
  readonly #failedLogins: FailedLogins;
  #unanswered = 0;
  /** The database names that PgBouncer has loaded. */
  #names: readonly PooledName[] | null = null;
  /** The fingerprint of the files that PgBouncer has loaded. */
  #mark: string | undefined;
  /**
   * Whether PgBouncer needs a reload even with unchanged files, because a `SET` may have changed its
   * settings.
   */
  #isReloadOwed = true;
  #isClosed = false;

  constructor(options: SteeringOptions) {
    const { process, port, clock } = options;
    const socketPath = socketOf(process, port);
    this.#options = options;
    this.#console = new PoolerConsole(socketPath, clock);
    this.#modes = new ModeChange(this.#console, (ids, why) => this.#endClients(ids, why));
    this.#writers = new WriterHold(this.#console, clock);
    this.#watch = new CrashWatch(socketPath, clock, options.onPrimaryLost);
    this.check = new PoolerCheck(socketPath, clock);
    this.#failedLogins = new FailedLogins(options.logFile);
    this.renewal = new PoolRenewal({
      ...{ socketPath, clock, console: this.#console, wake: options.wake },
      askPrimary: (sql) => this.check.ask(sql),
      readers: () => readersOf(options.files.names),
      endClients: (ids, why) => this.#endClients(ids, why),
    });
    this.budget = new BudgetKeeper({
      ...{ process, socketPath, console: this.#console, clock, log: options.log },
      settings: () => this.leads,
      isServing: () => !this.isPaused && options.pause.wanted === null,
      readers: () => readersOf(options.files.names),
      primarySign: () => this.check.processes,
    });
  }

  /**
   * Runs one step. PgBouncer is paused before it is routed to another server, and is routed there before it
   * resumes.
   * @throws {Error} that names what has failed.
   */
  async step(): Promise<void> {
    const { pause } = this.#options;
    try {
      await this.#look();
      const [settings, wanted] = [this.#options.settings(), pause.wanted];
      if (wanted !== null && !this.isPaused) await this.#hold(wanted.isPlanned === true);
      if (settings !== null) await this.#lead(settings);
      // If newer settings have arrived meanwhile, PgBouncer stays paused until the next step has loaded them.
      if (pause.wanted === null && this.isPaused && settings === this.#options.settings())
        await this.#resume();
      if (pause.wanted === null && !this.isPaused) {
        pause.dismiss();
        this.#watch.open();
        this.#inBackground(this.#runCheck());
        if (this.check.hasFailed) this.#inBackground(this.check.tryReaders());
        await this.#endStranded();
        await this.#undoReadOnly();
      }
      await this.readPools();
      this.budget.follow(this.pools);
      // No renewal runs during a pause, which closes all server connections anyway and must not be delayed.
      if (pause.wanted === null) await this.#renew();
    } catch (error) {
      if (this.#isClosed) return;
      if (pause.wanted === null) this.#resumeBlindly();
      // The budget is still checked, so that sessions do not wait for a connection only because a file cannot
      // be written.
      this.budget.follow(null);
      throw error;
    }
  }

  async readPools(): Promise<void> {
    this.pools = await this.#console.pools();
  }

  /**
   * Pauses PgBouncer by a signal, without waiting for a step, because in a failover each millisecond before
   * the pause fails queries. The next step does the rest.
   */
  pauseAtOnce(): void {
    this.#signal("SIGUSR1");
    this.#options.pause.guard(this.#options.process);
  }

  /**
   * Waits until no transaction runs on the server through this pooler, and no new one can start there.
   *
   * @returns the transactions that still run after `withinMs`.
   * @throws {Error} if the pooler has not paused, or still routes clients to the server.
   */
  async drain({
    server,
    pauseId,
    withinMs,
  }: SupervisorRequest<"drain-pooler">): Promise<readonly PooledTransaction[]> {
    const { clock, pause } = this.#options;
    const beganAtMs = clock.nowMs();
    const isAt = await leadsTo(server);
    const isThere = (address: string, name: string) => name !== OWN_NAMES.watch && isAt(address);
    while (!this.#isClosed) {
      const hasLeft =
        pauseId === undefined
          ? this.leads !== null && this.leads.standby.member !== server.member
          : this.isPaused && pause.wanted?.id === pauseId;
      const { spec } = this.leads ?? {};
      // Clients with session pooling are not waited for, because they keep their server connection until they
      // disconnect.
      const links = (hasLeft ? await this.#console.links(isThere) : []).filter(
        ({ role }) => role === POOLER_ROLE || spec === undefined || modeOf(spec, role) !== "session",
      );
      const waitedMs = clock.nowMs() - beganAtMs;
      if (hasLeft && (links.length === 0 || waitedMs >= withinMs))
        return links.filter(({ role }) => role !== POOLER_ROLE).map(({ transaction }) => transaction);
      if (waitedMs >= Math.max(withinMs, LEAVE_MS_MIN))
        throw new Error("PgBouncer still routes clients to that server");
      await clock.sleep(Math.max(POLL_MS, waitedMs / 50));
    }
    return [];
  }

  /**
   * Whether this PgBouncer process has ever had a reader (a client of `NAME_ro`). The pools show that,
   * because PgBouncer keeps a pool for as long as it runs.
   */
  get hasHadReaders(): boolean {
    if (this.pools.length === 0) return false;
    const readers = readersOf(this.#options.files.names);
    return this.pools.some(({ database }) => readers.has(database));
  }

  async endWriters(why: string): Promise<void> {
    const readers = readersOf(this.#options.files.names);
    const isWriter = (role: string, name: string) => role !== POOLER_ROLE && !readers.has(name);
    await this.#endClients(await this.#console.clientsWhere(isWriter), why);
  }

  /** Stops controlling PgBouncer, which may keep running and is resumed if it was paused. */
  close(): void {
    this.#isClosed = true;
    this.#options.pause.endOwn();
    this.#resumeBlindly();
    // The reload restores the limits of the configuration file. Nobody else would open the reserve pool for
    // sessions, or raise a pool size that happens to be small.
    if (this.budget.hasLimited) this.#signal("SIGHUP");
    for (const session of [this.budget, this.#console, this.check, this.#watch, this.renewal])
      session.close();
  }

  async #look(): Promise<void> {
    try {
      this.version ??= await this.#awaitConsole();
      const isPaused = await this.#console.isPaused();
      // After `pauseAtOnce`, PgBouncer is paused but `#hold` has not run yet. `isPaused` stays false in that
      // case, so that the step does the rest.
      this.isPaused = isPaused && (this.isPaused || this.#options.pause.wanted === null);
      this.#unanswered = 0;
    } catch (error) {
      this.#unanswered += 1;
      if (this.#unanswered >= UNANSWERED_MAX) this.#signal("SIGKILL");
      throw error;
    }
  }

  /**
   * Waits for the console, whose socket appears some milliseconds after PgBouncer's start, and returns
   * PgBouncer's version.
   */
  async #awaitConsole(): Promise<string> {
    const { clock } = this.#options;
    for (const untilMs = clock.nowMs() + CONFIRM_MS; ; await clock.sleep(10 * POLL_MS)) {
      try {
        return await this.#console.version();
      } catch (error) {
        if (clock.nowMs() >= untilMs || this.#isClosed) throw error;
      }
    }
  }

  async #hold(isPlanned: boolean): Promise<void> {
    const { pause, process, counts } = this.#options;
    pause.guard(process);
    if (isPlanned) await this.#finishLogins();
    this.check.beginAnew();
    await this.#setPaused(true);
    this.#watch.close();
    counts.pauses += 1;
  }

  async #resume(): Promise<void> {
    const { pause, counts, clock, log } = this.#options;
    if (pause.isExpired) {
      counts.expiredPauses += 1;
      log.warn("supervisor.pooler.pause-expired", {});
    }
    await this.#setPaused(false);
    this.check.beginAnew();
    if (this.strandedAtMs !== null) this.strandedAtMs = clock.nowMs() + STRANDED_MS;
  }

  /**
   * Pauses or resumes PgBouncer, and waits for the confirmation. Signals are used because the command `PAUSE`
   * returns only when all transactions have ended, and never returns after a `RESUME`.
   */
  async #setPaused(isPaused: boolean): Promise<void> {
    const { clock, log, pause } = this.#options;
    const untilMs = clock.nowMs() + CONFIRM_MS;
    this.isPaused = false;
    this.#signal(isPaused ? "SIGUSR1" : "SIGUSR2");
    while ((await this.#console.isPaused()) !== isPaused) {
      // `pauseAtOnce` has paused PgBouncer again in the meantime.
      if (!isPaused && pause.wanted !== null) return;
      if (clock.nowMs() >= untilMs) throw new Error(`PgBouncer does not ${isPaused ? "pause" : "resume"}`);
    }
    this.isPaused = isPaused;
    log.info(isPaused ? "supervisor.pooler.paused" : "supervisor.pooler.resumed", {});
  }

  /**
   * Resumes PgBouncer by signals, without confirmation. This also works if its console does not answer or its
   * files cannot be written. The reload undoes any `SET`.
   */
  #resumeBlindly(): void {
    if (!this.#options.pause.isGuarded) return;
    this.#signal("SIGHUP");
    this.#signal("SIGUSR2");
    this.#options.pause.dismiss();
  }

  #finishLogins(): Promise<void> {
    this.#isReloadOwed = true;
    return this.#console.finishLogins();
  }

  async #renew(): Promise<void> {
    await this.renewal.closeUnused(this.pools);
    if (!this.renewal.isDue) return;
    await this.#finishLogins();
    await this.renewal.renewDue();
    await this.#console.reload();
    this.#isReloadOwed = false;
  }

  /**
   * Writes the files for these settings, makes PgBouncer load them, and disconnects the clients that the
   * change affects.
   */
  async #lead(settings: PoolerSettings): Promise<void> {
    const { files, pause, clock, logFile } = this.#options;
    const { names } = files;
    await this.#readNewGroups(settings);
    const { holdsWriters } = files;
    if (holdsWriters && !this.isPaused) await this.#writers.prepare();
    files.noteBudget(this.budget.use?.connections);
    const mark = await files.write(settings);
    this.#mark ??= await this.#console.mark();
    if (this.#mark !== mark && !this.isPaused) await this.#finishLogins();
    if (this.#mark !== mark || this.#isReloadOwed) {
      await this.#modes.beforeReload(this.leads?.spec, settings.spec);
      await this.#console.reload();
      this.#isReloadOwed = false;
      // The fingerprint is read back, because before 1.25 PgBouncer answers a failed reload like a successful
      // one.
      this.#mark = await this.#console.mark();
    }
    if (this.#mark !== mark) throw new Error(`PgBouncer has not loaded its new settings: see ${logFile}`);
    await this.#modes.afterReload(this.leads?.spec, settings.spec);
    if (this.leads?.primary.member !== settings.primary.member) {
      pause.endOwn();
      this.#watch.close();
      this.check.beginAnew();
      if (settings.isReadOnly !== true) this.#inBackground(this.#endPromotedReaders(settings));
    }
    const { primary, standby } = this.leads ?? {};
    if (primary?.member !== settings.primary.member || standby?.member !== settings.standby.member)
      this.strandedAtMs = clock.nowMs() + STRANDED_MS;
    // This site has become a standby cluster. Writers would get errors for as long as they stay connected,
    // but they find the other site when they reconnect.
    if (this.leads !== null && this.leads.isReadOnly !== true && settings.isReadOnly === true)
      await this.endWriters("this site has no primary any more");
    await this.#writers.follow(holdsWriters, () => this.endWriters("this pooler serves only readers"));
    this.leads = settings;
    this.#names = names;
  }

  /**
   * Disconnects readers from a standby that has become the primary. Their sessions would otherwise stay
   * there, and use up the connections that writers need.
   */
  async #endPromotedReaders({ primary, spec }: PoolerSettings): Promise<void> {
    // A new supervisor does not know whether readers are on the primary because they fell back to it for lack
    // of a standby, so it leaves them alone.
    if (this.leads === null && spec.readFallback !== "none") return;
    const [isPrimary, readers] = [await leadsTo(primary), readersOf(this.#options.files.names)];
    const mustLeave = (role: string) => spec.readFallback === "none" || modeOf(spec, role) === "session";
    const isPromoted = (at: string, name: string) => readers.has(name) && isPrimary(at);
    await this.#endLinks(isPromoted, "their standby has become the primary", mustLeave);
  }

  /**
   * Runs the check, and then updates the database names, roles and groups from the primary. The names are
   * updated only if PgBouncer had loaded the previous names when the check started, so that an omitted name
   * has lost its clients.
   */
  async #runCheck(): Promise<void> {
    const { files, wake } = this.#options;
    const { names } = files;
    const databases = await this.check.run(this.leads ?? {});
    if (databases === null) return;
    if (this.check.readOnly.ended.length > 0) wake();
    if (names === this.#names && names === files.names && files.noteDatabases(databases)) wake();
    await this.#followRoles();
    if (await this.#readGroups()) wake();
    await this.renewal.watchServers(this.pools);
  }

  /**
   * Reads the members of the groups that new rules name, before the rules are written. A rule that rejects a
   * group would reject everybody until the members are known. This is skipped during a pause or a change of
   * the primary, which must not be delayed.
   */
  async #readNewGroups({ access, primary }: PoolerSettings): Promise<void> {
    const { files, pause, log } = this.#options;
    const isCalm = pause.wanted === null && !this.isPaused && !this.check.hasFailed;
    if (!isCalm || this.leads?.primary.member !== primary.member || this.leads.access === access) return;
    if (isSameJson(groupsOfAccess(access), files.groups?.asked ?? null)) return;
    await this.#readGroups().catch((error: unknown) =>
      log.warn("supervisor.pooler.problem", { problem: messageOf(error) }),
    );
  }

  /**
   * Reads the members of the groups that the rules name.
   * @returns whether they differ from the members in the files.
   */
  async #readGroups(): Promise<boolean> {
    const { settings, files } = this.#options;
    const access = settings()?.access;
    if (access === undefined) return false;
    const asked = groupsOfAccess(access);
    const groups = asked === null ? null : await this.check.groups(asked);
    return access === settings()?.access && files.noteGroups(groups);
  }

  /**
   * Asks the primary about the roles that use the pooler, and disconnects clients whose role is locked out or
   * whose password is outdated.
   */
  async #followRoles(): Promise<void> {
    const { access, pools } = this;
    const { clock } = this.#options;
    const connected = this.#logins.rolesOf(pools);
    const tried = (await this.#failedLogins.rolesAmong(pools)).filter(canBeAskedFor);
    const asked = new Set([...connected, ...tried, ...access.turnedAway.map(({ role }) => role)]);
    const logins = await this.check.logins([...asked]);
    access.note(logins, connected, tried, clock.nowMs());
    const outdated = this.#logins.note(logins, connected);
    if (connected.some((role) => outdated.has(role)))
      await this.#endClients(
        await this.#console.clientsWhere((role) => outdated.has(role)),
        "their role may not log in",
      );
    if (access.isWatchingClients)
      await this.#endClients(
        access.clientsToEnd(await this.#console.clients(), pools, clock.nowMs()),
        "their password has changed",
      );
  }

  /**
   * Disconnects the clients that still use a former server. A server that is dead or partitioned never
   * answers, and its connections would fill the pools for minutes. Readers may finish on a former standby
   * that still accepts connections.
   */
  async #endStranded(): Promise<void> {
    const { clock, files } = this.#options;
    if (this.leads === null || this.strandedAtMs === null || clock.nowMs() < this.strandedAtMs) return;
    const [isPrimary, isStandby] = [await leadsTo(this.leads.primary), await leadsTo(this.leads.standby)];
    const readers = readersOf(files.names);
    await this.#endLinks(
      (at, name) => !readers.has(name) && !isPrimary(at),
      "their server is not the primary",
    );
    const former = await this.#console.links((at, name) => readers.has(name) && !isStandby(at));
    const endIfDead = async (server: string): Promise<void> => {
      if (await takesConnections(server, clock)) return;
      await this.#endLinks((at, name) => readers.has(name) && at === server, "their server is unreachable");
    };
    for (const server of new Set(former.map((link) => link.server))) this.#inBackground(endIfDead(server));
    this.strandedAtMs = null;
  }

  /**
   * Removes the traces of a read-only default that has ended. New server connections make each pool report
   * the current settings to new clients. A setting that PgBouncer tracks for a connected client can only be
   * cleared by disconnecting that client.
   */
  async #undoReadOnly(): Promise<void> {
    const { clock, wake, files } = this.#options;
    const { ended } = this.check.readOnly;
    if (ended.length === 0) return;
    const [spec, readers] = [this.leads?.spec, readersOf(files.names)];
    const pools = (await this.#console.pools()).filter((pool) => isAmong(ended, pool));
    await this.#finishLogins();
    await this.#console.reconnect(
      isAmong(ended, ALL_LOGINS) ? undefined : pools.map(({ database }) => database),
    );
    if (await this.#console.keepsForClients(READ_ONLY)) {
      const ids = await this.#console.clientsWhere((role, database, _, agoMs) => {
        // A pooled session keeps its server connection, so it can have got the read-only default only when it
        // connected. Other clients can have got it with any request.
        const metAtMs =
          clock.nowMs() - agoMs(spec && modeOf(spec, role) === "session" ? "connect" : "request");
        const met = ended.filter(({ sinceMs }) => !(metAtMs + CONSOLE_TICK_MS < sinceMs));
        return role !== POOLER_ROLE && !readers.has(database) && isAmong(met, { role, database });
      });
      await this.#endClients(ids, "PgBouncer would keep them read-only");
    }
    this.check.readOnly.forget(ended);
    // The next step does the reload that lets pools grow again.
    wake();
  }

  /** Disconnects the applications' clients that have a connection to the selected servers. */
  async #endLinks(isAt: IsAt, why: string, isMeant = (_role: string) => true): Promise<void> {
    const links = await this.#console.links(isAt);
    const ids = links.flatMap(({ role, clientId }) =>
      role !== POOLER_ROLE && isMeant(role) ? clientId : [],
    );
    await this.#endClients(ids, why);
  }

  async #endClients(ids: readonly string[], why: string): Promise<void> {
    for (const id of ids) await this.#console.endClient(id);
    if (ids.length > 0) this.#options.log.warn("supervisor.pooler.clients-ended", { count: ids.length, why });
  }

  /** Runs `work` without waiting for it, so that it delays no pause. An error is logged. */
  #inBackground(work: Promise<void>): void {
    work.catch((error: unknown) => {
      if (!this.#isClosed) this.#options.log.warn("supervisor.pooler.problem", { problem: messageOf(error) });
    });
  }

  #signal(signal: NodeJS.Signals): void {
    signalProcess(this.#options.process, signal);
  }
}
