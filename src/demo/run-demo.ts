/**
 * `guacamole demo` runs a complete cluster on this machine, kills the primary twice under load, and verifies
 * that no acknowledged row was lost. If PgBouncer is installed, it first shows a switchover.
 */

import { randomBytes, randomInt } from "node:crypto";
import { join, resolve } from "node:path";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import type { DemoOptions } from "../cli/client/ports.ts";
import type { Terminal } from "../cli/program/terminal.ts";
import { quoteForShell } from "../cli/status/connection-string.ts";
import { renderStatus } from "../cli/status/render-status.ts";
import { createLedgerDatabase, LedgerWriter } from "../postgres/ledger-writer.ts";
import { findPgBouncer } from "../postgres/pooler/pgbouncer.ts";
import { psqlIn } from "../postgres/psql.ts";
import { installationOf } from "../postgres/versions.ts";
import { copyLogs, describeLogs } from "./failure-logs.ts";
import { isWritableAndAllStreaming, LocalCluster, type LocalMember } from "./local-cluster.ts";
import { Pgbench } from "./pgbench.ts";
import { describePooledSwitchover, type PooledSwitchover, runPooledSwitchover } from "./pooled-switchover.ts";

export interface DemoPorts {
  readonly selfCommand: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly terminal: Terminal;
  readonly interrupted: AbortSignal;
}

const EXIT_OK = 0;
const EXIT_USAGE = 2;
const EXIT_FAILED = 5;
const MEMBERS = 3;
const WRITERS = 4;
const REDRAW_INTERVAL_MS = 250;
const REPORT_INTERVAL_MS = 2_000;
const FAILOVER_MS_MAX = 60_000;
const REJOIN_MS_MAX = 120_000;
const NO_PGBOUNCER_NOTICE =
  "with PgBouncer 1.24 or later (--pgbouncer), this would also show a switchover that no client notices";
const DOWNTIME_NOTICE = [
  "The times below were measured by the demo's clients. The downtime in 'status' and 'history' is",
  "the cluster's own view, and can be shorter or longer: it runs from when the cluster noticed the",
  "crash, or last heard from the host, until it saw that the new primary can commit.",
].join("\n");

/**
 * Runs the demo.
 * @returns the exit code, which is 0 only if no row was lost, no client of a pooler got an error, and all
 * members stream at the end.
 */
export async function runDemo(options: DemoOptions, ports: DemoPorts): Promise<number> {
  const installation = installationOf(options.binDir, ports.environment["PATH"] ?? "", null);
  if (!installation.ok) {
    ports.terminal.err(`guacamole: ${installation.error}\n`);
    return EXIT_USAGE;
  }
  const pgbouncer = await findPgBouncer(options.pgbouncer, ports.environment["PATH"] ?? "");
  if (!pgbouncer.ok && options.pgbouncer !== null) {
    ports.terminal.err(
      `guacamole: --pgbouncer: ${pgbouncer.error.replace("pooler.program", "this option")}\n`,
    );
    return EXIT_USAGE;
  }
  let cluster: LocalCluster;
  try {
    cluster = new LocalCluster({
      size: MEMBERS,
      command: ports.selfCommand,
      binDirectory: installation.value.binDirectory,
      environment: ports.environment,
      clock: ports.clock,
      randomInteger: (min, max) => randomInt(min, max + 1),
      prefix: "guacamole-demo-",
      pgbouncer: pgbouncer.ok ? resolve(pgbouncer.value.program) : undefined,
    });
  } catch (error) {
    ports.terminal.err(`guacamole: the demo cannot begin: ${messageOf(error)}\n`);
    return EXIT_FAILED;
  }
  const demo = new Demo(cluster, options, ports);
  let shouldKeepRunning = false;
  let exitCode = EXIT_FAILED;
  try {
    demo.print(`PostgreSQL ${installation.value.version}, ${MEMBERS} members in ${cluster.root}`);
    demo.print(
      pgbouncer.ok ? `each has a pooler: PgBouncer ${pgbouncer.value.version}` : NO_PGBOUNCER_NOTICE,
    );
    exitCode = await demo.run();
    shouldKeepRunning = options.isKept && !ports.interrupted.aborted;
  } catch (error) {
    if (ports.interrupted.aborted) demo.print("interrupted");
    else demo.print(`the demo failed: ${messageOf(error)}`);
  }
  try {
    if (exitCode !== EXIT_OK && !ports.interrupted.aborted) showLogs(cluster, ports.terminal);
    await demo.close();
  } finally {
    if (!shouldKeepRunning) await cluster.remove();
  }
  return exitCode;
}

function showLogs(cluster: LocalCluster, terminal: Terminal): void {
  try {
    terminal.out(`\n${describeLogs(cluster)}`);
    terminal.out(`All logs are kept in ${copyLogs(cluster)}\n`);
  } catch (error) {
    terminal.err(`guacamole: the demo's logs cannot be kept: ${messageOf(error)}\n`);
  }
}

interface FailoverResult {
  readonly title: string;
  /** The longest time without an acknowledged write during the failover. */
  readonly gapMs: number;
  readonly from: string;
  readonly to: string;
  readonly isRejoined: boolean;
}

class Demo {
  readonly #cluster: LocalCluster;
  readonly #options: DemoOptions;
  readonly #ports: DemoPorts;
  readonly #startedAtMs: number;
  readonly #failures: FailoverResult[] = [];
  #ledgerWriter: LedgerWriter | null = null;
  #pgbench: Pgbench | null = null;
  #pooledSwitchover: PooledSwitchover | null = null;
  #token = "";
  #headline = "";
  #drawnLines = 0;
  #reportedAtMs = Number.NEGATIVE_INFINITY;

  constructor(cluster: LocalCluster, options: DemoOptions, ports: DemoPorts) {
    this.#cluster = cluster;
    this.#options = options;
    this.#ports = ports;
    this.#startedAtMs = ports.clock.nowMs();
  }

  async run(): Promise<number> {
    await this.#createCluster();
    if (this.#cluster.members.some(({ poolerPort }) => poolerPort !== undefined)) await this.#switchOver();
    await this.#startLoad();
    await this.#showStatusFor(this.#options.seconds * 1000, "writing");
    await this.#killPrimary("the primary's postmaster is killed (SIGKILL)", async (primary) => {
      this.#cluster.killPostmaster(primary);
    });
    await this.#showStatusFor(this.#options.seconds * 1000, "writing");
    await this.#killPrimary("the primary's whole member is killed, all its processes (SIGKILL)", (primary) =>
      this.#cluster.killEverything(primary),
    );
    await this.#showStatusFor(this.#options.seconds * 1000, "writing");
    return this.#verifyAndSummarize();
  }

  async close(): Promise<void> {
    await this.#pgbench?.stop();
    await this.#ledgerWriter?.stop();
    await this.#ledgerWriter?.close();
  }

  /** Prints a line with the seconds since the start. */
  print(text: string): void {
    const seconds = ((this.#ports.clock.nowMs() - this.#startedAtMs) / 1000).toFixed(1);
    this.#erase();
    this.#ports.terminal.out(`${seconds.padStart(6)} s  ${text}\n`);
  }

  async #createCluster(): Promise<void> {
    const startedAtMs = this.#ports.clock.nowMs();
    await Promise.all(this.#cluster.members.map((member) => this.#cluster.start(member)));
    this.print("three members run; PostgreSQL is not touched before 'init'");
    this.#token = await this.#cluster.form("demo");
    this.print("m1 formed the cluster, and m2 and m3 joined it");
    let phase = "";
    await this.#cluster.initialize((operation) => {
      this.#stopIfInterrupted();
      if (operation.phase !== phase) this.print(operation.log.at(-1)?.message ?? operation.phase);
      phase = operation.phase;
    });
    await this.#waitUntilAllStream("every member streams");
    this.print(
      `from nothing to a healthy cluster in ${((this.#ports.clock.nowMs() - startedAtMs) / 1000).toFixed(1)} s`,
    );
  }

  async #switchOver(): Promise<void> {
    await this.#until("every pooler serves", REJOIN_MS_MAX, ({ members }) =>
      members.every(({ pooler }) => pooler?.state === "serving"),
    );
    this.#pooledSwitchover = await runPooledSwitchover({
      cluster: this.#cluster,
      clock: this.#ports.clock,
      primary: () => this.#primary(),
      print: (text) => this.print(text),
      until: (what, condition) => this.#until(what, REJOIN_MS_MAX, condition),
    });
  }

  async #startLoad(): Promise<void> {
    const { clock } = this.#ports;
    const primary = await this.#primary();
    const password = randomBytes(18).toString("hex");
    const connection = { socketDirectory: primary.socketDirectory, port: primary.postgresPort };
    await createLedgerDatabase({ ...connection, username: "demo", password });
    const servers = this.#cluster.members.map(({ name, postgresPort }) => ({
      name,
      host: "127.0.0.1",
      port: postgresPort,
    }));
    const login = { username: "demo", password, database: "demo" };
    this.#ledgerWriter = new LedgerWriter({ servers, ...login, writers: WRITERS, pauseMs: 2, clock });
    await this.#ledgerWriter.createTable();
    this.#pgbench = new Pgbench({
      program: join(this.#cluster.binDirectory, "pgbench"),
      servers,
      ...login,
      environment: this.#ports.environment,
      clock,
    });
    await this.#pgbench.prepare();
    this.#pgbench.start();
    this.#ledgerWriter.start();
    this.print(
      `pgbench runs, and ${WRITERS} writers insert rows and remember each one that was acknowledged`,
    );
  }

  /** Kills the primary, and waits for a new one, for writes, and until all members stream again. */
  async #killPrimary(title: string, kill: (primary: LocalMember) => Promise<void>): Promise<void> {
    const { clock } = this.#ports;
    const primary = await this.#primary();
    this.print(`${primary.name}: ${title}`);
    const killedAtMs = clock.nowMs();
    await kill(primary);
    this.#headline = `${primary.name} was killed`;
    let successor = "";
    await this.#until("another member accepts writes", FAILOVER_MS_MAX, (document) => {
      successor = document.reign?.primary ?? "";
      return successor !== primary.name && document.isWritable;
    });
    const writableAtMs = clock.nowMs();
    await this.#until("the writers commit again", FAILOVER_MS_MAX, () => this.#hasWrittenSince(writableAtMs));
    const gapMs = Math.round(this.#ledgerWriter?.longestCommitGapMs(killedAtMs - 20, clock.nowMs()) ?? 0);
    this.print(`${successor} is the primary; writes were unavailable for ${gapMs} ms`);
    if (primary.process === null) {
      this.print(`${primary.name} starts again, as after a reboot`);
      await this.#cluster.start(primary);
    }
    await this.#waitUntilAllStream(`${primary.name} streams again`);
    this.print(`${primary.name} has rejoined by itself`);
    this.#failures.push({ title, gapMs, from: primary.name, to: successor, isRejoined: true });
  }

  #hasWrittenSince(sinceMs: number): boolean {
    const last = this.#ledgerWriter?.acknowledged.at(-1);
    return last !== undefined && last.atMs > sinceMs;
  }

  async #waitUntilAllStream(what: string): Promise<void> {
    await this.#until(what, REJOIN_MS_MAX, isWritableAndAllStreaming);
  }

  async #until(
    what: string,
    deadlineMs: number,
    condition: (document: ClusterDocument) => boolean,
  ): Promise<void> {
    await this.#cluster.until(what, deadlineMs, async () => {
      this.#stopIfInterrupted();
      const document = await this.#cluster.statusFromAnyMember();
      if (document !== null) this.#draw(document, `waiting until ${what}`);
      return document !== null && condition(document);
    });
  }

  async #showStatusFor(durationMs: number, headline: string): Promise<void> {
    const untilMs = this.#ports.clock.nowMs() + durationMs;
    this.#headline = headline;
    while (this.#ports.clock.nowMs() < untilMs) {
      this.#stopIfInterrupted();
      const document = await this.#cluster.statusFromAnyMember();
      if (document !== null) this.#draw(document, headline);
      await this.#ports.clock.sleep(REDRAW_INTERVAL_MS);
    }
  }

  async #primary(): Promise<LocalMember> {
    const document = await this.#cluster.statusFromAnyMember();
    if (document?.reign == null) throw new Error("the cluster has no primary");
    return this.#cluster.member(document.reign.primary);
  }

  async #verifyAndSummarize(): Promise<number> {
    const ledger = this.#ledgerWriter;
    if (ledger === null) throw new Error("the ledger was opened");
    await this.#pgbench?.stop();
    await ledger.stop();
    const lost = await ledger.findMissingRows();
    const acknowledged = ledger.acknowledged.length;
    const rejoined = this.#failures.filter(({ isRejoined }) => isRejoined).length;
    const final = await this.#cluster.statusFromAnyMember();
    const areAllStreaming = final !== null && isWritableAndAllStreaming(final);
    this.print("the end");
    if (final !== null) this.#ports.terminal.out(`\n${renderStatus(final)}\n`);
    this.#ports.terminal.out(`${this.#renderSummary(acknowledged, lost.length, areAllStreaming)}\n`);
    if (this.#options.isKept) this.#ports.terminal.out(await this.#renderConnectionHelp(final));
    const gaps = this.#failures.map(({ gapMs }) => gapMs).join(",");
    const pooled = this.#pooledSwitchover;
    const switchoverFields =
      pooled === null ? "" : ` switchover_errors=${pooled.errors} switchover_wait_ms=${pooled.longestWaitMs}`;
    this.#ports.terminal.out(
      `demo: failovers=${final?.failoverCount ?? 0} gap_ms=${gaps} acknowledged=${acknowledged} lost=${lost.length} rejoined=${rejoined}${switchoverFields}\n`,
    );
    if (pooled !== null && pooled.errors + pooled.lost > 0) return EXIT_FAILED;
    return lost.length === 0 && areAllStreaming && rejoined === this.#failures.length ? EXIT_OK : EXIT_FAILED;
  }

  #renderSummary(acknowledged: number, lost: number, areAllStreaming: boolean): string {
    const failoverLines = this.#failures.map(
      ({ title, from, to, gapMs }) =>
        `  ${from}: ${title}\n      ${to} took over; writes were unavailable for ${gapMs} ms; ${from} rejoined by itself`,
    );
    const unacknowledgedCount = this.#ledgerWriter?.unknownOutcomeCount ?? 0;
    return [
      `${DOWNTIME_NOTICE}\n`,
      ...(this.#pooledSwitchover === null
        ? []
        : [
            `  ${this.#pooledSwitchover.from}: a switchover, with clients behind a pooler\n      ${describePooledSwitchover(this.#pooledSwitchover)}`,
          ]),
      ...failoverLines,
      `  ${acknowledged} rows were acknowledged; ${lost === 0 ? "every one of them is" : `${lost} ARE NOT`} on the primary`,
      `  ${unacknowledgedCount} rows were being written when a server died; none of them was acknowledged`,
      `  ${areAllStreaming ? "all members stream" : "NOT all members stream"}`,
      "",
    ].join("\n");
  }

  async #renderConnectionHelp(document: ClusterDocument | null): Promise<string> {
    const primary =
      this.#cluster.members.find(({ name }) => name === document?.reign?.primary) ?? this.#cluster.members[0];
    if (primary === undefined) return "";
    const userNote = process.getuid?.() === 0 ? "" : " (as this user)";
    const pids = this.#cluster.members.flatMap((member) => [
      member.process?.pid,
      this.#cluster.supervisorPid(member),
      this.#cluster.postmasterPid(member),
      this.#cluster.poolerPid(member),
    ]);
    const socket = join(primary.directory, "member", "api.sock");
    const command = (name: string) =>
      [...this.#ports.selfCommand, name, "--socket", socket]
        .map((word) => (/^[\w./-]+$/.test(word) ? word : quoteForShell(word)))
        .join(" ");
    const pooled = this.#pooledSwitchover;
    return [
      "The cluster is left running:",
      `  console    ${await this.#cluster.consoleLink(primary)} (works once, for 5 minutes)`,
      `  new link   ${command("console")}`,
      `  psql       ${psqlIn(this.#cluster.binDirectory)} -h ${primary.socketDirectory} -p ${primary.postgresPort} -U postgres${userNote}`,
      ...(pooled === null ? [] : [`  pooler     ${pooled.uri} (password ${pooled.password})`]),
      `  API        https://127.0.0.1:${primary.apiPort}/v1/cluster`,
      `  Swagger    https://127.0.0.1:${primary.apiPort}/swagger (the certificate is the cluster's own)`,
      `  CA         ${join(primary.directory, "member", "tls", "ca.crt")}`,
      `  token      ${this.#token}`,
      `  status     ${command("status")} --watch`,
      `  stop it    kill -9 ${pids.filter((pid) => pid !== null && pid !== undefined).join(" ")}; sleep 1; rm -r ${this.#cluster.root}`,
      "",
    ].join("\n");
  }

  #stopIfInterrupted(): void {
    if (this.#ports.interrupted.aborted) throw new Error("interrupted");
  }

  /**
   * Shows the cluster's state: on a terminal as a table that is redrawn, otherwise, and with `--plain`, as a
   * line every `REPORT_INTERVAL_MS`.
   */
  #draw(document: ClusterDocument, what: string): void {
    const { terminal, clock } = this.#ports;
    const rate = this.#rowsPerSecond();
    if (terminal.isInteractive && !this.#options.isPlain) {
      const text = `\n${renderStatus(document)}\n${this.#headline} · ${rate} acknowledged rows/s · pgbench ${this.#pgbench?.describe() ?? "-"}\n`;
      this.#erase();
      terminal.out(text);
      this.#drawnLines = text.split("\n").length - 1;
      return;
    }
    if (clock.nowMs() - this.#reportedAtMs < REPORT_INTERVAL_MS) return;
    this.#reportedAtMs = clock.nowMs();
    const members = document.members.map(
      ({ name, role, state, timeline }) => `${name}=${role}/${state}/tl${timeline ?? "-"}`,
    );
    this.print(`${what}: ${members.join(" ")} ${rate} rows/s`);
  }

  #erase(): void {
    if (this.#drawnLines === 0) return;
    this.#ports.terminal.out(`\u001b[${this.#drawnLines}A\u001b[0J`);
    this.#drawnLines = 0;
  }

  /** Returns the number of rows that were acknowledged in the last second. */
  #rowsPerSecond(): number {
    const sinceMs = this.#ports.clock.nowMs() - 1000;
    const rows = this.#ledgerWriter?.acknowledged ?? [];
    let count = 0;
    for (let index = rows.length - 1; index >= 0 && (rows[index]?.atMs ?? 0) > sinceMs; index -= 1)
      count += 1;
    return count;
  }
}
