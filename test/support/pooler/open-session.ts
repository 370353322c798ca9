/** A client that keeps one connection to a pooler, and sends what a test says. */
import postgres from "postgres";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { APP } from "./pooled-life.ts";

export class OpenSession {
  readonly #sql: postgres.Sql;
  /** It was connected, and is not any more. */
  hasEnded = false;

  constructor({ host, poolerPort }: LocalMember, database: string = APP.database, user: string = APP.user) {
    this.#sql = postgres({
      ...{ ...APP, database, user, host: host.address, port: poolerPort ?? 0, ssl: "prefer", max: 1 },
      connection: { application_name: "kept-open" },
      fetch_types: false,
      onclose: () => {
        this.hasEnded = true;
      },
    });
  }

  /** The first value of the answer, or the error. */
  async ask(text: string): Promise<string> {
    try {
      return String((await this.#sql.unsafe(text).values())[0]?.[0] ?? "");
    } catch (error) {
      return String(error);
    }
  }

  /** @returns the id of its PostgreSQL process. */
  async begin(): Promise<number> {
    await this.ask("BEGIN");
    return Number(await this.ask("SELECT pg_backend_pid()"));
  }

  end(): Promise<void> {
    return this.#sql.end({ timeout: 0 });
  }
}
