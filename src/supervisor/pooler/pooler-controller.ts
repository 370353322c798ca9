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
  DRAIN_MS_MIN,
  type Pool,
  type PooledTransaction,
  type PoolerSettings,
} from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { modeOf } from "../../cluster/pooler/pooler-spec.ts";
import { includesLogin } from "../../cluster/pooler/renewal.ts";
import { READ_ONLY_PARAMETER } from "../../cluster/status/read-only.ts";
import {
  type DatabaseEntry,
  INTERNAL_NAMES,
  readersOf,
  withRealNamesMarked,
} from "../../postgres/pooler/render-pooler.ts";
import { type StartedProcess, signalProcess } from "../../system/own-processes.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { AccessWatch } from "./access-watch.ts";
import { BudgetManager } from "./budget-manager.ts";
import { CrashWatch } from "./crash-watch.ts";
import { FailedLogins } from "./failed-logins.ts";
import { canBeLookedUp, LoginWatch } from "./login-watch.ts";
import { ModeChange } from "./mode-change.ts";
import type { PauseDeadlines } from "./pause-clock.ts";
import { PoolRenewal } from "./pool-renewal.ts";
import { PoolerCheck } from "./pooler-check.ts";
import {
  acceptsConnections,
  addressMatcherOf,
  PoolerConsole,
  poolerSocketOf,
  type ServerFilter,
} from "./pooler-console.ts";
import type { PoolerFiles } from "./pooler-files.ts";
import { ALL_LOGINS } from "./read-only-watch.ts";
import { WriterHold } from "./writer-hold.ts";

export interface PoolerControllerOptions {
  readonly process: StartedProcess;
  readonly port: number;
  readonly logFile: string;
  /** Returns the requested settings, or null if the member has sent none to this supervisor yet. */
  readonly settings: () => PoolerSettings | null;
  readonly pause: PauseDeadlines;
  readonly files: PoolerFiles;
  readonly counts: { pauses: number; expiredPauses: number };
  readonly onPrimaryLost: () => void;
  /** Asks for another step as soon as possible. */
  readonly wake: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

const POLL_MS = 3;
const CONFIRM_TIMEOUT_MS = 2_000;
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
const FORMER_SERVER_GRACE_MS = 500;
/** The precision of the times on PgBouncer's console, which shows whole seconds. */
const CONSOLE_PRECISION_MS = 1_000;

export class PoolerController {
  readonly check: PoolerCheck;
  readonly access = new AccessWatch();
  readonly renewal: PoolRenewal;
  readonly budget: BudgetManager;
  /** PgBouncer's version, or null if its console has not answered yet. */
  version: string | null = null;
  /** Whether PgBouncer has confirmed a pause, and has not been signalled to resume since. */
  isPaused = false;
  /** The settings that PgBouncer has loaded, or null if they are not known yet. */
  loadedSettings: PoolerSettings | null = null;
  pools: readonly Pool[] = [];
  /**
   * When the clients that still hang on a former server are to be disconnected, or null if no such cleanup is
   * pending.
   */
  formerServerCleanupAtMs: number | null = null;
  readonly #options: PoolerControllerOptions;
  readonly #console: PoolerConsole;
  readonly #crashWatch: CrashWatch;
  readonly #modeChange: ModeChange;
  readonly #writerHold: WriterHold;
  readonly #loginWatch = new LoginWatch();
  readonly #failedLogins: FailedLogins;
  #unansweredCount = 0;
  /** The database names that PgBouncer has loaded. */
  #loadedNames: readonly DatabaseEntry[] | null = null;
  /** The fingerprint of the files that PgBouncer has loaded. */
  #loadedFingerprint: string | undefined;
  /**
   * Whether PgBouncer needs a reload even with unchanged files, because a `SET` may have changed its
   * settings.
   */
  #isReloadPending = true;
  #isClosed = false;

  constructor(options: PoolerControllerOptions) {
    const { process, port, clock } = options;
    const socketPath = poolerSocketOf(process, port);
    this.#options = options;
    this.#console = new PoolerConsole(socketPath, clock);
    this.#modeChange = new ModeChange(this.#console, (ids, why) => this.#disconnectClients(ids, why));
    this.#writerHold = new WriterHold(this.#console, clock);
    this.#crashWatch = new CrashWatch(socketPath, clock, options.onPrimaryLost);
    this.check = new PoolerCheck(socketPath, clock);
    this.#failedLogins = new FailedLogins(options.logFile);
    this.renewal = new PoolRenewal({
      ...{ socketPath, clock, console: this.#console, wake: options.wake },
      askPrimary: (sql) => this.check.query(sql),
      readers: () => readersOf(options.files.names),
      disconnectClients: (ids, why) => this.#disconnectClients(ids, why),
    });
    this.budget = new BudgetManager({
      ...{ process, socketPath, console: this.#console, clock, log: options.log },
      settings: () => this.loadedSettings,
      isServing: () => !this.isPaused && options.pause.activePause === null,
      readers: () => readersOf(options.files.names),
      primaryChangeKey: () => this.check.processCount,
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
      await this.#readPauseState();
      const [settings, activePause] = [this.#options.settings(), pause.activePause];
      if (activePause !== null && !this.isPaused) await this.#pause(activePause.isPlanned === true);
      if (settings !== null) await this.#loadSettings(settings);
      // If newer settings have arrived meanwhile, PgBouncer stays paused until the next step has loaded them.
      if (pause.activePause === null && this.isPaused && settings === this.#options.settings())
        await this.#resume();
      if (pause.activePause === null && !this.isPaused) {
        pause.disarmWatchdog();
        this.#crashWatch.open();
        this.#inBackground(this.#runCheck());
        if (this.check.hasFailed) this.#inBackground(this.check.probeReaders());
        await this.#disconnectFormerServerClients();
        await this.#clearStaleReadOnlyDefault();
      }
      await this.readPools();
      this.budget.follow(this.pools);
      // No renewal runs during a pause, which closes all server connections anyway and must not be delayed.
      if (pause.activePause === null) await this.#renewServerConnections();
    } catch (error) {
      if (this.#isClosed) return;
      if (pause.activePause === null) this.#resumeBySignal();
      // The budget is still checked, so that sessions do not wait for a connection only because a file cannot
      // be written.
      this.budget.follow(null);
      throw error;
    }
  }

  async readPools(): Promise<void> {
    this.pools = withRealNamesMarked(await this.#console.pools(), this.#options.files.names);
  }

  /**
   * Pauses PgBouncer by a signal, without waiting for a step, because in a failover each millisecond before
   * the pause fails queries. The next step does the rest.
   */
  pauseAtOnce(): void {
    this.#signal("SIGUSR1");
    this.#options.pause.armWatchdog(this.#options.process);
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
    const startedAtMs = clock.nowMs();
    const isServerAddress = await addressMatcherOf(server);
    const isOnServer = (address: string, name: string) =>
      name !== INTERNAL_NAMES.watch && isServerAddress(address);
    while (!this.#isClosed) {
      const takesNoNewWork =
        pauseId === undefined
          ? this.loadedSettings !== null && this.loadedSettings.standby.member !== server.member
          : this.isPaused && pause.activePause?.id === pauseId;
      const { spec } = this.loadedSettings ?? {};
      // Clients with session pooling are not waited for, because they keep their server connection until they
      // disconnect.
      const busyServers = (takesNoNewWork ? await this.#console.assignedServers(isOnServer) : []).filter(
        ({ role }) => role === POOLER_ROLE || spec === undefined || modeOf(spec, role) !== "session",
      );
      const waitedMs = clock.nowMs() - startedAtMs;
      if (takesNoNewWork && (busyServers.length === 0 || waitedMs >= withinMs))
        return busyServers.filter(({ role }) => role !== POOLER_ROLE).map(({ transaction }) => transaction);
      if (waitedMs >= Math.max(withinMs, DRAIN_MS_MIN))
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

  async disconnectWriters(why: string): Promise<void> {
    const readers = readersOf(this.#options.files.names);
    const isWriter = (role: string, name: string) => role !== POOLER_ROLE && !readers.has(name);
    await this.#disconnectClients(await this.#console.clientsWhere(isWriter), why);
  }

  /** Stops controlling PgBouncer, which may keep running and is resumed if it was paused. */
  close(): void {
    this.#isClosed = true;
    this.#options.pause.endOwnPause();
    this.#resumeBySignal();
    // The reload restores the limits of the configuration file. Nobody else would open the reserve pool for
    // sessions, or raise a pool size that happens to be small.
    if (this.budget.hasSetLimits) this.#signal("SIGHUP");
    for (const session of [this.budget, this.#console, this.check, this.#crashWatch, this.renewal])
      session.close();
  }

  async #readPauseState(): Promise<void> {
    try {
      this.version ??= await this.#awaitConsole();
      const isPaused = await this.#console.isPaused();
      // After `pauseAtOnce`, PgBouncer is paused but `#pause` has not run yet. `isPaused` stays false in that
      // case, so that the step does the rest.
      this.isPaused = isPaused && (this.isPaused || this.#options.pause.activePause === null);
      this.#unansweredCount = 0;
    } catch (error) {
      this.#unansweredCount += 1;
      if (this.#unansweredCount >= UNANSWERED_MAX) this.#signal("SIGKILL");
      throw error;
    }
  }

  /**
   * Waits for the console, whose socket appears some milliseconds after PgBouncer's start, and returns
   * PgBouncer's version.
   */
  async #awaitConsole(): Promise<string> {
    const { clock } = this.#options;
    for (const untilMs = clock.nowMs() + CONFIRM_TIMEOUT_MS; ; await clock.sleep(10 * POLL_MS)) {
      try {
        return await this.#console.version();
      } catch (error) {
        if (clock.nowMs() >= untilMs || this.#isClosed) throw error;
      }
    }
  }

  async #pause(isPlanned: boolean): Promise<void> {
    const { pause, process, counts } = this.#options;
    pause.armWatchdog(process);
    if (isPlanned) await this.#finishLogins();
    this.check.reset();
    await this.#setPaused(true);
    this.#crashWatch.close();
    counts.pauses += 1;
  }

  async #resume(): Promise<void> {
    const { pause, counts, clock, log } = this.#options;
    if (pause.isExpired) {
      counts.expiredPauses += 1;
      log.warn("supervisor.pooler.pause-expired", {});
    }
    await this.#setPaused(false);
    this.check.reset();
    if (this.formerServerCleanupAtMs !== null)
      this.formerServerCleanupAtMs = clock.nowMs() + FORMER_SERVER_GRACE_MS;
  }

  /**
   * Pauses or resumes PgBouncer, and waits for the confirmation. Signals are used because the command `PAUSE`
   * returns only when all transactions have ended, and never returns after a `RESUME`.
   */
  async #setPaused(isPaused: boolean): Promise<void> {
    const { clock, log, pause } = this.#options;
    const untilMs = clock.nowMs() + CONFIRM_TIMEOUT_MS;
    this.isPaused = false;
    this.#signal(isPaused ? "SIGUSR1" : "SIGUSR2");
    while ((await this.#console.isPaused()) !== isPaused) {
      // `pauseAtOnce` has paused PgBouncer again in the meantime.
      if (!isPaused && pause.activePause !== null) return;
      if (clock.nowMs() >= untilMs) throw new Error(`PgBouncer does not ${isPaused ? "pause" : "resume"}`);
    }
    this.isPaused = isPaused;
    log.info(isPaused ? "supervisor.pooler.paused" : "supervisor.pooler.resumed", {});
  }

  /**
   * Resumes PgBouncer by signals, without confirmation. This also works if its console does not answer or its
   * files cannot be written. The reload undoes any `SET`.
   */
  #resumeBySignal(): void {
    if (!this.#options.pause.isGuarded) return;
    this.#signal("SIGHUP");
    this.#signal("SIGUSR2");
    this.#options.pause.disarmWatchdog();
  }

  #finishLogins(): Promise<void> {
    this.#isReloadPending = true;
    return this.#console.finishLogins();
  }

  async #renewServerConnections(): Promise<void> {
    await this.renewal.closeUnused(this.pools);
    if (!this.renewal.isDue) return;
    await this.#finishLogins();
    await this.renewal.renewDue();
    await this.#console.reload();
    this.#isReloadPending = false;
  }

  /**
   * Writes the files for these settings, makes PgBouncer load them, and disconnects the clients that the
   * change affects.
   */
  async #loadSettings(settings: PoolerSettings): Promise<void> {
    const { files, pause, clock, logFile } = this.#options;
    const { names } = files;
    await this.#readNewGroups(settings);
    const { holdsWriters } = files;
    if (holdsWriters && !this.isPaused) await this.#writerHold.prepare();
    files.recordBudget(this.budget.use?.connections);
    const fingerprint = await files.write(settings);
    this.#loadedFingerprint ??= await this.#console.mark();
    if (this.#loadedFingerprint !== fingerprint && !this.isPaused) await this.#finishLogins();
    if (this.#loadedFingerprint !== fingerprint || this.#isReloadPending) {
      await this.#modeChange.beforeReload(this.loadedSettings?.spec, settings.spec);
      await this.#console.reload();
      this.#isReloadPending = false;
      // The fingerprint is read back, because before 1.25 PgBouncer answers a failed reload like a successful
      // one.
      this.#loadedFingerprint = await this.#console.mark();
    }
    if (this.#loadedFingerprint !== fingerprint)
      throw new Error(`PgBouncer has not loaded its new settings: see ${logFile}`);
    await this.#modeChange.afterReload(this.loadedSettings?.spec, settings.spec);
    if (this.loadedSettings?.primary.member !== settings.primary.member) {
      pause.endOwnPause();
      this.#crashWatch.close();
      this.check.reset();
      if (settings.isReadOnly !== true) this.#inBackground(this.#disconnectPromotedReaders(settings));
    }
    const { primary, standby } = this.loadedSettings ?? {};
    if (primary?.member !== settings.primary.member || standby?.member !== settings.standby.member)
      this.formerServerCleanupAtMs = clock.nowMs() + FORMER_SERVER_GRACE_MS;
    // This site has become a standby cluster. Writers would get errors for as long as they stay connected,
    // but they find the other site when they reconnect.
    if (
      this.loadedSettings !== null &&
      this.loadedSettings.isReadOnly !== true &&
      settings.isReadOnly === true
    )
      await this.disconnectWriters("this site has no primary any more");
    await this.#writerHold.follow(holdsWriters, () =>
      this.disconnectWriters("this pooler serves only readers"),
    );
    this.loadedSettings = settings;
    this.#loadedNames = names;
  }

  /**
   * Disconnects readers from a standby that has become the primary. Their sessions would otherwise stay
   * there, and use up the connections that writers need.
   */
  async #disconnectPromotedReaders({ primary, spec }: PoolerSettings): Promise<void> {
    // A new supervisor does not know whether readers are on the primary because they fell back to it for lack
    // of a standby, so it leaves them alone.
    if (this.loadedSettings === null && spec.readFallback !== "none") return;
    const [isPrimary, readers] = [await addressMatcherOf(primary), readersOf(this.#options.files.names)];
    const mustLeave = (role: string) => spec.readFallback === "none" || modeOf(spec, role) === "session";
    const isPromoted = (address: string, name: string) => readers.has(name) && isPrimary(address);
    await this.#disconnectAtServers(isPromoted, "their standby has become the primary", mustLeave);
  }

  /**
   * Runs the health check, and then updates the database names, roles and groups from the primary. The
   * database names are updated only if PgBouncer had loaded the previous list when the check started. This
   * ensures that PgBouncer has disconnected the clients of a name which that list omitted.
   */
  async #runCheck(): Promise<void> {
    const { files, wake } = this.#options;
    const { names } = files;
    const databases = await this.check.run(this.loadedSettings ?? {});
    if (databases === null) return;
    if (this.check.readOnly.endedWindows.length > 0) wake();
    if (names === this.#loadedNames && names === files.names && files.recordDatabases(databases)) wake();
    await this.#checkRoles();
    if (await this.#readGroups()) wake();
    await this.renewal.checkServers(this.pools);
  }

  /**
   * Reads the members of the groups that new rules name, before the rules are written. A rule that rejects a
   * group would reject everybody until the members are known. This is skipped during a pause or a change of
   * the primary, which must not be delayed.
   */
  async #readNewGroups({ access, primary }: PoolerSettings): Promise<void> {
    const { files, pause, log } = this.#options;
    const isSteady = pause.activePause === null && !this.isPaused && !this.check.hasFailed;
    if (
      !isSteady ||
      this.loadedSettings?.primary.member !== primary.member ||
      this.loadedSettings.access === access
    )
      return;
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
    const neededGroups = groupsOfAccess(access);
    const groups = neededGroups === null ? null : await this.check.readGroups(neededGroups);
    return access === settings()?.access && files.recordGroups(groups);
  }

  /**
   * Asks the primary about the roles that use the pooler, and disconnects clients whose role is locked out or
   * whose password is outdated.
   */
  async #checkRoles(): Promise<void> {
    const { access, pools } = this;
    const { clock } = this.#options;
    const connected = this.#loginWatch.connectedRolesOf(pools);
    const failedRoles = (await this.#failedLogins.rolesAmong(pools)).filter(canBeLookedUp);
    const rolesToCheck = new Set([
      ...connected,
      ...failedRoles,
      ...access.turnedAway.map(({ role }) => role),
    ]);
    const logins = await this.check.logins([...rolesToCheck]);
    access.update(logins, connected, failedRoles, clock.nowMs());
    const lockedOutRoles = this.#loginWatch.update(logins, connected);
    if (connected.some((role) => lockedOutRoles.has(role)))
      await this.#disconnectClients(
        await this.#console.clientsWhere((role) => lockedOutRoles.has(role)),
        "their role may not log in",
      );
    if (access.isWatchingClients)
      await this.#disconnectClients(
        access.clientsToDisconnect(await this.#console.clients(), pools, clock.nowMs()),
        "their password has changed",
      );
  }

  /**
   * Disconnects the clients that still use a former server. A server that is dead or partitioned never
   * answers, and its connections would fill the pools for minutes. Readers may finish on a former standby
   * that still accepts connections.
   */
  async #disconnectFormerServerClients(): Promise<void> {
    const { clock, files } = this.#options;
    if (
      this.loadedSettings === null ||
      this.formerServerCleanupAtMs === null ||
      clock.nowMs() < this.formerServerCleanupAtMs
    )
      return;
    const [isPrimary, isStandby] = [
      await addressMatcherOf(this.loadedSettings.primary),
      await addressMatcherOf(this.loadedSettings.standby),
    ];
    const readers = readersOf(files.names);
    await this.#disconnectAtServers(
      (address, name) => !readers.has(name) && !isPrimary(address),
      "their server is not the primary",
    );
    // A login whose `auth_query` went to a dead primary would wait for a minute, and `KILL_CLIENT` cannot find it.
    const hangingLogins = await this.#console.assignedServers(
      (address, name) => name === INTERNAL_NAMES.primary && !isPrimary(address),
    );
    if (hangingLogins.some(({ clientId }) => clientId === ""))
      await this.#console.closeName(INTERNAL_NAMES.primary);
    // This also ends a pause that an interrupted attempt, or an earlier supervisor, has left.
    for (const name of [INTERNAL_NAMES.primary, INTERNAL_NAMES.standby]) await this.#console.resumeName(name);
    const onFormerStandbys = await this.#console.assignedServers(
      (address, name) => (readers.has(name) || name === INTERNAL_NAMES.standby) && !isStandby(address),
    );
    const disconnectIfDead = async (server: string): Promise<void> => {
      if (await acceptsConnections(server, clock)) return;
      await this.#disconnectAtServers(
        (address, name) => readers.has(name) && address === server,
        "their server is unreachable",
      );
      if (!onFormerStandbys.some((each) => each.server === server && each.clientId === "")) return;
      try {
        await this.#console.closeName(INTERNAL_NAMES.standby);
      } finally {
        await this.#console.resumeName(INTERNAL_NAMES.standby);
      }
    };
    for (const server of new Set(onFormerStandbys.map((assigned) => assigned.server)))
      this.#inBackground(disconnectIfDead(server));
    this.formerServerCleanupAtMs = null;
  }

  /**
   * Cleans up after `default_transaction_read_only` has stopped applying to some logins. New server
   * connections make each pool report the current settings to new clients. A setting that PgBouncer tracks
   * for a connected client can only be cleared by disconnecting that client.
   */
  async #clearStaleReadOnlyDefault(): Promise<void> {
    const { clock, wake, files } = this.#options;
    const { endedWindows } = this.check.readOnly;
    if (endedWindows.length === 0) return;
    const [spec, readers] = [this.loadedSettings?.spec, readersOf(files.names)];
    const pools = (await this.#console.pools()).filter((pool) => includesLogin(endedWindows, pool));
    await this.#finishLogins();
    await this.#console.reconnect(
      includesLogin(endedWindows, ALL_LOGINS) ? undefined : pools.map(({ database }) => database),
    );
    if (await this.#console.tracksPerClient(READ_ONLY_PARAMETER)) {
      const ids = await this.#console.clientsWhere((role, database, _, agoMs) => {
        // A pooled session keeps its server connection, so it can have got the read-only default only when it
        // connected. Other clients can have got it with any request.
        const exposedAtMs =
          clock.nowMs() - agoMs(spec && modeOf(spec, role) === "session" ? "connect" : "request");
        const exposedWindows = endedWindows.filter(
          ({ sinceMs }) => !(exposedAtMs + CONSOLE_PRECISION_MS < sinceMs),
        );
        return (
          role !== POOLER_ROLE && !readers.has(database) && includesLogin(exposedWindows, { role, database })
        );
      });
      await this.#disconnectClients(ids, "PgBouncer would keep them read-only");
    }
    this.check.readOnly.forget(endedWindows);
    // The next step does the reload that lets pools grow again.
    wake();
  }

  /** Disconnects the applications' clients that have a connection to the selected servers. */
  async #disconnectAtServers(
    filter: ServerFilter,
    why: string,
    matchesRole = (_role: string) => true,
  ): Promise<void> {
    const busyServers = await this.#console.assignedServers(filter);
    const ids = busyServers.flatMap(({ role, clientId }) =>
      role !== POOLER_ROLE && matchesRole(role) ? clientId : [],
    );
    await this.#disconnectClients(ids, why);
  }

  async #disconnectClients(ids: readonly string[], why: string): Promise<void> {
    for (const id of ids) await this.#console.disconnectClient(id);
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
