/**
 * Applications that use real drivers. Each reads a verb and its arguments from a line, with tabs between them, and answers with a line.
 * After an error that is `failed:` and the driver's words.
 *
 * - `version`
 * - `connect STRING OPTIONS`, in place of the present connection. The options are code in the driver's language.
 * - `close`
 * - `value SQL`: the query's first value.
 * - `commit SQL VALUE TIMES`: a transaction prepares the statement, executes it so often with that `$1`, lets it go out of scope, and commits.
 *   The answer is the number of its columns.
 * - `copy TABLE FILE`, in a transaction that is rolled back after an error.
 * - `cancel SQL`: the query runs until the next line comes, and is cancelled then. The answer is `cancelled`.
 * - `timed SQL`, only with pgJDBC and lib/pq: the statement has a query timeout of a second. The answer is `ok`.
 * - `timed-commit SQL`, only with lib/pq: a transaction with that timeout runs the statement, and commits.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { ConnectionRequest } from "../../../src/cli/status/connection-string.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";

const PROGRAMS = join(import.meta.dir, "drivers");
const JAR = "/usr/share/java/postgresql.jar";
const GOPATH = "/usr/share/gocode";
const PGX = "golang-github-jackc-pgx-v4-dev";
/** Debian's, which has the packages. */
const PYTHON = "/usr/bin/python3";

export interface Driver {
  readonly name: string;
  readonly format: ConnectionRequest["format"];
  /** Why it cannot be run here; null if it can. */
  readonly refusal: string | null;
  /** @param root for what is compiled. */
  command(root: string): readonly string[];
  /** Where its program cannot tell. */
  version?(): string;
}

function unlessInstalled(...packages: readonly string[]): string | null {
  const isThere = (name: string) =>
    Bun.which("dpkg-query") !== null && askDpkg(name, "db:Status-Status") === "installed";
  const missing = packages.find((name) => !isThere(name));
  return missing === undefined ? null : `${missing} is not installed`;
}

function askDpkg(name: string, field: string): string {
  return Bun.spawnSync(["dpkg-query", "--show", `--showformat=\${${field}}`, name]).stdout.toString();
}

const unlessInPath = (program: string) =>
  Bun.which(program) === null ? `${program} is not installed` : null;

export const NODE_POSTGRES: Driver = {
  name: "node-postgres",
  format: "node-postgres",
  refusal: unlessInPath("node"),
  command: () => ["node", "--no-deprecation", join(PROGRAMS, "node-postgres-client.mjs")],
};

export const JDBC: Driver = {
  name: "pgJDBC",
  format: "jdbc",
  refusal: unlessInstalled("libpostgresql-jdbc-java") ?? unlessInPath("javac"),
  command(root) {
    if (!existsSync(join(root, "JdbcClient.class")))
      compile(["javac", "-cp", JAR, "-d", root, join(PROGRAMS, "jdbc-client.java")]);
    return ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", `${JAR}:${root}`, "JdbcClient"];
  },
};

export const DRIVERS: readonly Driver[] = [
  {
    name: "PDO",
    format: "pdo",
    refusal: unlessInstalled("php-cli", "php-pgsql"),
    command: () => ["php", join(PROGRAMS, "pdo-client.php")],
  },
  {
    name: "DBD::Pg",
    format: "dbd-pg",
    refusal: unlessInstalled("libdbd-pg-perl"),
    command: () => ["/usr/bin/perl", join(PROGRAMS, "dbd-pg-client.pl")],
  },
  {
    name: "psycopg2",
    format: "libpq",
    refusal: unlessInstalled("python3-psycopg2"),
    command: () => [PYTHON, join(PROGRAMS, "psycopg-client.py"), "psycopg2"],
  },
  {
    name: "psycopg",
    format: "psycopg",
    refusal: unlessInstalled("python3-psycopg"),
    command: () => [PYTHON, join(PROGRAMS, "psycopg-client.py"), "psycopg"],
  },
  {
    name: "asyncpg",
    format: "asyncpg",
    refusal: unlessInstalled("python3-asyncpg"),
    command: () => [PYTHON, join(PROGRAMS, "asyncpg-client.py")],
  },
  NODE_POSTGRES,
  {
    name: "postgres.js",
    format: "postgres.js",
    refusal: unlessInPath("node"),
    command: () => ["node", join(PROGRAMS, "postgres-js-client.mjs")],
  },
  JDBC,
  {
    name: "pgx",
    format: "pgx",
    refusal: unlessInstalled(PGX) ?? unlessInPath("go"),
    command: (root) => [buildGoProgram(root, "pgx-client")],
    version: () => askDpkg(PGX, "Version"),
  },
];

export const whyNoLibPq = unlessInstalled("golang-github-lib-pq-dev") ?? unlessInPath("go");

/** Compiles a Go program of `PROGRAMS` into `root`, once. @returns its path. */
export function buildGoProgram(root: string, name: string): string {
  const program = join(root, name);
  const GOCACHE = join(ROOT, ".tools", "go-cache");
  const environment = { GO111MODULE: "off", GOPATH, GOCACHE, CGO_ENABLED: "0" };
  if (!existsSync(program))
    compile(["go", "build", "-o", program, join(PROGRAMS, `${name}.go`)], environment);
  return program;
}

function compile(command: string[], environment: Readonly<Record<string, string>> = {}): void {
  const { success, stderr } = Bun.spawnSync(command, { env: { ...bareEnvironment(), ...environment } });
  if (!success) throw new Error(`${command.join(" ")}: ${stderr}`);
}

/** What `guacamole dsn --output json` prints. */
export interface Printed {
  readonly dsn: string;
  readonly options?: string;
}

export class Application {
  readonly #process: Bun.Subprocess<"pipe", "pipe", "pipe">;
  readonly #output: AsyncIterator<Uint8Array>;
  readonly #complaints: Promise<string>;

  constructor(command: readonly string[], environment: Readonly<Record<string, string>>) {
    const env = { ...bareEnvironment(), ...environment };
    this.#process = Bun.spawn([...command], { env, stdin: "pipe", stdout: "pipe", stderr: "pipe" });
    this.#output = this.#process.stdout[Symbol.asyncIterator]();
    this.#complaints = this.#process.stderr.text();
  }

  connect(driver: Driver, { dsn, options = "" }: Printed): Promise<string> {
    if (driver !== NODE_POSTGRES) return this.ask("connect", dsn, options);
    // The options' `ca` is `CA` in the application's environment.
    const pool = `new pg.Pool({ connectionString, ...${options} })`;
    return this.ask("connect", dsn, `const pool = ${pool}; pool.on("error", console.error); return pool;`);
  }

  /** @returns the answer; if the application ends, `failed:` and its last words. */
  async ask(...words: readonly (string | number)[]): Promise<string> {
    await this.tell(...words);
    for (let line = ""; ;) {
      const { done, value } = await this.#output.next();
      if (done) return `failed: ${await this.#complaints}`;
      line += Buffer.from(value).toString();
      if (line.endsWith("\n")) return line.trimEnd();
    }
  }

  async tell(...words: readonly (string | number)[]): Promise<void> {
    this.#process.stdin.write(`${words.join("\t")}\n`);
    await this.#process.stdin.flush();
  }

  get hasEnded(): boolean {
    return this.#process.exitCode !== null;
  }

  end(): void {
    this.#process.kill("SIGKILL");
  }
}
