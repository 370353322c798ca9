/** Applications that use real drivers. Each runs the lines of its input as queries, prints a value for each, and ends at the first error. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Connecting } from "../../../src/cli/status/connection-string.ts";
import { bareEnvironment } from "../tested-binary.ts";

const PROGRAMS = join(import.meta.dir, "drivers");
const JAR = "/usr/share/java/postgresql.jar";
const GOPATH = "/usr/share/gocode";

interface Places {
  /** PostgreSQL's programs. */
  readonly binDirectory: string;
  /** For what is compiled. */
  readonly root: string;
}

export interface Driver {
  readonly format: Connecting["format"];
  /** Why it cannot be run here; null if it can. */
  readonly refusal: string | null;
  /** The connection string follows it. */
  command(places: Places): readonly string[];
}

const whyNoNode = Bun.which("node") === null ? "node is not installed" : null;

export const DRIVERS: readonly Driver[] = [
  {
    format: "libpq",
    refusal: null,
    command: ({ binDirectory }) => [join(binDirectory, "psql"), "-XAtq", "-vON_ERROR_STOP=1"],
  },
  {
    format: "jdbc",
    refusal:
      existsSync(JAR) && Bun.which("javac") !== null
        ? null
        : "libpostgresql-jdbc-java or default-jdk-headless is not installed",
    command({ root }) {
      if (!existsSync(join(root, "JdbcClient.class")))
        compile(["javac", "-d", root, join(PROGRAMS, "jdbc-client.java")]);
      return ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", `${JAR}:${root}`, "JdbcClient"];
    },
  },
  {
    format: "pgx",
    refusal:
      existsSync(`${GOPATH}/src/github.com/jackc/pgx/v4`) && Bun.which("go") !== null
        ? null
        : "golang-github-jackc-pgx-v4-dev or golang-go is not installed",
    command({ root }) {
      const program = join(root, "pgx-client");
      const environment = { GO111MODULE: "off", GOPATH, GOCACHE: join(root, "go"), CGO_ENABLED: "0" };
      if (!existsSync(program))
        compile(["go", "build", "-o", program, join(PROGRAMS, "pgx-client.go")], environment);
      return [program];
    },
  },
  {
    format: "postgres.js",
    refusal: whyNoNode,
    command: () => ["node", join(PROGRAMS, "postgres-js-client.mjs")],
  },
];

/** The connection string follows its command, and then code that returns a pool. */
export const NODE_POSTGRES = {
  refusal: whyNoNode,
  command: ["node", join(PROGRAMS, "node-postgres-client.mjs")],
} as const;

function compile(command: string[], environment: Readonly<Record<string, string>> = {}): void {
  const { success, stderr } = Bun.spawnSync(command, { env: { ...bareEnvironment(), ...environment } });
  if (!success) throw new Error(`${command.join(" ")}: ${stderr}`);
}

export class Application {
  readonly #process: Bun.Subprocess<"pipe", "pipe", "pipe">;
  readonly #output: AsyncIterator<Uint8Array>;

  constructor(command: readonly string[], environment: Readonly<Record<string, string>>) {
    const env = { ...bareEnvironment(), ...environment };
    this.#process = Bun.spawn([...command], { env, stdin: "pipe", stdout: "pipe", stderr: "pipe" });
    this.#output = this.#process.stdout[Symbol.asyncIterator]();
  }

  /** @returns the query's value, or `failed:` and what the application said as it ended. */
  async ask(query: string): Promise<string> {
    this.#process.stdin.write(`${query};\n`);
    await this.#process.stdin.flush();
    for (let line = ""; ; ) {
      const { done, value } = await this.#output.next();
      if (done) return `failed: ${await this.#process.stderr.text()}`;
      line += Buffer.from(value).toString();
      if (line.endsWith("\n")) return line.trimEnd();
    }
  }

  end(): void {
    this.#process.kill("SIGKILL");
  }
}
