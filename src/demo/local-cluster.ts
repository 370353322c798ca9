/**
 * Several members on this machine, each with its own processes, directories and ports, as on separate hosts: for the demo, the
 * end-to-end tests and the benchmark.
 */
import {
  appendFileSync,
  chmodSync,
  chownSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { OperationDocument } from "../api/http/operation-document.ts";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { Clock } from "../base/clock.ts";
import { ApiClient } from "../cli/client/client.ts";
import { Client } from "../cli/client/typed-client.ts";
import { type Environment, startDaemon, variablesOf } from "../system/program.ts";
import { type PostgresUser, postgresUser } from "./postgres-user.ts";
import {
  makeReachablePlace,
  reachableBinDirectory,
  reachableCommand,
  reachablePgBouncer,
} from "./reachable.ts";

/**
 * Free TCP ports on loopback, below 32768: a client that retries a port of the ephemeral range can connect to itself, and then the port
 * is in use.
 */
const LOWEST = 10_000;
const HIGHEST = 32_000;

export interface LocalClusterOptions {
  readonly size: number;
  /** The command that starts guacamole: the binary, or bun with the entry file. */
  readonly command: readonly string[];
  readonly binDirectory: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly integer: (min: number, max: number) => number;
  /** Beginning of the temporary directory's name. */
  readonly prefix: string;
  /** The host of each member. Absent: all on loopback, with different ports. */
  readonly hosts?: readonly MemberHost[];
  /** The program of every member's pooler. Absent: there are no poolers. */
  readonly pgbouncer?: string | undefined;
}

/** An address, and how to run commands where it exists. */
export interface MemberHost {
  readonly address: string;
  /** A prefix that runs a command there. */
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
  /** Absent: it has no pooler. */
  poolerPort?: number;
  readonly api: ApiClient;
  process: Bun.Subprocess | null;
}

const clientOf = ({ api }: LocalMember) => new Client(api, () => crypto.randomUUID());

const poolerDirectoryOf = ({ dataDirectory }: LocalMember) => `${dataDirectory}.guacamole/pooler`;

const STATUS_MS = 2_000;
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
   * Creates directories and configurations; nothing runs yet.
   *
   * @throws {Error} with what this host lacks and what to do. No files are left then.
   */
  constructor(options: LocalClusterOptions) {
    this.#options = options;
    this.#user = postgresUser();
    this.root = makeReachablePlace(this.#user, options.prefix);
    try {
      this.#command = reachableCommand(this.#user, options.command, this.root);
      this.binDirectory = reachableBinDirectory(this.#user, options.binDirectory, this.root);
      const ports = freePorts(options.size * 4, options.integer);
      this.members = Array.from({ length: options.size }, (_, index) => this.#prepare(index, ports));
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

  /** From the member's next start on. */
  addPooler(member: LocalMember, port: number, program: string): void {
    const section = `[pooler]\nlisten = "${member.host.address}:${port}"\nprogram = ${JSON.stringify(program)}\n`;
    appendFileSync(member.configPath, `\n${section}`);
    member.poolerPort = port;
  }

  /** Starts a member's own process (which starts its supervisor) and waits until its API answers. */
  async start(member: LocalMember): Promise<void> {
    const output = openSync(member.logPath, "a");
    const earlierBytes = fstatSync(output).size;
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
      const end = child.exitCode ?? child.signalCode;
      if (end !== null) {
        const printed = readFileSync(member.logPath).subarray(earlierBytes).toString();
        throw new Error(`${member.name} ended with ${end}: ${printed.slice(-2000)}`);
      }
      return (
        (await this.#status(`${member.name} liveness`, member, member.api.get("/liveness", STATUS_MS))) !==
        null
      );
    });
  }

  /** The first member forms, the others join. @returns the admin token. */
  async form(clusterName: string, switches: { readonly requireTls?: true } = {}): Promise<string> {
    const [first, ...others] = this.members;
    if (first === undefined) throw new Error("a cluster has members");
    const { token } = await clientOf(first).post("/v1/form", {
      body: { name: clusterName, ...switches },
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

  async join(member: LocalMember, through: LocalMember): Promise<void> {
    const { token } = await clientOf(through).post("/v1/members", { takesKey: false });
    const address = `${through.host.address}:${through.apiPort}`;
    await clientOf(member).post("/v1/join", { body: { address, token }, takesKey: false });
  }

  /** Initializes PostgreSQL on all members and waits until the operation has succeeded. */
  async initialize(onProgress: (operation: OperationDocument) => void = () => {}): Promise<void> {
    const [first] = this.members;
    if (first === undefined) throw new Error("a cluster has members");
    const begun = await clientOf(first).post("/v1/cluster/initialize", { body: { primary: first.name } });
    await this.#awaitOperation("PostgreSQL is initialised", first, begun.id, onProgress);
  }

  /** Has the primary hand over, and waits until the operation has succeeded. */
  async switchover(through: LocalMember): Promise<void> {
    const begun = await clientOf(through).post("/v1/switchover", { body: {} });
    await this.#awaitOperation("the switchover is over", through, begun.id, () => {});
  }

  /** Only in that mode do clients keep their connections through a switchover. */
  async chooseTransactionPooling(through: LocalMember): Promise<void> {
    await clientOf(through).patch("/v1/pooler", { body: { mode: "transaction" } });
  }

  /** A link that signs in to this member's console. */
  async consoleLink(member: LocalMember): Promise<string> {
    return (await clientOf(member).post("/v1/console/links", { takesKey: false })).url;
  }

  async #awaitOperation(
    what: string,
    through: LocalMember,
    id: string,
    onProgress: (operation: OperationDocument) => void,
  ): Promise<void> {
    await this.until(what, 120_000, async () => {
      const operation = await clientOf(through).get("/v1/operations/:id", { params: { id } });
      onProgress(operation);
      if (operation.status === "failed")
        throw new Error(operation.log.at(-1)?.message ?? `operation ${id} failed`);
      return operation.status === "succeeded";
    });
  }

  /** The cluster's document from a member. Null if it does not answer. */
  async cluster(member: LocalMember): Promise<ClusterDocument | null> {
    return this.#status("cluster", member, clientOf(member).get("/v1/cluster", { deadlineMs: STATUS_MS }));
  }

  /** The cluster's document from the first member that answers. */
  async anyCluster(): Promise<ClusterDocument | null> {
    for (const member of this.members) {
      if (member.process === null) continue;
      const seen = await this.cluster(member);
      if (seen !== null && seen.raft.leader !== null) return seen;
    }
    return null;
  }

  async isWhole(): Promise<boolean> {
    const seen = await this.anyCluster();
    return seen !== null && doAllStream(seen);
  }

  /** Polls until `condition` is true. The error says what was waited for. */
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
    try {
      const [line = ""] = readFileSync(join(member.dataDirectory, "postmaster.pid"), "utf8").split("\n");
      return Number(line) > 0 && isAlive(Number(line)) ? Number(line) : null;
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
      throw error;
    }
  }

  /** The supervisor of a member, by its command line. */
  supervisorPid(member: LocalMember): number | null {
    const found = processes().find(
      ({ argv }) => argv.includes("supervise") && argv.includes(member.dataDirectory),
    );
    return found?.pid ?? null;
  }

  /** The PgBouncer of a member, by its working directory. */
  poolerPid(member: LocalMember): number | null {
    return processes().find(({ pid }) => workingDirectory(pid) === poolerDirectoryOf(member))?.pid ?? null;
  }

  /** SIGKILL to the postmaster only. */
  killPostmaster(member: LocalMember): void {
    const pid = this.postmasterPid(member);
    if (pid !== null) process.kill(pid, "SIGKILL");
  }

  /** SIGKILL to the member's own process only: its supervisor and PostgreSQL continue. */
  async killMemberProcess(member: LocalMember): Promise<void> {
    member.process?.kill("SIGKILL");
    await member.process?.exited;
    member.process = null;
  }

  /** SIGKILL to all processes of a member, like a power failure of its host. Resolves once they are gone. */
  async killEverything(member: LocalMember): Promise<void> {
    // The member first, because it would start a new supervisor.
    await this.killMemberProcess(member);
    const killed = new Set<number>();
    await this.until(`${member.name} is gone`, 10_000, async () => {
      for (const pid of this.#processesOf(member)) {
        killQuietly(pid, "SIGKILL");
        killed.add(pid);
      }
      // As long as the system has a process of that number, PostgreSQL takes its lock files for those of a running server.
      return [...killed].every((pid) => !existsSync(`/proc/${pid}`));
    });
  }

  /** Stops all processes of a member, as if its host had frozen, until `thawEverything`. */
  freezeEverything(member: LocalMember): void {
    for (const pid of this.#allOf(member)) killQuietly(pid, "SIGSTOP");
  }

  thawEverything(member: LocalMember): void {
    for (const pid of this.#allOf(member)) killQuietly(pid, "SIGCONT");
  }

  #allOf(member: LocalMember): readonly number[] {
    const own = member.process?.pid;
    return [...(own === undefined ? [] : [own]), ...this.#processesOf(member)];
  }

  /** Its supervisor, PostgreSQL, its pooler, and all programs that work in its data directory, whatever their parents are now. */
  #processesOf(member: LocalMember): readonly number[] {
    const data = member.dataDirectory;
    return processes()
      .filter(({ pid, argv }) => {
        const isOfData = argv.slice(1).some((argument) => argument.includes(data));
        const isOurs = argv.includes("supervise") || argv[0]?.startsWith(this.binDirectory) === true;
        // Programs of another major work in the state directory, and their servers beside the data.
        const place = workingDirectory(pid) ?? "";
        return (isOfData && isOurs) || place === data || place.startsWith(`${data}.`);
      })
      .map(({ pid }) => pid);
  }

  /** Ends everything and removes all files. */
  async remove(): Promise<void> {
    for (const member of this.members) await this.killEverything(member);
    rmSync(this.root, { recursive: true, force: true });
  }

  #prepare(index: number, ports: readonly number[]): LocalMember {
    const name = `m${index + 1}`;
    const directory = join(this.root, name);
    const [apiPort = 0, peerPort = 0, postgresPort = 0] = ports.slice(index * 3);
    const place = join(directory, "postgres");
    const socketDirectory = join(directory, "run");
    for (const each of [directory, place, socketDirectory]) {
      mkdirSync(each);
      // Whatever the umask: PostgreSQL's user must pass through the first directory to reach its own two.
      chmodSync(each, 0o755);
      if (each !== directory) chownSync(each, this.#user.uid, this.#user.gid);
    }
    const member: LocalMember = {
      name,
      host: this.#options.hosts?.[index] ?? LOOPBACK,
      directory,
      configPath: join(directory, "guacamole.toml"),
      logPath: join(directory, "guacamole.log"),
      dataDirectory: join(place, "data"),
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
    writeFileSync(member.configPath, this.#config(member));
    return member;
  }

  #config(member: LocalMember): string {
    const { address } = member.host;
    // A JSON string is also a TOML string, whatever the path contains.
    const text = JSON.stringify;
    return `name = "${member.name}"
data-dir = ${text(join(member.directory, "member"))}

[api]
listen = "${address}:${member.apiPort}"
[peer]
listen = "${address}:${member.peerPort}"

[postgres]
bin-dir = ${text(this.binDirectory)}
data-dir = ${text(member.dataDirectory)}
listen = "${address}:${member.postgresPort}"
socket-dir = ${text(member.socketDirectory)}
user = ${text(this.#user.name)}
`;
  }

  async #status<T>(what: string, member: LocalMember, answer: Promise<T>): Promise<T | null> {
    try {
      return await answer;
    } catch (error) {
      // Not reachable (yet, or any more). The caller polls.
      if (error instanceof Error && error.name === "CliError") return null;
      throw new Error(`${what}: ${member.name} answered with something unexpected`, { cause: error });
    }
  }
}

/** Removes guacamole's variables of this process, so that members do not inherit them. */
function cleanEnvironment(environment: Environment): Record<string, string> {
  return variablesOf(environment, (name) => !/^(GUACAMOLE_|PG)/.test(name));
}

export function isAlive(pid: number): boolean {
  try {
    // A zombie has ended; only its parent has not noticed yet.
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

/** Null if the process has ended, or belongs to another user. */
function workingDirectory(pid: number): string | null {
  try {
    return readlinkSync(`/proc/${pid}/cwd`);
  } catch {
    return null;
  }
}

function killQuietly(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ESRCH")) throw error;
  }
}

function processes(): readonly { readonly pid: number; readonly argv: readonly string[] }[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      try {
        const argv = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
        return [{ pid: Number(name), argv }];
      } catch {
        // The process has ended meanwhile.
        return [];
      }
    });
}

/** The primary accepts writes, and every other member streams from it. */
export function doAllStream({ isWritable, members }: ClusterDocument): boolean {
  const primary = members.find(({ role }) => role === "primary");
  // A standby that comes back first streams the end of an older timeline, and then connects again.
  return (
    isWritable &&
    members.every(
      (member) =>
        member === primary || (member.state === "streaming" && member.timeline === primary?.timeline),
    )
  );
}

/** @throws if no run of `count` free ports is found. */
export function freePorts(count: number, integer: (min: number, max: number) => number): readonly number[] {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    const first = integer(LOWEST, HIGHEST - count);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    if (ports.every(isFree)) return ports;
  }
  throw new Error(`no ${count} free ports between ${LOWEST} and ${HIGHEST} on 127.0.0.1`);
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
