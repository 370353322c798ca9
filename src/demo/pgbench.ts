/**
 * Runs PostgreSQL's pgbench as a load. pgbench exits when its server dies, and is then restarted on the new
 * primary.
 */

import type { LedgerOptions } from "../postgres/ledger-writer.ts";
import { runProgram } from "../system/program.ts";

export interface PgbenchOptions extends Omit<LedgerOptions, "writers" | "pauseMs"> {
  readonly program: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

const CLIENTS = 2;
/** The rate is some load, but not too much for a small machine. */
const TRANSACTIONS_PER_SECOND = 100;
const RESTART_DELAY_MS = 200;

export class Pgbench {
  readonly #options: PgbenchOptions;
  readonly #stop = new AbortController();
  #startCount = 0;
  #running: Promise<void> = Promise.resolve();

  constructor(options: PgbenchOptions) {
    this.#options = options;
  }

  /** Creates and fills pgbench's tables. @throws with pgbench's output. */
  async prepare(): Promise<void> {
    const result = await this.#run(["--initialize", "--quiet", "--scale=1"]);
    if (!result.ok) throw new Error(`pgbench --initialize failed: ${result.error.message}`);
  }

  start(): void {
    this.#running = this.#keepRunning();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  /** Describes the state of pgbench for the demo's live table. */
  describe(): string {
    return this.#startCount <= 1 ? "runs" : `runs (started ${this.#startCount} times)`;
  }

  async #keepRunning(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      this.#startCount += 1;
      await this.#run([
        `--client=${CLIENTS}`,
        `--rate=${TRANSACTIONS_PER_SECOND}`,
        "--time=3600",
        "--no-vacuum",
      ]);
      if (!this.#stop.signal.aborted) await this.#options.clock.sleep(RESTART_DELAY_MS);
    }
  }

  #run(args: readonly string[]) {
    const { program, servers, username, password, database, environment } = this.#options;
    return runProgram({
      command: [program, ...args],
      signal: this.#stop.signal,
      environment: {
        ...environment,
        PGHOST: servers.map(({ host }) => host).join(","),
        PGPORT: servers.map(({ port }) => port).join(","),
        PGTARGETSESSIONATTRS: "read-write",
        PGCONNECT_TIMEOUT: "2",
        PGUSER: username,
        PGPASSWORD: password,
        PGDATABASE: database,
      },
    });
  }
}
