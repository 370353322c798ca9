/** The life of one cluster on this machine: the compiled binary, real processes, real PostgreSQL. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { AuditRecordDocument } from "../../src/api/history/event-documents.ts";
import type { OperationDocument } from "../../src/api/http/operation-document.ts";
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import type { ApiClient } from "../../src/cli/client/client.ts";
import { EXIT } from "../../src/cli/client/exit-code.ts";
import { SCHEDULE_AUTHOR } from "../../src/cluster/backup/job-records.ts";
import { logsOf } from "../../src/demo/failure-logs.ts";
import type { LocalCluster, LocalMember, MemberHost } from "../../src/demo/local-cluster.ts";
import {
  createLedgerDatabase,
  type LedgerOptions,
  type LedgerServer,
} from "../../src/postgres/ledger-writer.ts";
import type { Installation } from "../../src/postgres/versions.ts";
import { ClusterStory, describeStory, LOGIN } from "./cluster-story.ts";
import { currentStatus } from "./current-status.ts";
import { WAIT_MS_MAX } from "./limits.ts";
import { PatientCluster } from "./patient-cluster.ts";
import { nextPort } from "./ports-in-turn.ts";
import { realClock } from "./postgres/postgres-clock.ts";
import { postgresMajors } from "./postgres/postgres-majors.ts";
import { remember, removed } from "./runner/left-behind.ts";
import { bareEnvironment, guacamole, type Run, testedBinary } from "./tested-binary.ts";

const LOG_LINES_SHOWN = 40;
const SLOW_WRITES_PAUSE_MS = 60;

type FormSwitches = Parameters<LocalCluster["form"]>[1];

export function newestPostgres(): Installation {
  const newest = postgresMajors().at(-1);
  if (newest === undefined) throw new Error("no complete PostgreSQL is here: 'make test' brings one");
  return newest;
}

/**
 * @param hosts absent: all members are on loopback.
 * @param program that members are started from, each time.
 */
export function makeCluster(
  size: number,
  installation: Installation = newestPostgres(),
  hosts?: readonly MemberHost[],
  program: string = testedBinary(),
  environment: Readonly<Record<string, string>> = {},
): LocalCluster {
  return new PatientCluster({
    ...(hosts === undefined ? {} : { hosts }),
    size,
    command: [program],
    binDirectory: installation.binDirectory,
    environment: { ...bareEnvironment(), ...environment },
    clock: realClock,
    randomInteger: nextPort,
    prefix: "guacamole-e2e-",
  });
}

/** Each member's API gets one port more, by a key of its file. @returns the ports, by the members' names. */
export function addApiPort(cluster: LocalCluster, key: string): ReadonlyMap<string, number> {
  return new Map(
    cluster.members.map(({ name, configPath }) => {
      const port = nextPort();
      const config = readFileSync(configPath, "utf8");
      writeFileSync(configPath, config.replace("[api]\n", `[api]\n${key} = "127.0.0.1:${port}"\n`));
      return [name, port];
    }),
  );
}

/** The host of a member that is stopped gets another address for the connections between members. @returns its port. */
export function movePeerPort({ configPath }: LocalMember): number {
  const port = nextPort();
  const config = readFileSync(configPath, "utf8");
  writeFileSync(configPath, config.replace(/(?<=\[peer\]\nlisten = "[^":]+:)\d+/, String(port)));
  return port;
}

export class ClusterLife extends ClusterStory {
  readonly cluster: LocalCluster;
  token = "";
  #lastAsked: LocalMember | null = null;

  constructor(cluster: LocalCluster) {
    super();
    this.cluster = cluster;
    remember(cluster);
  }

  get binDirectory(): string {
    return this.cluster.binDirectory;
  }

  /** From nothing to a control plane of all members. PostgreSQL is untouched. */
  async form(name = "e2e", switches: FormSwitches = {}): Promise<void> {
    await Promise.all(this.cluster.members.map((member) => this.cluster.start(member)));
    this.token = await this.cluster.form(name, switches);
  }

  async bringUp(name = "e2e", switches: FormSwitches = {}): Promise<void> {
    await this.form(name, switches);
    await this.cluster.initialize();
    await this.untilWhole();
  }

  /** From now on rows are written, through everything that happens: to the servers, or through what stands before them. */
  async startWriting(balancer: LedgerServer | null = null, how: Partial<LedgerOptions> = {}): Promise<void> {
    const { socketDirectory, postgresPort } = await this.primary();
    await createLedgerDatabase({ ...LOGIN, socketDirectory, port: postgresPort });
    const members = this.cluster.members.map((member) => ({
      name: member.name,
      host: member.host.address,
      port: member.postgresPort,
    }));
    await this.writeTo(balancer === null ? members : [balancer], how);
  }

  /** The same at a fraction of the processor time, for a story that is not about the last commits before a fault. */
  startWritingSlowly(): Promise<void> {
    return this.startWriting(null, { pauseMs: SLOW_WRITES_PAUSE_MS });
  }

  seenByAny(): Promise<ClusterDocument | null> {
    return this.cluster.statusFromAnyMember();
  }

  protected override apiOf(name: string): ApiClient | undefined {
    return this.cluster.members.find((member) => member.name === name)?.api;
  }

  override until(what: string, condition: () => Promise<boolean>): Promise<void> {
    return this.cluster.until(what, WAIT_MS_MAX, condition);
  }

  /** The member and its supervisor are of this release. Asked of the member itself: the others may not know of supervisors yet. */
  async untilOfRelease(member: LocalMember, release: string): Promise<void> {
    await this.until(`${member.name} and its supervisor are of ${release}`, async () => {
      const { members = [] } = (await this.cluster.cluster(member)) ?? {};
      const seen = members.find(({ name }) => name === member.name);
      return seen?.supervisor?.release === release && seen.release === release;
    });
  }

  /** Another member than `former` is primary and takes writes. */
  async successorOf(former: LocalMember): Promise<LocalMember> {
    const { reign } = await this.seen(
      `another member than ${former.name} takes writes`,
      (seen) => seen.reign !== null && seen.reign.primary !== former.name && seen.isWritable,
    );
    return this.cluster.member(reign?.primary ?? "");
  }

  async primary(): Promise<LocalMember> {
    const { reign } = await this.seen("there is a primary", (seen) => seen.reign !== null);
    return this.cluster.member(reign?.primary ?? "");
  }

  /** The members that are not the primary. */
  async standbys(): Promise<readonly LocalMember[]> {
    const primary = await this.primary();
    return this.cluster.members.filter((member) => member !== primary);
  }

  /** The binary's command line, asked through one member's own socket. That member knows what the command before has changed. */
  async ask(member: LocalMember, ...args: readonly string[]): Promise<Run> {
    const isAnother = this.#lastAsked !== null && this.#lastAsked !== member;
    this.#lastAsked = member;
    if (isAnother && (await this.cluster.cluster(member))?.raft.leader != null)
      await currentStatus(member.api);
    for (;;) {
      const askedAt = new Date().toISOString();
      const run = await guacamole(...args, "--socket", socketOf(member));
      const isRefused = args[0] === "backup" && args[1] === "rehearse" && run.exitCode === EXIT.refused;
      if (!isRefused || !(await this.#outwaitAutomaticRestoreTest(member, askedAt))) return run;
    }
  }

  /** The leader tests a first backup without being asked, and only one restore test runs at a time. @returns whether one was in the way. */
  async #outwaitAutomaticRestoreTest({ api }: LocalMember, askedAt: string): Promise<boolean> {
    const automatic = async () =>
      (await api.get<OperationDocument[]>("/v1/operations?consistency=linearizable", WAIT_MS_MAX)).filter(
        ({ kind, by, finishedAt }) =>
          kind === "rehearsal" && by === SCHEDULE_AUTHOR && (finishedAt ?? askedAt) >= askedAt,
      );
    if ((await automatic()).length === 0) return false;
    await this.until("the automatic restore test has ended", async () =>
      (await automatic()).every(({ status }) => status !== "running"),
    );
    return true;
  }

  /** The same on the primary's host, where it must succeed. @returns what it printed. */
  async command(...args: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.ask(await this.primary(), ...args);
    if (exitCode !== 0) throw new Error(`'guacamole ${args.join(" ")}' ended with ${exitCode}: ${stderr}`);
    return stdout;
  }

  /** The audit trail as one member has it; `args` select from it. */
  async trail(member: LocalMember, ...args: readonly string[]): Promise<readonly AuditRecordDocument[]> {
    const { stdout } = await this.ask(member, "audit", "--output", "jsonl", ...args);
    return stdout
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => JSON.parse(line) as AuditRecordDocument);
  }

  /** SQL as the superuser over a member's Unix socket; output and errors as text. */
  async sql(member: LocalMember, text: string, database = "postgres"): Promise<string> {
    const { socketDirectory, postgresPort } = member;
    const place = `host=${socketDirectory} port=${postgresPort} user=postgres dbname=${database}`;
    const run = Bun.spawn([join(this.cluster.binDirectory, "psql"), "-XAtqc", text, place], {
      env: bareEnvironment(),
      stdout: "pipe",
      stderr: "pipe",
    });
    const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
    return `${output}${errors}`.trim();
  }

  /** How often a member's supervisor logged an event. */
  countEvents(member: LocalMember, event: string): number {
    const log = supervisorLogOf(member);
    return existsSync(log) ? readFileSync(log, "utf8").split(`"${event}"`).length - 1 : 0;
  }

  /** How often a member's own log has this word: an event or a reason. */
  countMemberEvents(member: LocalMember, word: string): number {
    return readFileSync(member.logPath, "utf8").split(`"${word}"`).length - 1;
  }

  protected async removeCluster(): Promise<void> {
    await this.cluster.remove();
    removed(this.cluster);
  }

  protected async printLogs(part: string): Promise<void> {
    for (const member of this.cluster.members) {
      for (const file of logsOf(member)) {
        const lines = readFileSync(file, "utf8").trimEnd().split("\n").slice(-LOG_LINES_SHOWN);
        process.stdout.write(`\n'${part}' failed; the end of ${file}:\n${lines.join("\n")}\n`);
      }
    }
    // The logs name the reason for a failover, and only the history has its evidence.
    const primary = (await this.seenByAny())?.reign?.primary;
    const asked = this.cluster.members.find(({ name }) => name === primary);
    if (asked === undefined) return;
    const { stdout, stderr } = await this.ask(asked, "history", "list", "--output", "json");
    process.stdout.write(`\n'${part}' failed; the history:\n${stdout}${stderr}`);
  }
}

export function socketOf(member: LocalMember): string {
  return join(member.directory, "member", "api.sock");
}

/** The supervisor's own files, beside the data directory. */
export function stateDirectoryOf(member: LocalMember): string {
  return `${member.dataDirectory}.guacamole`;
}

function supervisorLogOf(member: LocalMember): string {
  return join(stateDirectoryOf(member), "supervisor.log");
}

type Part = (sentence: string, body: (life: ClusterLife) => Promise<void>) => void;

/** A cluster that the parts share: see `describeStory`. */
export function describeLife(
  title: string,
  make: () => LocalCluster,
  tell: (part: Part) => void,
  refusal: string | null = null,
): void {
  describeStory(title, () => new ClusterLife(make()), tell, refusal);
}
