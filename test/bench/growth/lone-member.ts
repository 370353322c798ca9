/** One member with its PostgreSQL, driven only through its executable and its API, so that any build can be measured. */
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { untilTrue } from "../../support/until.ts";
import { HttpConnection } from "../consensus/http-connection.ts";
import { testedPostgres } from "../program.ts";
import { ofLiving } from "../resources.ts";

export type ProcessKind = "member" | "supervisor" | "other";

const AS_POSTGRES_USER =
  process.getuid?.() === 0
    ? ["setpriv", `--reuid=${postgresUser().uid}`, `--regid=${postgresUser().gid}`, "--clear-groups"]
    : [];

/** Makes a directory that belongs to PostgreSQL's user. */
export function makeOwnedDirectory(path: string): string {
  mkdirSync(path, { recursive: true });
  chownSync(path, postgresUser().uid, postgresUser().gid);
  return path;
}

export class LoneMember {
  readonly directory: string;
  readonly dataDirectory: string;
  readonly postgresPort = freePort();
  /** The processor time of the commands that have ended. */
  commandSeconds = 0;
  isUp = false;
  readonly #apiPort = freePort();
  readonly #binary: string;
  readonly #config: string;
  readonly #binDirectory = testedPostgres().binDirectory;
  #process: Bun.Subprocess | null = null;
  #token = "";
  #caPem = "";

  constructor(directory: string, binary: string) {
    this.directory = realpathSync(makeOwnedDirectory(directory));
    this.dataDirectory = join(makeOwnedDirectory(join(this.directory, "pg")), "data");
    // PostgreSQL's user may be unable to reach the original.
    this.#binary = join(this.directory, "guacamole");
    copyFileSync(binary, this.#binary);
    chmodSync(this.#binary, 0o755);
    this.#config = join(this.directory, "guacamole.toml");
    const lines = [
      'name = "m1"',
      `data-dir = "${this.directory}/member"`,
      `[api]\nlisten = "127.0.0.1:${this.#apiPort}"`,
      `[peer]\nlisten = "127.0.0.1:${freePort()}"`,
      `[postgres]\nlisten = "127.0.0.1:${this.postgresPort}"`,
      `bin-dir = "${this.#binDirectory}"`,
      `data-dir = "${this.dataDirectory}"`,
      `socket-dir = "${this.directory}"`,
      `backup-dir = "${makeOwnedDirectory(join(this.directory, "backups"))}"`,
      `user = "${postgresUser().name}"`,
    ];
    writeFileSync(this.#config, `${lines.join("\n")}\n`, { mode: 0o644 });
  }

  /** Starts the member, and forms a cluster that has no PostgreSQL yet. */
  async form(): Promise<void> {
    await this.start();
    this.#token = JSON.parse(await this.command("form", "--output", "json")).token;
    // The certificate is fetched from a server that this process has just started.
    const answer = await fetch(`https://127.0.0.1:${this.#apiPort}/v1/ca`, {
      tls: { rejectUnauthorized: false },
    });
    this.#caPem = await answer.text();
  }

  async start(): Promise<void> {
    const log = openSync(join(this.directory, "member.log"), "a");
    this.#process = Bun.spawn([...AS_POSTGRES_USER, this.#binary, "run", "--config", this.#config], {
      cwd: this.directory,
      env: bareEnvironment(),
      stdio: ["ignore", log, log],
    });
    const isMemberSocket = (line: string) => line.includes(`${this.directory}/member/`);
    await untilTrue("the member listens", () =>
      readFileSync("/proc/net/unix", "utf8").split("\n").some(isMemberSocket),
    );
    this.isUp = true;
  }

  /** Ends the member's process alone. The supervisor and PostgreSQL go on. */
  async stop(): Promise<void> {
    this.isUp = false;
    this.#process?.kill("SIGKILL");
    await this.#process?.exited;
  }

  /** Kills everything that works in this member's directory. */
  async remove(): Promise<void> {
    await untilTrue("the member's processes are gone", () => {
      const pids = this.processes().map(({ pid }) => pid);
      ofLiving(pids, (pid) => process.kill(pid, "SIGKILL"));
      return pids.length === 0;
    });
  }

  /** @returns what the command prints. @throws if it fails. */
  command(...args: readonly string[]): Promise<string> {
    return this.run(this.#binary, ...args, "--config", this.#config);
  }

  /** Runs one of PostgreSQL's programs. */
  program(name: string, ...args: readonly string[]): Promise<string> {
    return this.run(join(this.#binDirectory, name), ...args);
  }

  /** Runs each statement in a transaction of its own. */
  async sql(database: string, ...statements: readonly string[]): Promise<string> {
    const target = ["-h", this.directory, "-p", String(this.postgresPort), "-U", "postgres", "-d", database];
    const commands = statements.flatMap((statement) => ["-c", statement]);
    return (await this.program("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", ...target, ...commands)).trim();
  }

  /** Runs a program as PostgreSQL's user. @throws if it fails. */
  async run(...command: readonly string[]): Promise<string> {
    const child = Bun.spawn([...AS_POSTGRES_USER, ...command], {
      cwd: this.directory,
      env: bareEnvironment(),
      stdio: ["ignore", "pipe", "pipe"],
    });
    const [stdout, stderr, code] = await Promise.all([
      child.stdout.text(),
      child.stderr.text(),
      child.exited,
    ]);
    this.commandSeconds += Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6;
    if (code !== 0)
      throw new Error(`${command.slice(1, 3).join(" ")}: ${(stderr || stdout).trim().slice(-600)}`);
    return stdout;
  }

  /** Returns a client that connects with its first request, and keeps the connection. */
  connection(): HttpConnection {
    return new HttpConnection(`https://127.0.0.1:${this.#apiPort}`, this.#caPem);
  }

  get authorization(): Readonly<Record<string, string>> {
    return { authorization: `Bearer ${this.#token}` };
  }

  /** @returns the answer's text. @throws unless the request succeeds. */
  async api(method: string, path: string, body?: unknown): Promise<string> {
    const answer = await fetch(`https://127.0.0.1:${this.#apiPort}${path}`, {
      method,
      headers: { ...this.authorization, "content-type": "application/json" },
      tls: { ca: this.#caPem },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text.slice(0, 600)}`);
    return text;
  }

  async isWritable(): Promise<boolean> {
    const answer = await fetch(`https://127.0.0.1:${this.#apiPort}/v1/cluster`, {
      headers: this.authorization,
      tls: { ca: this.#caPem },
    });
    return answer.ok && JSON.parse(await answer.text()).isWritable === true;
  }

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  /** Lists the processes that run this member's executable, or work in its directory. */
  processes(): readonly { readonly pid: number; readonly kind: ProcessKind }[] {
    const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
    return ofLiving(pids, (pid) => {
      const line = readFileSync(`/proc/${pid}/cmdline`, "utf8");
      if (pid === this.pid) return [{ pid, kind: "member" as const }];
      if (line.includes(`${this.directory}/`) && line.includes("\0supervise\0"))
        return [{ pid, kind: "supervisor" as const }];
      if (!/postgres|guacamole/.test(line)) return [];
      if (!`${readlinkSync(`/proc/${pid}/cwd`)}/`.startsWith(`${this.directory}/`)) return [];
      return [{ pid, kind: "other" as const }];
    }).flat();
  }
}
