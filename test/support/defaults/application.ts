/** The applications' host. It runs psql, HAProxy and other programs of this machine, and resolves the members' names. */
import { chmodSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newestPostgres } from "../cluster-life.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";
import { type Deployment, outputOf, runCommand } from "./deployment.ts";

export const APP = { user: "app", password: "only-for-the-laws", database: "orders" } as const;

const END_MARK = "(answered)\n";

export class Application {
  readonly directory = mkdtempSync(join(tmpdir(), "guacamole-application-"));
  /** The address at which the members reach this host. */
  readonly address: string;
  readonly #enter: readonly string[];
  readonly #started: Bun.Subprocess[] = [];

  constructor({ hosts, outside }: Deployment) {
    chmodSync(this.directory, 0o755);
    const names = hosts.flatMap(({ address, dnsName }) => (dnsName ? `${address} ${dnsName}\n` : []));
    const file = this.write("hosts", `127.0.0.1 localhost\n${names.join("")}`);
    const withNames = [
      "unshare",
      "--mount",
      "sh",
      "-c",
      'mount -n --bind "$0" /etc/hosts && exec "$@"',
      file,
    ];
    this.#enter = [...outside.enter, ...withNames];
    this.address = outside.address;
  }

  /** Returns the file's path. */
  write(name: string, text: string): string {
    writeFileSync(join(this.directory, name), text);
    return join(this.directory, name);
  }

  run(...command: readonly string[]): Promise<Run> {
    return runCommand([...this.#enter, ...command]);
  }

  /** Starts a server, which runs until this host is removed. */
  start(...command: readonly string[]): void {
    const log = openSync(join(this.directory, "servers.log"), "a");
    const options = { cwd: "/", env: bareEnvironment() };
    this.#started.push(Bun.spawn([...this.#enter, ...command], { ...options, stdio: ["ignore", log, log] }));
  }

  /** Runs statements in a new session. */
  attempt(dsn: string, text: string): Promise<Run> {
    return this.run(...psqlFor(dsn), "-c", text);
  }

  /** Like `attempt`, but returns the rows. @throws {Error} if a statement fails. */
  async query(dsn: string, text: string): Promise<string> {
    return outputOf(text, await this.attempt(dsn, text));
  }

  /** Opens a session that stays. Like a driver's connection, it never connects again. */
  connect(dsn: string): Session {
    const psql = Bun.spawn([...this.#enter, ...psqlFor(dsn)], {
      env: bareEnvironment(),
      stdio: ["pipe", "pipe", "pipe"],
    });
    this.#started.push(psql);
    return new Session(psql);
  }

  async remove(): Promise<void> {
    // SIGINT also makes PostgreSQL end its sessions, but psql would only cancel its query.
    for (const child of this.#started) child.kill(child.stdin === undefined ? "SIGINT" : "SIGKILL");
    await Promise.all(this.#started.map(({ exited }) => exited));
    rmSync(this.directory, { recursive: true });
  }
}

export class Session {
  readonly #psql: Bun.Subprocess<"pipe", "pipe", "pipe">;

  constructor(psql: Bun.Subprocess<"pipe", "pipe", "pipe">) {
    this.#psql = psql;
  }

  /** Returns the rows, or the error with which the session has ended. */
  async ask(text: string): Promise<string | Error> {
    this.#psql.stdin.write(`${text};\n\\echo ${END_MARK}`);
    let answer = "";
    for await (const chunk of this.#psql.stdout.values({ preventCancel: true })) {
      answer += Buffer.from(chunk).toString();
      if (answer.endsWith(END_MARK)) return answer.slice(0, -END_MARK.length).trim();
    }
    return new Error(await this.#psql.stderr.text());
  }

  async close(): Promise<void> {
    await this.#psql.stdin.end();
    await this.#psql.exited;
  }
}

function psqlFor(dsn: string): readonly string[] {
  const psql = join(newestPostgres().binDirectory, "psql");
  return ["env", `PGPASSWORD=${APP.password}`, psql, "-XAtqw", "-v", "ON_ERROR_STOP=1", dsn];
}
