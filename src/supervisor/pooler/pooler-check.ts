/** Finds out whether the pooler works, as a client would: by a query through it. */
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { PooledDatabase, PooledServer, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { LOGIN_FUNCTION } from "../../postgres/pooler/login-function.ts";
import { PoolerSession } from "../../postgres/pooler/pooler-session.ts";
import { loginEnvironment, OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { runProgram } from "../../postgres/program.ts";

const ANSWER_MS = 3_000;
/** A load balancer that takes the pooler out ends its clients' connections, so a failover has time to be noticed first. */
const FAILING_MS = 5_000;

const IS_WRITABLE = "pg_catalog.current_setting('transaction_read_only') OPERATOR(pg_catalog.=) 'off'";
/** It fails if clients' logins would. */
const CHECK = `SELECT datname, oid, datallowconn, ${IS_WRITABLE} AS writable FROM pg_catalog.pg_database
  WHERE EXISTS (SELECT FROM ${LOGIN_FUNCTION}('', '')) ORDER BY 1`;

/** What the primary has. */
export interface Checked {
  readonly databases: readonly PooledDatabase[];
  /** The answer of the login function, by role. */
  readonly secrets: ReadonlyMap<string, string>;
}

export class PoolerCheck {
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  #hasWorked = false;
  #failure: { readonly why: string; readonly sinceMs: number } | null = null;
  /** Changes when the result of a check that is under way says nothing any more. */
  #round = 0;
  #isUnderWay = false;

  constructor(socketPath: string, clock: Clock) {
    this.#session = new PoolerSession({ socketPath, user: POOLER_ROLE, database: OWN_NAMES.primary }, clock);
    this.#clock = clock;
  }

  /** The last one has failed, however lately. */
  get hasFailed(): boolean {
    return this.#failure !== null;
  }

  get verdict(): { readonly state: "starting" | "serving" | "failing"; readonly problem?: string } {
    const failure = this.#failure;
    if (failure !== null && this.#clock.nowMs() - failure.sinceMs >= FAILING_MS)
      return { state: "failing", problem: failure.why };
    return { state: this.#hasWorked ? "serving" : "starting" };
  }

  /** The pooler pauses, or leads to another server: earlier failures say nothing of the time after that. */
  beginAnew(): void {
    this.#round += 1;
    if (this.verdict.state === "failing") this.#hasWorked = false;
    this.#failure = null;
  }

  close(): void {
    this.#session.close();
  }

  /** Never rejects. @returns null if there is no answer now. */
  async run(roles: readonly string[]): Promise<Checked | null> {
    if (this.#isUnderWay) return null;
    const [round, beganAtMs] = [this.#round, this.#clock.nowMs()];
    this.#isUnderWay = true;
    try {
      const rows = await this.#session.query(CHECK, ANSWER_MS);
      if (rows[0]?.["writable"] !== "t") throw new Error("the server that it leads to is read-only");
      this.#hasWorked = true;
      this.#failure = null;
      const databases = rows.map(({ datname: name = "", oid, datallowconn }) => ({
        name,
        oid: Number(oid),
        isOpen: datallowconn === "t",
      }));
      return { databases, secrets: await this.#secretsOf(roles) };
    } catch (error) {
      const why = `a query through it fails: ${messageOf(error)}`;
      // It is busy, not broken, and a load balancer must not end all those clients.
      if (why.includes("max_client_conn")) return null;
      if (round === this.#round) this.#failure = { why, sinceMs: this.#failure?.sinceMs ?? beganAtMs };
      return null;
    } finally {
      this.#isUnderWay = false;
    }
  }

  async #secretsOf(roles: readonly string[]): Promise<ReadonlyMap<string, string>> {
    if (roles.length === 0) return new Map();
    const hex = roles.map((role) => Buffer.from(role).toString("hex")).join(",");
    const rows = await this.#session.query(
      `SELECT secret FROM unnest('{${hex}}'::text[]) WITH ORDINALITY AS asked (hex, at),
        ${LOGIN_FUNCTION}(convert_from(decode(hex, 'hex'), 'UTF8'), '') ORDER BY at`,
      ANSWER_MS,
    );
    return new Map(roles.map((role, at) => [role, rows[at]?.["secret"] ?? ""]));
  }
}

/** The one server that accepts writes, as a driver with all hosts in its string finds it. Null: there is none, or there are two. */
export async function findPrimary(
  settings: PoolerSettings,
  directory: string,
  binDirectory: string,
): Promise<PooledServer | null> {
  const isWritable = async (server: PooledServer): Promise<boolean> => {
    const lines: string[] = [];
    await runProgram({
      command: [join(binDirectory, "psql"), "-XAtqw", "-c", `SELECT ${IS_WRITABLE}`],
      environment: loginEnvironment(settings, server, directory),
      onOutputLine: (line) => lines.push(line),
      signal: AbortSignal.timeout(ANSWER_MS),
    });
    return lines[0] === "t";
  };
  const answers = await Promise.all(settings.servers.map(isWritable));
  const found = settings.servers.filter((_server, index) => answers[index]);
  return found.length === 1 ? (found[0] ?? null) : null;
}
