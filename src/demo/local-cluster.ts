/**
 * Runs several members on this machine, each with separate processes, directories and ports, as if on
 * separate hosts. The demo, the end-to-end tests and the benchmark use such clusters.
 */
import {
  appendFileSync,
  chmodSync,
  chownSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { OperationDocument } from "../api/http/operation-document.ts";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { Clock } from "../base/clock.ts";
import { nullOnError, nullOnErrorCode } from "../base/on-error.ts";
import { ApiClient } from "../cli/client/client.ts";
import { Client } from "../cli/client/typed-client.ts";
import { allProcesses, sendSignal } from "../system/own-processes.ts";
import { type Environment, filterEnvironment, startDaemon } from "../system/program.ts";
import { type PostgresUser, postgresUser } from "./postgres-user.ts";
import {
  createReachableDirectory,
  reachableBinDirectory,
  reachableCommand,
  reachablePgBouncer,
} from "./reachable.ts";

/**
 * The range from which free TCP ports on loopback are chosen. It ends below the ephemeral range, which starts
 * at 32768: a client that retries an ephemeral port can connect to itself, and the port is then in use.
 */
const PORT_MIN = 10_000;
const PORT_MAX = 32_000;

export interface LocalClusterOptions {
  readonly size: number;
  /** The command that starts guacamole: the binary, or bun with the entry file. */
  readonly command: readonly string[];
  readonly binDirectory: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  /** Returns a random integer from `min` to `max`, with which ports are chosen. */
  readonly randomInteger: (min: number, max: number) => number;
  /** The prefix of the temporary directory's name. */
  readonly prefix: string;
  /** The host of each member. If absent, all members run on loopback, with different ports. */
  readonly hosts?: readonly MemberHost[];
  /** The path of PgBouncer for every member's pooler. If absent, the members have no poolers. */
  readonly pgbouncer?: string | undefined;
}

/** The address of a member's host, and how to run commands on that host. */
export interface MemberHost {
  readonly address: string;
  /** The words that are put before a command to run it on this host. */
  readonly enter: readonly string[];
}

export interface LocalMember {
  readonly name: string;
  readonly host: MemberHost;
  readonly directory: string;
  readonly configPath: string;
  readonly logPath: string;
  readonly dataDirectory: string;
  readonly socketDirectory: string;
  readonly apiPort: number;
  readonly peerPort: number;
  readonly postgresPort: number;
  /** Absent if the member has no pooler. */
  poolerPort?: number;
  readonly api: ApiClient;
  process: Bun.Subprocess | null;
}

const clientOf = ({ api }: LocalMember) => new Client(api, () => crypto.randomUUID());

const poolerDirectoryOf = ({ dataDirectory }: LocalMember) => `${dataDirectory}.guacamole/pooler`;

const STATUS_DEADLINE_MS = 2_000;
const LOOPBACK: MemberHost = { address: "127.0.0.1", enter: [] };
const POLL_MS = 20;

export class LocalCluster {
  readonly root: string;
  readonly members: readonly LocalMember[];
  readonly #options: LocalClusterOptions;
  readonly #user: PostgresUser;
  readonly #command: readonly string[];
  readonly binDirectory: string;

  /**
   * Creates the directories and configuration files, and starts no member.
   *
   * @throws {Error} with what this host lacks and what to do about it. No files remain then.
   */
  constructor(options: LocalClusterOptions) {
    this.#options = options;
    this.#user = postgresUser();
    this.root = createReachableDirectory(this.#user, options.prefix);
    try {
      this.#command = reachableCommand(this.#user, options.command, this.root);
      this.binDirectory = reachableBinDirectory(this.#user, options.binDirectory, this.root);
      const ports = freePorts(options.size * 4, options.randomInteger);
      this.members = Array.from({ length: options.size }, (_, index) => this.#prepareMember(index, ports));
      if (options.pgbouncer === undefined) return;
      const program = reachablePgBouncer(this.#user, options.pgbouncer, this.root);
      for (const [index, member] of this.members.entries())
        this.addPooler(member, ports[options.size * 3 + index] ?? 0, program);
    } catch (error) {
      rmSync(this.root, { recursive: true, force: true });
      throw error;
    }
  }

  member(name: string): LocalMember {
    const found = this.members.find((each) => each.name === name);
    if (found === undefined) throw new Error(`there is no member ${name}`);
    return found;
  }

  /** Adds a pooler to the member's configuration file, which takes effect at the member's next start. */
  addPooler(member: LocalMember, port: number, program: string): void {
    const section = `[pooler]\nlisten = "${member.host.address}:${port}"\nprogram = ${JSON.stringify(program)}\n`;
    appendFileSync(member.configPath, `\n${section}`);
    member.poolerPort = port;
  }

  /** Starts the member's process, which starts its supervisor, and waits until its API answers. */
  async start(member: LocalMember): Promise<void> {
    const output = openSync(member.logPath, "a");
    const logStartOffset = fstatSync(output).size;
    member.process = startDaemon(
      [...member.host.enter, ...this.#command, "run", "--config", member.configPath],
      {
        directory: this.root,
        output,
        environment: cleanEnvironment(this.#options.environment),
        isAttached: true,
      },
    );
    const { process: child } = member;
    await this.until(`${member.name} answers`, 20_000, async () => {
      const exitStatus = child.exitCode ?? child.signalCode;
      if (exitStatus !== null) {
        const logText = readFileSync(member.logPath).subarray(logStartOffset).toString();
        throw new Error(`${member.name} ended with ${exitStatus}: ${logText.slice(-2000)}`);
      }
      return (
        (await this.#answerOrNull(
          `${member.name} liveness`,
          member,
          member.api.get("/liveness", STATUS_DEADLINE_MS),
        )) !== null
      );
    });
  }

  /** Forms the cluster on the first member, and has the other members join it. @returns the admin token. */
  async form(clusterName: string, formOptions: { readonly requireTls?: boolean } = {}): Promise<string> {
    const [first, ...others] = this.members;
    if (first === undefined) throw new Error("a cluster has members");
    const { token } = await clientOf(first).post("/v1/form", {
      body: { name: clusterName, ...formOptions },
      takesKey: false,
    });
    await this.until(
      "the first member leads",
      20_000,
      async () => (await this.cluster(first))?.raft.leader === first.name,
    );
    for (const member of others) await this.join(member, first);
    return token;
  }

  async join(member: LocalMember, contactedMember: LocalMember): Promise<void> {
    const { token } = await clientOf(contactedMember).post("/v1/members", { takesKey: false });
    const address = `${contactedMember.host.address}:${contactedMember.apiPort}`;
    await clientOf(member).post("/v1/join", { body: { address, token }, takesKey: false });
  }

  /** Initializes PostgreSQL on all members and waits until the operation has succeeded. */
  async initialize(onProgress: (operation: OperationDocument) => void = () => {}): Promise<void> {
    const [first] = this.members;
    if (first === undefined) throw new Error("a cluster has members");
    const started = await clientOf(first).post("/v1/cluster/initialize", { body: { primary: first.name } });
    await this.#awaitOperation("PostgreSQL is initialised", first, started.id, onProgress);
  }

  /** Starts a switchover, and waits until the operation has succeeded. */
  async switchover(contactedMember: LocalMember): Promise<void> {
    const started = await clientOf(contactedMember).post("/v1/switchover", { body: {} });
    await this.#awaitOperation("the switchover is over", contactedMember, started.id, () => {});
  }

  /**
   * Sets the pool mode `transaction`, the only one in which clients keep their connections during a
   * switchover.
   */
  async chooseTransactionPooling(contactedMember: LocalMember): Promise<void> {
    await clientOf(contactedMember).patch("/v1/pooler", { body: { mode: "transaction" } });
  }

  /** Creates a link that signs in to this member's console. */
  async consoleLink(member: LocalMember): Promise<string> {
    return (await clientOf(member).post("/v1/console/links", { takesKey: false })).url;
  }

  async #awaitOperation(
    what: string,
    contactedMember: LocalMember,
    id: string,
    onProgress: (operation: OperationDocument) => void,
  ): Promise<void> {
    await this.until(what, 120_000, async () => {
      const operation = await clientOf(contactedMember).get("/v1/operations/:id", { params: { id } });
      onProgress(operation);
      if (operation.status === "failed")
        throw new Error(operation.log.at(-1)?.message ?? `operation ${id} failed`);
      return operation.status === "succeeded";
    });
  }

  /** Fetches the cluster's document from a member. Returns null if the member does not answer. */
  async cluster(member: LocalMember): Promise<ClusterDocument | null> {
    return this.#answerOrNull(
      "cluster",
      member,
      clientOf(member).get("/v1/cluster", { deadlineMs: STATUS_DEADLINE_MS }),
    );
  }

  /**
   * Fetches the cluster's document from the first member that answers and knows a Raft leader. Returns null
   * if no member does.
   */
  async statusFromAnyMember(): Promise<ClusterDocument | null> {
    for (const member of this.members) {
      if (member.process === null) continue;
      const document = await this.cluster(member);
      if (document !== null && document.raft.leader !== null) return document;
    }
    return null;
  }

  async isWhole(): Promise<boolean> {
    const document = await this.statusFromAnyMember();
    return document !== null && isWritableAndAllStreaming(document);
  }

  /** Polls until `condition` is true. After `deadlineMs` it throws an error that names `what` was awaited. */
  async until(what: string, deadlineMs: number, condition: () => Promise<boolean>): Promise<void> {
    const { clock } = this.#options;
    const untilMs = clock.nowMs() + deadlineMs;
    while (clock.nowMs() < untilMs) {
      if (await condition()) return;
      await clock.sleep(POLL_MS);
    }
    throw new Error(`timed out after ${deadlineMs / 1_000} s of waiting until ${what}`);
  }

  postmasterPid(member: LocalMember): number | null {
    const file = join(member.dataDirectory, "postmaster.pid");
    const pid = Number(nullOnErrorCode(["ENOENT"], () => readFileSync(file, "utf8"))?.split("\n")[0]);
    return pid > 0 && isAlive(pid) ? pid : null;
  }

  /** Finds a member's supervisor by its command line. */
  supervisorPid(member: LocalMember): number | null {
    const found = processes().find(
      ({ argv }) => argv.includes("supervise") && argv.includes(member.dataDirectory),
    );
    return found?.pid ?? null;
  }

  /** Finds a member's PgBouncer by its working directory. */
  poolerPid(member: LocalMember): number | null {
    return processes().find(({ pid }) => workingDirectory(pid) === poolerDirectoryOf(member))?.pid ?? null;
  }

  /** Sends SIGKILL to the postmaster only. */
  killPostmaster(member: LocalMember): void {
    const pid = this.postmasterPid(member);
    if (pid !== null) process.kill(pid, "SIGKILL");
  }

  /** Sends SIGKILL to the member's process only. Its supervisor and PostgreSQL keep running. */
  async killMemberProcess(member: LocalMember): Promise<void> {
    member.process?.kill("SIGKILL");
    await member.process?.exited;
    member.process = null;
  }

  /**
   * Sends SIGKILL to all processes of a member, like a power failure of its host. Resolves once they are
   * gone.
   */
  async killEverything(member: LocalMember): Promise<void> {
    // The member's process is killed first, because it would start a new supervisor.
    await this.killMemberProcess(member);
    const killed = new Set<number>();
    await this.until(`${member.name} is gone`, 10_000, async () => {
      for (const pid of this.#dependentPidsOf(member)) {
        sendSignal(pid, "SIGKILL");
        killed.add(pid);
      }
      // Each PID must be gone from `/proc`. As long as the PID exists, even as a zombie, PostgreSQL treats
      // its lock files as those of a running server.
      return [...killed].every((pid) => !existsSync(`/proc/${pid}`));
    });
  }

  /**
   * Suspends all processes of a member with SIGSTOP, as if its host had frozen, until `thawEverything` is
   * called.
   */
  freezeEverything(member: LocalMember): void {
    for (const pid of this.#allPidsOf(member)) sendSignal(pid, "SIGSTOP");
  }

  thawEverything(member: LocalMember): void {
    for (const pid of this.#allPidsOf(member)) sendSignal(pid, "SIGCONT");
  }

  #allPidsOf(member: LocalMember): readonly number[] {
    const memberPid = member.process?.pid;
    return [...(memberPid === undefined ? [] : [memberPid]), ...this.#dependentPidsOf(member)];
  }

  /**
   * Returns the PIDs of the member's supervisor, PostgreSQL and pooler, and of all programs that work in its
   * data directory, whatever their parent processes are.
   */
  #dependentPidsOf(member: LocalMember): readonly number[] {
    const data = member.dataDirectory;
    return processes()
      .filter(({ pid, argv }) => {
        const namesDataDirectory = argv.slice(1).some((argument) => argument.includes(data));
        const isSupervisorOrPostgres =
          argv.includes("supervise") || argv[0]?.startsWith(this.binDirectory) === true;
        // Programs of another major version work in the state directory, and their servers in directories
        // beside the data directory.
        const cwd = workingDirectory(pid) ?? "";
        return (namesDataDirectory && isSupervisorOrPostgres) || cwd === data || cwd.startsWith(`${data}.`);
      })
      .map(({ pid }) => pid);
  }

  /** Kills all processes of the cluster, and removes all its files. */
  async remove(): Promise<void> {
    for (const member of this.members) await this.killEverything(member);
    rmSync(this.root, { recursive: true, force: true });
  }

  #prepareMember(index: number, ports: readonly number[]): LocalMember {
    const name = `m${index + 1}`;
    const directory = join(this.root, name);
    const [apiPort = 0, peerPort = 0, postgresPort = 0] = ports.slice(index * 3);
    const postgresDirectory = join(directory, "postgres");
    const socketDirectory = join(directory, "run");
    for (const each of [directory, postgresDirectory, socketDirectory]) {
      mkdirSync(each);
      // The mode is set explicitly, whatever the umask, because PostgreSQL's system user must traverse the
      // member's directory to reach the two that it owns.
      chmodSync(each, 0o755);
      if (each !== directory) chownSync(each, this.#user.uid, this.#user.gid);
    }
    const member: LocalMember = {
      name,
      host: this.#options.hosts?.[index] ?? LOOPBACK,
      directory,
      configPath: join(directory, "guacamole.toml"),
      logPath: join(directory, "guacamole.log"),
      dataDirectory: join(postgresDirectory, "data"),
      socketDirectory,
      apiPort,
      peerPort,
      postgresPort,
      api: new ApiClient({
        token: null,
        targets: [{ kind: "unix", path: join(directory, "member", "api.sock") }],
      }),
      process: null,
    };
    writeFileSync(member.configPath, this.#renderConfig(member));
    return member;
  }

  #renderConfig(member: LocalMember): string {
    const { address } = member.host;
    // A JSON string is also a TOML string, whatever the path contains.
    const quote = JSON.stringify;
    return `name = "${member.name}"
data-dir = ${quote(join(member.directory, "member"))}

[api]
listen = "${address}:${member.apiPort}"
[peer]
listen = "${address}:${member.peerPort}"

[postgres]
bin-dir = ${quote(this.binDirectory)}
data-dir = ${quote(member.dataDirectory)}
listen = "${address}:${member.postgresPort}"
socket-dir = ${quote(member.socketDirectory)}
user = ${quote(this.#user.name)}
`;
  }

  async #answerOrNull<T>(what: string, member: LocalMember, answer: Promise<T>): Promise<T | null> {
    try {
      return await answer;
    } catch (error) {
      // The member is not reachable, or refuses the request. The caller polls again.
      if (error instanceof Error && error.name === "CliError") return null;
      throw new Error(`${what}: ${member.name} answered with something unexpected`, { cause: error });
    }
  }
}

/**
 * Returns the environment without the `GUACAMOLE_*` and `PG*` variables, so that members do not inherit those
 * of this process.
 */
function cleanEnvironment(environment: Environment): Record<string, string> {
  return filterEnvironment(environment, (name) => !/^(GUACAMOLE_|PG)/.test(name));
}

export function isAlive(pid: number): boolean {
  const status = nullOnError(() => readFileSync(`/proc/${pid}/status`, "utf8"));
  // A zombie is not alive: it has exited, and only waits for its parent to reap it.
  return status !== null && !/^State:\s+Z/m.test(status);
}

/** Returns null if the process has exited, or belongs to another user. */
function workingDirectory(pid: number): string | null {
  return nullOnError(() => readlinkSync(`/proc/${pid}/cwd`));
}

function processes(): readonly { readonly pid: number; readonly argv: readonly string[] }[] {
  return allProcesses().flatMap((pid) => {
    // The process may have exited since `/proc` was listed.
    const argv = nullOnError(() => readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0"));
    return argv === null ? [] : [{ pid, argv }];
  });
}

/** Checks whether the primary accepts writes, and every other member streams on the primary's timeline. */
export function isWritableAndAllStreaming({ isWritable, members }: ClusterDocument): boolean {
  const primary = members.find(({ role }) => role === "primary");
  // The timeline is compared because a returning standby first streams the end of an older timeline, and then
  // reconnects.
  return (
    isWritable &&
    members.every(
      (member) =>
        member === primary || (member.state === "streaming" && member.timeline === primary?.timeline),
    )
  );
}

/** Finds `count` consecutive free ports. @throws if 100 attempts find none. */
export function freePorts(
  count: number,
  randomInteger: (min: number, max: number) => number,
): readonly number[] {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const first = randomInteger(PORT_MIN, PORT_MAX - count);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    if (ports.every(isFree)) return ports;
  }
  throw new Error(`no ${count} free ports between ${PORT_MIN} and ${PORT_MAX} on 127.0.0.1`);
}

function isFree(port: number): boolean {
  try {
    Bun.listen({ hostname: "127.0.0.1", port, socket: { data() {} } }).stop(true);
    return true;
  } catch {
    // The port is in use.
    return false;
  }
}
