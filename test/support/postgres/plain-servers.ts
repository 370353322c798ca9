/**
 * PostgreSQL servers without a supervisor or a member, for the tests of what PostgreSQL itself does. They talk over Unix
 * sockets, unless a test gives one a port. Started as root, they run as PostgreSQL's own user.
 */

import { test } from "bun:test";
import { appendFileSync, chownSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseLsn } from "../../../src/base/lsn.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { processState } from "../../../src/supervisor/process/process-table.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { until, untilTrue } from "../until.ts";
import { makeFreshData } from "./fresh-data.ts";
import { postgresMajors } from "./postgres-majors.ts";

type Settings = Readonly<Record<string, string>>;

/** No server writes, flushes or removes anything by itself, and no connection ends by a timeout. */
const BASE_SETTINGS: Settings = {
  listen_addresses: "",
  shared_buffers: "16MB",
  max_connections: "20",
  fsync: "off",
  autovacuum: "off",
  bgwriter_lru_maxpages: "0",
  checkpoint_timeout: "1d",
  wal_keep_size: "1GB",
  wal_log_hints: "on",
  wal_sender_timeout: "0",
  wal_receiver_timeout: "0",
  wal_receiver_status_interval: "1s",
  wal_retrieve_retry_interval: "100ms",
  max_standby_streaming_delay: "-1",
};

const OWNER = postgresUser();
const AS_OWNER =
  process.getuid?.() === 0
    ? ["setpriv", `--reuid=${OWNER.uid}`, `--regid=${OWNER.gid}`, "--clear-groups", "--"]
    : [];
const SPAWNING = { cwd: "/", env: { PATH: process.env["PATH"] ?? "", PGUSER: "postgres" } };

/** Declares a test for each major, with servers of its own. */
export function testOnPlainServers(name: string, body: (servers: PlainServers) => Promise<void>): void {
  for (const installation of postgresMajors()) {
    test(`${name} (PostgreSQL ${installation.major})`, async () => {
      const servers = new PlainServers(installation);
      try {
        await body(servers);
      } finally {
        await servers.remove();
      }
    });
  }
}

export class PlainServers {
  readonly installation: Installation;
  readonly #root = mkdtempSync("/tmp/gcm-plain-");
  readonly #servers: PlainServer[] = [];

  constructor(installation: Installation) {
    this.installation = installation;
    chownSync(this.#root, OWNER.uid, OWNER.gid);
  }

  /** A server without data. */
  add(name: string): PlainServer {
    const server = new PlainServer(name, join(this.#root, name), this.installation.binDirectory);
    this.#servers.push(server);
    return server;
  }

  /** A stopped server. All of these begin as copies of one directory, so each can be a standby of any other. */
  async copy(name: string): Promise<PlainServer> {
    const server = this.add(name);
    await makeFreshData(`plain ${this.installation.binDirectory}`, server.directory, () => server.initdb());
    return server;
  }

  async primary(settings: Settings = {}, name = "primary"): Promise<PlainServer> {
    const server = await this.copy(name);
    await server.start("primary", settings);
    return server;
  }

  /** A standby that streams, and has replayed all that its source has. */
  async standby(name: string, source: PlainServer, settings: Settings = {}): Promise<PlainServer> {
    const server = await this.copy(name);
    await server.start("standby", { primary_conninfo: source.conninfo, ...settings });
    await source.untilSender(server, "state = 'streaming' AND flush_lsn IS NOT NULL");
    await server.untilReplayed(source.walEnd());
    return server;
  }

  async remove(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.stop("immediate")));
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** A server has the table `kept (n int)`, and its standby's name is its own. */
export class PlainServer {
  readonly name: string;
  readonly directory: string;
  /** A test that sets the parameter `port` sets this too, because the socket is named after it. */
  port = 5432;
  readonly #socketDirectory: string;
  readonly #binDirectory: string;
  readonly #frozen = new Set<number>();
  readonly #sessions: Session[] = [];
  #postmaster: Bun.Subprocess | null = null;

  constructor(name: string, directory: string, binDirectory: string) {
    this.name = name;
    this.directory = directory;
    this.#socketDirectory = `${directory}.socket`;
    this.#binDirectory = binDirectory;
    mkdirSync(this.#socketDirectory);
    chownSync(this.#socketDirectory, OWNER.uid, OWNER.gid);
  }

  get conninfo(): string {
    return `host=${this.#socketDirectory} port=${this.port} user=postgres dbname=postgres`;
  }

  get isRunning(): boolean {
    return this.#postmaster?.exitCode === null && this.#postmaster.signalCode === null;
  }

  get postmasterPid(): number {
    if (this.#postmaster === null) throw new Error(`${this.name} was not started`);
    return this.#postmaster.pid;
  }

  /** What the server has logged since its last start. */
  get log(): string {
    return readFileSync(`${this.directory}.log`, "utf8");
  }

  /** Runs one of PostgreSQL's programs to its end, and returns all that it has printed. */
  run(program: string, ...args: readonly string[]): string {
    const run = Bun.spawnSync(this.#command(program, args), { ...SPAWNING, timeout: WAIT_MS_MAX });
    const output = `${run.stdout.toString()}${run.stderr.toString()}`.trim();
    if (!run.success) throw new Error(`${program} ${args.join(" ")} on ${this.name}: ${output}`);
    return output;
  }

  /** Starts one of PostgreSQL's programs. */
  spawn(program: string, ...args: readonly string[]): Bun.Subprocess<"pipe", "pipe", "pipe"> {
    return Bun.spawn(this.#command(program, args), {
      ...SPAWNING,
      stdin: "pipe",
      stdout: "pipe",
      stderr: "pipe",
    });
  }

  #command(program: string, args: readonly string[]): string[] {
    return [...AS_OWNER, join(this.#binDirectory, program), ...args];
  }

  /** Appends to a file of the data directory, which then belongs to the server's user. */
  append(file: string, text = ""): void {
    appendFileSync(join(this.directory, file), text);
    chownSync(join(this.directory, file), OWNER.uid, OWNER.gid);
  }

  has(file: string): boolean {
    return existsSync(join(this.directory, file));
  }

  /** Returns a line of `pg_controldata`. */
  control(label: string): string {
    const line = this.run("pg_controldata", this.directory)
      .split("\n")
      .find((each) => each.startsWith(`${label}:`));
    if (line === undefined) throw new Error(`pg_controldata shows no ${label}`);
    return line.slice(label.length + 1).trim();
  }

  async initdb(): Promise<void> {
    this.run(
      "initdb",
      "--no-sync",
      "--no-locale",
      "-Atrust",
      "-Upostgres",
      "--wal-segsize=1",
      this.directory,
    );
    await this.start("primary");
    this.sql("CREATE TABLE kept (n int)");
    // A query that sets hint bits would write WAL that nobody flushes to its end.
    this.sql("VACUUM FREEZE");
    // The tests' WAL then begins early in a segment.
    this.sql("SELECT pg_switch_wal()");
    await this.stop("fast");
  }

  /** Starts the postmaster. Of earlier settings, only those that `settings` repeats stay. */
  launch(role: "primary" | "standby", settings: Settings = {}): void {
    for (const file of [`${this.directory}.log`, join(this.directory, "postgresql.conf")])
      rmSync(file, { force: true });
    this.configure({
      ...BASE_SETTINGS,
      cluster_name: this.name,
      unix_socket_directories: this.#socketDirectory,
      ...settings,
    });
    if (role === "standby") this.append("standby.signal");
    const stderr = Bun.file(`${this.directory}.log`);
    this.#postmaster = Bun.spawn(this.#command("postgres", ["-D", this.directory]), { ...SPAWNING, stderr });
  }

  /** Starts the server, and waits until it accepts sessions. */
  async start(role: "primary" | "standby", settings: Settings = {}): Promise<void> {
    this.launch(role, settings);
    await this.untilLogged("database system is ready to accept");
  }

  async stop(mode: "fast" | "immediate"): Promise<void> {
    if (!this.isRunning) return;
    this.#postmaster?.kill(mode === "fast" ? "SIGINT" : "SIGQUIT");
    // A frozen child would delay the stop, and a thawed one might still do its work.
    for (const pid of this.#frozen) process.kill(pid, pid === this.postmasterPid ? "SIGCONT" : "SIGKILL");
    this.#frozen.clear();
    await this.exited();
    await Promise.all(this.#sessions.splice(0).map((session) => session.close()));
  }

  async exited(): Promise<void> {
    await untilTrue(`${this.name} has exited`, () => !this.isRunning);
  }

  /** Ends every process of the server with SIGKILL. */
  async kill(): Promise<void> {
    await this.freezePostmaster();
    const children = Bun.spawnSync(["pgrep", "-P", `${this.postmasterPid}`]).stdout.toString();
    const pids = [...children.trim().split("\n").map(Number), this.postmasterPid];
    for (const pid of pids) process.kill(pid, "SIGKILL");
    this.#frozen.clear();
    await untilTrue(
      "all processes are gone",
      () => !this.isRunning && pids.every((pid) => processState(pid) === null),
    );
  }

  /** Writes settings, without a reload. */
  configure(settings: Settings): void {
    const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`);
    this.append("postgresql.conf", lines.join(""));
  }

  /** Writes settings, and returns once the postmaster has signalled all its children. */
  async reload(settings: Settings): Promise<void> {
    this.configure(settings);
    process.kill(this.postmasterPid, "SIGHUP");
    for (const [name, value] of Object.entries(settings))
      await this.until(`current_setting('${name}') = '${value}'`);
  }

  signalPromotion(): void {
    this.append("promote");
    process.kill(this.postmasterPid, "SIGUSR1");
  }

  async promote(): Promise<void> {
    this.signalPromotion();
    await this.untilLogged("database system is ready to accept connections");
  }

  /** Promotes the server, and leaves its checkpointer frozen, so that no checkpoint follows. */
  async promoteWithoutCheckpointer(): Promise<void> {
    const checkpointer = "backend_type = 'checkpointer'";
    const thawCheckpointer = await this.freeze(checkpointer);
    if (Number(this.sql("SHOW server_version_num")) < 190_000) return this.promote();

    // From 19 on, a promotion waits until every process has accepted a barrier (P10). The checkpointer does that while the promotion is frozen.
    this.signalPromotion();
    await this.untilProcess("backend_type = 'startup' AND wait_event = 'ProcSignalBarrier'");
    const thawPromotion = await this.#freeze(this.pidOf("backend_type = 'startup'"));
    thawCheckpointer();
    this.sql("CHECKPOINT");
    await this.freeze(checkpointer);
    thawPromotion();
    await this.untilLogged("database system is ready to accept connections");
  }

  /** Removes the upstream, and waits until the WAL receiver has exited. PostgreSQL may not end it by itself (P5). */
  async disconnect(): Promise<void> {
    const receiver = this.pidOf("backend_type = 'walreceiver'");
    await this.reload({ primary_conninfo: "" });
    if (this.sql("SELECT pg_is_wal_replay_paused()") === "t") process.kill(receiver, "SIGTERM");
    await this.until("NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')");
  }

  async pauseReplay(): Promise<void> {
    this.sql("SELECT pg_wal_replay_pause()");
    await this.until("pg_get_wal_replay_pause_state() = 'paused'");
  }

  /** Returns the one process of `pg_stat_activity` that meets the condition. */
  pidOf(condition: string): number {
    const pid = this.sql(`SELECT pid FROM pg_stat_activity WHERE ${condition}`);
    if (!/^\d+$/.test(pid))
      throw new Error(`${this.name} has not exactly one process with ${condition}: ${pid}`);
    return Number(pid);
  }

  /** Stops a process with SIGSTOP while it is idle, and so holds no lock. Returns what lets it go on. */
  async freeze(condition: string): Promise<() => void> {
    await this.untilProcess(condition);
    const pid = this.pidOf(condition);
    const isIdle = `SELECT wait_event_type = 'Activity' FROM pg_stat_activity WHERE pid = ${pid}`;
    return until(`${condition} is idle`, async () => {
      if (this.sql(isIdle) !== "t") return null;
      const thaw = await this.#freeze(pid);
      if (this.sql(isIdle) === "t") return thaw;
      thaw();
      return null;
    });
  }

  /** Open sessions and streams go on meanwhile. */
  freezePostmaster(): Promise<() => void> {
    return this.#freeze(this.postmasterPid);
  }

  async #freeze(pid: number): Promise<() => void> {
    process.kill(pid, "SIGSTOP");
    this.#frozen.add(pid);
    await untilTrue(`process ${pid} has stopped`, () => processState(pid) === "stopped");
    return () => {
      this.#frozen.delete(pid);
      process.kill(pid, "SIGCONT");
    };
  }

  /** Runs statements in a new session. */
  sql(text: string): string {
    return this.run("psql", "-XAtqc", text, this.conninfo);
  }

  /** Opens a session that stays, under an `application_name`. It ends with the server. */
  async session(name: string): Promise<Session> {
    const session = new Session(this.spawn("psql", "-XAtq", `${this.conninfo} application_name=${name}`));
    this.#sessions.push(session);
    await session.ask("SELECT");
    return session;
  }

  /** Inserts a row, and returns once that commit is acknowledged or waits for standbys. */
  async commit(n: number): Promise<Commit> {
    const name = `commit${n}`;
    const psql = this.spawn(
      "psql",
      "-XAtc",
      `INSERT INTO kept VALUES (${n})`,
      `${this.conninfo} application_name=${name}`,
    );
    const output = Promise.all([psql.stdout.text(), psql.stderr.text()]).then((texts) =>
      texts.join("").trim(),
    );
    const isWaiting = () =>
      this.sql(`SELECT wait_event FROM pg_stat_activity WHERE application_name = '${name}'`) === "SyncRep";
    await untilTrue(`${name} ends or waits`, () => psql.exitCode !== null || isWaiting());
    return { output, isWaiting, isAcknowledged: async () => (await output) === "INSERT 0 1" };
  }

  /** Returns the distinct values in `kept`. */
  rows(): readonly number[] {
    return JSON.parse(this.sql("SELECT coalesce(json_agg(DISTINCT n ORDER BY n), '[]') FROM kept"));
  }

  /** Returns the WAL position that an expression has. */
  lsn(expression: string): number {
    return lsnOf(this.sql(`SELECT ${expression}`));
  }

  /** Returns what a primary has flushed, or a standby has replayed. */
  walEnd(): number {
    return this.lsn(
      "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END",
    );
  }

  /** Returns a column of `pg_stat_replication`. */
  sender({ name }: PlainServer, column: string): string {
    return this.sql(`SELECT ${column} FROM pg_stat_replication WHERE application_name = '${name}'`);
  }

  until(condition: string): Promise<void> {
    return untilTrue(`${this.name}: ${condition}`, () => this.sql(`SELECT ${condition}`) === "t");
  }

  untilProcess(condition: string): Promise<void> {
    return this.until(`EXISTS (SELECT FROM pg_stat_activity WHERE ${condition})`);
  }

  untilSender({ name }: { readonly name: string }, condition: string): Promise<void> {
    return this.until(
      `EXISTS (SELECT FROM pg_stat_replication WHERE application_name = '${name}' AND ${condition})`,
    );
  }

  untilReceived(lsn: number): Promise<void> {
    return this.until(`pg_last_wal_receive_lsn() - '0/0' >= ${lsn}`);
  }

  untilReplayed(lsn: number): Promise<void> {
    return this.until(`pg_last_wal_replay_lsn() - '0/0' >= ${lsn}`);
  }

  /** Waits until this server's WAL sender has handled a report of all present WAL from that standby, and sleeps again. */
  async untilConfirmedBy(standby: PlainServer): Promise<void> {
    await this.untilSender(standby, `state = 'streaming' AND flush_lsn - '0/0' >= ${this.walEnd()}`);
    await this.untilProcess(`application_name = '${standby.name}' AND wait_event = 'WalSenderMain'`);
  }

  untilLogged(text: string): Promise<void> {
    return untilTrue(`${this.name} logs "${text}"`, () => {
      const { isRunning, log } = this;
      if (!isRunning && !log.includes(text))
        throw new Error(`${this.name} has exited without "${text}":\n${log}`);
      return log.includes(text);
    });
  }
}

export interface Commit {
  /** All that its client has printed in the end. */
  readonly output: Promise<string>;
  isWaiting(): boolean;
  /** Waits for the answer, which must be a success without a warning. */
  isAcknowledged(): Promise<boolean>;
}

const END_MARK = "(answered)\n";

class Session {
  readonly #psql: Bun.Subprocess<"pipe", "pipe", "pipe">;

  constructor(psql: Bun.Subprocess<"pipe", "pipe", "pipe">) {
    this.#psql = psql;
  }

  /** Returns the rows, or rejects if a statement fails. */
  async ask(text: string): Promise<string> {
    this.#psql.stdin.write(`\\set ON_ERROR_STOP on\n${text};\n\\echo ${END_MARK}`);
    await this.#psql.stdin.flush();
    let answer = "";
    for await (const chunk of this.#psql.stdout.values({ preventCancel: true })) {
      answer += Buffer.from(chunk).toString();
      if (answer.endsWith(END_MARK)) return answer.slice(0, -END_MARK.length).trim();
    }
    throw new Error(`${text}: ${await this.#psql.stderr.text()}`);
  }

  async close(): Promise<void> {
    await this.#psql.stdin.end();
    await this.#psql.exited;
  }
}

export function lsnOf(text: string): number {
  const parsed = parseLsn(text);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}
