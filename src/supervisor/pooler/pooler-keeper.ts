/**
 * Keeps this host's PgBouncer as the member wants it: running, with these files, paused or not (`roadmap/0023-pooler.md`). Each turn
 * compares PgBouncer's own word with that. Without a pooler there are no turns.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import {
  POOLS_MAX,
  type Pool,
  type PooledTransaction,
  type PoolerHost,
  type PoolerReport,
  type PoolerSettings,
} from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { findPgBouncer } from "../../postgres/pooler/pgbouncer.ts";
import { readNames, renderPooler } from "../../postgres/pooler/render-pooler.ts";
import type { Question } from "../socket/questions.ts";
import type { StatePaths } from "../state-directory.ts";
import { PauseClock } from "./pause-clock.ts";
import { findPrimary, PoolerCheck } from "./pooler-check.ts";
import { leadsTo, PoolerConsole } from "./pooler-console.ts";
import { type PoolerNote, readNote, removeFiles, writeFiles } from "./pooler-files.ts";
import { PoolerProcess } from "./pooler-process.ts";

export interface PoolerKeeperOptions {
  readonly paths: StatePaths;
  readonly installation: { readonly binDirectory: string };
  readonly clock: Clock;
  readonly log: Log;
}

const TURN_MS = 1_000;
const POLL_MS = 3;
const CONFIRM_MS = 2_000;
/** A PgBouncer that ends again and again is started after twice the time before. */
const RESTART_MS = { first: 100, last: 10_000, forgottenAfter: 60_000 };
/** One that has not answered for so long is replaced. */
const MUTE_MS_MAX = 10_000;
/** A member that has not spoken for so long after a pause could have begun is gone. */
const MEMBER_SILENT_MS = 2_000;
/** Connections that hang on the old primary keep their pool from refusing queries, until it has one to the new primary. */
const STRANDED_MS = 200;

/** What belongs to one process of PgBouncer. */
interface Seen {
  readonly console: PoolerConsole;
  readonly check: PoolerCheck;
  version?: string;
  answeredAtMs: number;
  isPaused: boolean;
  /** Of the files that it has read. */
  mark?: string | undefined;
  /** A `SET` may have changed it since. */
  isReloadOwed: boolean;
  /** Null: not looked at yet. */
  leads: Pick<PoolerSettings, "primary" | "standby" | "spec"> | null;
  /** When clients that still hang on a former primary are cut off. Null: there are none. */
  strandedAtMs: number | null;
  pools: readonly Pool[];
}

export class PoolerKeeper {
  readonly #options: PoolerKeeperOptions;
  readonly #directory: string;
  readonly #process: PoolerProcess;
  readonly #pause: PauseClock;
  readonly #counts = { pauses: 0, expiredPauses: 0, crashes: 0 };
  #settings: PoolerSettings | null = null;
  #settingsId: string | null = null;
  #toldAtMs = 0;
  #note: PoolerNote | null;
  #databases: readonly string[];
  /** What the files were last written from. */
  #written: { settings: PoolerSettings; databases: readonly string[]; mark: string } | null = null;
  #seen: Seen | null = null;
  /** Why the last turn has failed, and why the last start has. */
  #problem: string | null = null;
  #startProblem: string | null = null;
  #failedStarts = { count: 0, atMs: 0, retryAtMs: 0 };
  #turning: Promise<void> | null = null;
  #isTurnOwed = false;
  #timer: Timer | undefined;
  #isSearching = false;
  #isResting = false;

  /** Finds the PgBouncer of an earlier supervisor. It is left as it is until the member speaks, but for its pause. */
  constructor(options: PoolerKeeperOptions) {
    const { paths, clock } = options;
    const directory = paths.poolerDirectory;
    this.#options = options;
    this.#directory = directory;
    this.#pause = new PauseClock(clock);
    const onCrash = (words: string) => this.#crashed(words);
    this.#process = new PoolerProcess({ directory, logFile: paths.poolerLogFile, clock, onCrash });
    this.#note = readNote(directory);
    this.#databases = this.#note?.databases ?? [];
    this.#process.adopt();
    this.#wake();
  }

  get report(): PoolerReport {
    const seen = this.#process.running === null ? null : this.#seen;
    const pools = seen?.pools ?? [];
    const sum = (of: (pool: Pool) => number) => pools.reduce((total, pool) => total + of(pool), 0);
    const problem = this.#problem ?? this.#startProblem;
    const verdict = seen?.check.verdict ?? { state: problem === null ? "starting" : "down" };
    return {
      ...verdict,
      ...(seen?.isPaused === true && verdict.state !== "failing" ? { state: "paused" } : {}),
      ...(problem === null ? {} : { problem }),
      ...(seen?.version === undefined ? {} : { version: seen.version }),
      ...(seen?.leads == null
        ? {}
        : { primary: seen.leads.primary.member, standby: seen.leads.standby.member, spec: seen.leads.spec }),
      clients: sum((pool) => pool.activeClients + pool.waitingClients),
      waiting: sum((pool) => pool.waitingClients),
      settingsId: this.#settingsId,
      pools: pools.slice(0, POOLS_MAX),
      counts: { ...this.#counts },
    };
  }

  /** Returns at once: the report shows what came of it. */
  keep({ settings, settingsId, pause }: Question<"keep-pooler">): void {
    if (settings === undefined && settingsId !== this.#settingsId) return;
    const isNews = settings !== undefined || pause?.id !== this.#pause.wanted?.id;
    if (settings !== undefined) this.#settings = settings;
    this.#settingsId = settingsId;
    this.#toldAtMs = this.#options.clock.nowMs();
    this.#pause.ask(pause);
    if (isNews) this.#wake();
  }

  /**
   * Waits until nothing runs on the server, and nothing new can begin there.
   *
   * @returns what still runs after the time.
   * @throws {Error} if the pooler has not paused, or still leads there.
   */
  async drain({
    server,
    pauseId,
    withinMs,
  }: Question<"drain-pooler">): Promise<readonly PooledTransaction[]> {
    const { clock } = this.#options;
    const beganAtMs = clock.nowMs();
    const isThere = await leadsTo(server);
    for (let seen = this.#seen; seen !== null; seen = this.#seen) {
      const isClosed =
        pauseId === undefined
          ? seen.leads !== null && seen.leads.standby.member !== server.member
          : seen.isPaused && this.#pause.wanted?.id === pauseId;
      // A session has its server until it ends.
      const links =
        isClosed && this.#settings?.spec.mode !== "session" ? await seen.console.links(isThere) : [];
      const running = links.filter(({ role }) => role !== POOLER_ROLE);
      const waitedMs = clock.nowMs() - beganAtMs;
      if (isClosed && (links.length === 0 || waitedMs >= withinMs))
        return running.map(({ clientId, server: _, ...transaction }) => transaction);
      if (waitedMs >= withinMs) throw new Error(this.#problem ?? "PgBouncer still leads to that server");
      await clock.sleep(waitedMs < TURN_MS ? POLL_MS : 20 * POLL_MS);
    }
    return [];
  }

  /** The host has no pooler any more. */
  async end(): Promise<void> {
    await this.rest();
    await this.#process.stop();
    this.#forget();
    this.#settings = null;
    this.#settingsId = null;
    this.#problem = null;
    this.#startProblem = null;
    this.#written = null;
    this.#isResting = false;
    await removeFiles(this.#directory);
  }

  /** No more turns until `goOn`: another supervisor may take over. PgBouncer goes on, and is not left paused. */
  async rest(): Promise<void> {
    this.#isResting = true;
    clearTimeout(this.#timer);
    await this.#turning;
    if (this.#seen?.isPaused === true) this.#resumeBlindly();
    this.#forget();
  }

  goOn(): void {
    this.#isResting = false;
    this.#wake();
  }

  /** After `rest`, at the end of this process. */
  release(): void {
    this.#process.release();
  }

  #wake(): void {
    this.#isTurnOwed = true;
    if (this.#turning !== null || this.#isResting) return;
    clearTimeout(this.#timer);
    this.#turning = this.#turns();
  }

  async #turns(): Promise<void> {
    const { clock, log } = this.#options;
    do {
      this.#isTurnOwed = false;
      const problem = await this.#turn().then(() => null, messageOf);
      if (problem !== null && problem !== this.#problem) log.warn("supervisor.pooler.problem", { problem });
      this.#problem = problem;
    } while (this.#isTurnOwed && !this.#isResting);
    this.#turning = null;
    if (this.#isResting || (this.#settings === null && this.#process.running === null)) return;
    const due = [this.#failedStarts.retryAtMs, this.#seen?.strandedAtMs ?? 0].map(
      (atMs) => atMs - clock.nowMs(),
    );
    const delayMs = Math.min(TURN_MS, ...[...due, this.#pause.remainingMs].filter((ms) => ms > 0));
    this.#timer = setTimeout(() => this.#wake(), delayMs);
  }

  async #turn(): Promise<void> {
    const { clock } = this.#options;
    if (this.#settings !== null) await this.#run(this.#settings);
    const { running } = this.#process;
    if (running === null || this.#note === null) return;
    this.#seen ??= this.#connect(`/proc/${running.pid}/cwd/.s.PGSQL.${this.#note.port}`);
    const seen = this.#seen;
    try {
      await this.#steer(seen);
    } catch (error) {
      if (this.#pause.wanted === null && seen.isPaused) this.#resumeBlindly();
      if (clock.nowMs() - seen.answeredAtMs >= MUTE_MS_MAX) this.#process.signal("SIGKILL");
      if (this.#process.running !== null) throw error;
    }
  }

  /** Starts PgBouncer if it does not run, or if it has to listen elsewhere. */
  async #run(settings: PoolerSettings): Promise<void> {
    const start = startOf(settings.host);
    if (this.#process.running !== null && start.join() === this.#note?.start.join()) return;
    if (this.#options.clock.nowMs() < this.#failedStarts.retryAtMs) return;
    try {
      const found = await findPgBouncer(settings.host.program, process.env["PATH"] ?? "");
      if (!found.ok) throw new Error(found.error);
      await this.#process.stop();
      this.#forget();
      this.#written = null;
      await this.#write(settings, { start, port: settings.host.listen.port });
      this.#process.start(found.value.program, settings.host.listen);
      this.#options.log.info("supervisor.pooler.started", { ...found.value });
    } catch (error) {
      this.#delayStart();
      const problem = messageOf(error);
      if (problem !== this.#startProblem)
        this.#options.log.warn("supervisor.pooler.not-started", { problem });
      this.#startProblem = problem;
    }
  }

  #connect(socketPath: string): Seen {
    const { clock } = this.#options;
    return {
      console: new PoolerConsole(socketPath, clock),
      check: new PoolerCheck(socketPath, clock),
      answeredAtMs: clock.nowMs(),
      isPaused: false,
      isReloadOwed: true,
      leads: null,
      strandedAtMs: null,
      pools: [],
    };
  }

  /** The order matters: it pauses before it is led elsewhere, and is led elsewhere before it goes on. */
  async #steer(seen: Seen): Promise<void> {
    const { clock } = this.#options;
    if (seen.version === undefined) {
      seen.version = await this.#awaitConsole(seen);
      this.#startProblem = null;
    }
    seen.isPaused = await seen.console.isPaused();
    seen.answeredAtMs = clock.nowMs();
    const [settings, pause] = [this.#settings, this.#pause.wanted];
    if (pause !== null && !seen.isPaused) await this.#hold(seen, pause.isPlanned === true);
    if (settings !== null) await this.#lead(seen, settings);
    // Newer settings come first.
    if (this.#pause.wanted === null && seen.isPaused && settings === this.#settings) await this.#resume(seen);
    if (!seen.isPaused) this.#pause.dismiss();
    if (!seen.isPaused) void seen.check.run().then((databases) => this.#noteDatabases(databases));
    if (settings !== null) this.#followAlone(seen, settings);
    if (settings !== null) await this.#endStranded(seen, settings);
    seen.pools = await seen.console.pools();
  }

  /** Its socket appears some milliseconds after its start. */
  async #awaitConsole({ console }: Seen): Promise<string> {
    const { clock } = this.#options;
    for (const untilMs = clock.nowMs() + CONFIRM_MS; ; await clock.sleep(10 * POLL_MS)) {
      try {
        return await console.version();
      } catch (error) {
        if (clock.nowMs() >= untilMs || this.#process.running === null) throw error;
      }
    }
  }

  async #hold(seen: Seen, isPlanned: boolean): Promise<void> {
    const { running } = this.#process;
    if (running === null) return;
    // In a failover each millisecond before the pause costs queries.
    if (!isPlanned) this.#process.signal("SIGUSR1");
    this.#pause.guard(running);
    if (isPlanned) await this.#finishLogins(seen);
    seen.check.beginAnew();
    await this.#setPaused(seen, true);
    this.#counts.pauses += 1;
  }

  async #resume(seen: Seen): Promise<void> {
    if (this.#pause.isExpired) {
      this.#counts.expiredPauses += 1;
      this.#options.log.warn("supervisor.pooler.pause-expired", {});
    }
    await this.#setPaused(seen, false);
    seen.check.beginAnew();
    if (seen.strandedAtMs !== null) seen.strandedAtMs = this.#options.clock.nowMs() + STRANDED_MS;
  }

  /** By signals, because the command `PAUSE` answers only when all transactions have ended, and never after a `RESUME`. */
  async #setPaused(seen: Seen, isPaused: boolean): Promise<void> {
    const { clock, log } = this.#options;
    const untilMs = clock.nowMs() + CONFIRM_MS;
    this.#process.signal(isPaused ? "SIGUSR1" : "SIGUSR2");
    while ((await seen.console.isPaused()) !== isPaused)
      if (clock.nowMs() >= untilMs) throw new Error(`PgBouncer does not ${isPaused ? "pause" : "go on"}`);
    seen.isPaused = isPaused;
    log.info(isPaused ? "supervisor.pooler.paused" : "supervisor.pooler.resumed", {});
  }

  /** Where its console does not answer, or its files cannot be written. */
  #resumeBlindly(): void {
    this.#process.signal("SIGHUP");
    this.#process.signal("SIGUSR2");
    this.#pause.dismiss();
  }

  #finishLogins(seen: Seen): Promise<void> {
    seen.isReloadOwed = true;
    return seen.console.finishLogins();
  }

  async #lead(seen: Seen, settings: PoolerSettings): Promise<void> {
    if (this.#note !== null) await this.#write(settings, this.#note);
    const { primary, standby } = settings;
    const mark = this.#written?.mark;
    seen.mark ??= await seen.console.mark();
    if (seen.mark !== mark && !seen.isPaused) await this.#finishLogins(seen);
    if (seen.mark !== mark || seen.isReloadOwed) {
      await seen.console.reload();
      seen.isReloadOwed = false;
      // Before 1.25 a reload that has failed is answered like any other.
      seen.mark = await seen.console.mark();
    }
    if (seen.mark !== mark)
      throw new Error(`PgBouncer has not taken its new settings: see ${this.#options.paths.poolerLogFile}`);
    if (seen.leads?.primary.member !== primary.member) {
      seen.check.beginAnew();
      seen.strandedAtMs = this.#options.clock.nowMs() + STRANDED_MS;
    }
    seen.leads = { primary, standby, spec: settings.spec };
  }

  async #write(settings: PoolerSettings, started: Omit<PoolerNote, "databases">): Promise<void> {
    const databases = this.#databases;
    if (this.#written?.settings === settings && this.#written.databases === databases) return;
    const note = { ...started, databases };
    const { files, mark } = renderPooler(settings, databases, this.#options.paths);
    await writeFiles(this.#directory, files, note);
    this.#note = note;
    this.#written = { settings, databases, mark };
  }

  /** A former primary that is dead, or cut off, answers nothing, and its connections would fill the pools for minutes. */
  async #endStranded(seen: Seen, { primary }: PoolerSettings): Promise<void> {
    const { clock, log } = this.#options;
    if (seen.isPaused || seen.strandedAtMs === null || clock.nowMs() < seen.strandedAtMs) return;
    const [isPrimary, readers] = [await leadsTo(primary), readNames(this.#databases)];
    const stranded = (
      await seen.console.links((server, name) => !isPrimary(server) && !readers.has(name))
    ).filter(({ role }) => role !== POOLER_ROLE);
    for (const link of stranded) await seen.console.endClient(link);
    if (stranded.length > 0) log.warn("supervisor.pooler.clients-ended", { count: stranded.length });
    seen.strandedAtMs = null;
  }

  /** Without its member nobody tells the pooler that a change is over, or where the primary is now. It chooses none: it finds the one. */
  #followAlone(seen: Seen, settings: PoolerSettings): void {
    const { clock, log, installation } = this.#options;
    const isAlone = () => clock.nowMs() - this.#toldAtMs > settings.spec.pauseTimeoutMs + MEMBER_SILENT_MS;
    if (this.#isSearching || !isAlone() || !(seen.isPaused || seen.check.hasFailed)) return;
    this.#isSearching = true;
    void findPrimary(settings, this.#directory, installation.binDirectory).then((primary) => {
      this.#isSearching = false;
      if (primary === null || !isAlone() || settings !== this.#settings) return;
      const isOther = primary.member !== settings.primary.member;
      if (!isOther && !seen.isPaused) return;
      log.warn("supervisor.pooler.follows-alone", { primary: primary.member });
      if (isOther) this.#settings = { ...settings, primary };
      if (isOther) this.#settingsId = null;
      this.#pause.expire();
      this.#wake();
    });
  }

  #noteDatabases(databases: readonly string[] | null): void {
    if (databases === null || JSON.stringify(databases) === JSON.stringify(this.#databases)) return;
    this.#databases = databases;
    this.#wake();
  }

  #crashed(lastWords: string): void {
    this.#counts.crashes += 1;
    this.#startProblem = `PgBouncer has ended, and is started again: ${lastWords}`;
    this.#options.log.warn("supervisor.pooler.ended", { lastWords });
    this.#forget();
    this.#delayStart();
    this.#wake();
  }

  #delayStart(): void {
    const atMs = this.#options.clock.nowMs();
    const before = this.#failedStarts;
    const count = atMs - before.atMs < RESTART_MS.forgottenAfter ? before.count + 1 : 1;
    const retryAtMs = atMs + Math.min(RESTART_MS.first * 2 ** (count - 1), RESTART_MS.last);
    this.#failedStarts = { count, atMs, retryAtMs };
  }

  #forget(): void {
    this.#seen?.console.close();
    this.#seen?.check.close();
    this.#seen = null;
    this.#pause.dismiss();
  }
}

/** A reload changes none of these. */
function startOf({ program, listen }: PoolerHost): readonly string[] {
  return [program ?? "", listen.host, String(listen.port)];
}
