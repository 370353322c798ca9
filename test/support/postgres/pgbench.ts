/** pgbench on whoever is primary, started again whenever it loses its server. */
import { join } from "node:path";
import type { ClusterLife } from "../cluster-life.ts";
import { LOGIN } from "../cluster-story.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { realClock } from "./postgres-clock.ts";

/** The number of transactions, and four sums that each of them changes alike. */
export const PGBENCH_BOOKS = `
  SELECT count(*), sum(delta), (SELECT sum(abalance) FROM pgbench_accounts),
    (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches)
  FROM pgbench_history`;

const AGAIN_MS = 200;

export class Pgbench {
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;

  /** In the database of `life.startWriting()`. */
  static async start(life: ClusterLife): Promise<Pgbench> {
    const made = Bun.spawn(commandOf(life, "--initialize", "--quiet"), {
      env: bareEnvironment(),
      stderr: "pipe",
    });
    const [exitCode, errors] = await Promise.all([made.exited, made.stderr.text()]);
    if (exitCode !== 0) throw new Error(`pgbench made no tables: ${errors}`);
    return new Pgbench(life);
  }

  private constructor(life: ClusterLife) {
    this.#running = this.#run(life);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(life: ClusterLife): Promise<void> {
    const { signal } = this.#stopping;
    // Without --no-vacuum each start empties the history.
    const command = commandOf(life, "--no-vacuum", "--client=4", "--rate=200", "--time=3600");
    while (!signal.aborted) {
      await Bun.spawn(command, { env: bareEnvironment(), stdout: "ignore", stderr: "ignore", signal }).exited;
      await realClock.sleep(AGAIN_MS);
    }
  }
}

function commandOf({ cluster, binDirectory }: ClusterLife, ...options: readonly string[]): string[] {
  const { username, password, database } = LOGIN;
  const hosts = cluster.members.map(({ host, postgresPort }) => `${host.address}:${postgresPort}`).join(",");
  const place = `postgresql://${username}:${password}@${hosts}/${database}?target_session_attrs=read-write`;
  return [join(binDirectory, "pgbench"), ...options, place];
}
