/** node-postgres and pgbench, through poolers. Neither hides an error: the first counts them, and the second ends at one. */
import { expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import type { ClusterLife } from "../cluster-life.ts";
import { PGBENCH_BOOKS } from "../postgres/pgbench.ts";
import { bareEnvironment } from "../tested-binary.ts";
import { APP, conninfoOf, through, untilPooled } from "./pooled-life.ts";

export interface Seen {
  readonly connects: number;
  readonly reads: number;
  readonly acknowledged: readonly number[];
  readonly errors: readonly string[];
  readonly longestWaitMs: number;
}

export class NodeLoad {
  /** Each connects once, unless something fails. */
  readonly clientCount: number;
  readonly #life: ClusterLife;
  readonly #child: Bun.Subprocess<"pipe", "pipe", "inherit">;

  /** Resolves when rows arrive. Each member gets so many clients of each name. */
  static async start(
    life: ClusterLife,
    members: readonly LocalMember[],
    { writers = 3, readers = 1, restMs = 40 } = {},
  ): Promise<NodeLoad> {
    const table = "CREATE TABLE IF NOT EXISTS pooled (id bigserial PRIMARY KEY, note text)";
    for (const member of members) {
      await through(life, member, table);
      const read = () => through(life, member, "TABLE pooled LIMIT 0", { database: `${APP.database}_ro` });
      await life.until("readers have the table", async () => (await read()).exitCode === 0);
    }
    const names = [...Array(writers).fill(APP.database), ...Array(readers).fill(`${APP.database}_ro`)];
    const login = { ...APP, ssl: { rejectUnauthorized: false }, application_name: "load" };
    const clients = members.flatMap(({ host, poolerPort: port }) =>
      names.map((database) => ({ ...login, host: host.address, port, database })),
    );
    const load = new NodeLoad(life, clients, restMs);
    await load.untilRowsArrive();
    return load;
  }

  private constructor(life: ClusterLife, clients: readonly object[], restMs: number) {
    this.#life = life;
    this.clientCount = clients.length;
    const script = join(import.meta.dir, "node-postgres-load.mjs");
    this.#child = Bun.spawn(["node", script, JSON.stringify({ clients, restMs })], {
      stdio: ["pipe", "pipe", "inherit"],
    });
  }

  async untilRowsArrive(): Promise<void> {
    const count = async () => Number(await this.#onPrimary("SELECT count(*) FROM pooled"));
    let first = Number.NaN;
    await this.#life.until("rows arrive through the poolers", async () => {
      const now = await count();
      if (Number.isNaN(first)) first = now;
      return now > first + this.clientCount;
    });
  }

  /** @returns also the acknowledged rows that the primary does not have. */
  async stop(): Promise<Seen & { readonly lost: readonly number[] }> {
    await this.#child.stdin.end();
    const seen: Seen = JSON.parse(await this.#child.stdout.text());
    const there = new Set((await this.#onPrimary("SELECT id FROM pooled")).split("\n").map(Number));
    return { ...seen, lost: seen.acknowledged.filter((id) => !there.has(id)) };
  }

  async #onPrimary(sql: string): Promise<string> {
    return this.#life.sql(await this.#life.primary(), sql, APP.database);
  }
}

/**
 * pgbench with prepared statements, on tables of its own. It never connects again.
 *
 * @returns a function that ends it, and says what it has printed and whether it still ran.
 */
export async function startPgbench(
  life: ClusterLife,
  member: LocalMember,
): Promise<() => Promise<{ readonly hasRun: boolean; readonly errors: string }>> {
  const spawn = (...args: readonly string[]) =>
    Bun.spawn([join(life.binDirectory, "pgbench"), ...args, conninfoOf(member)], {
      env: bareEnvironment(),
      stdio: ["ignore", "ignore", "pipe"],
    });
  const made = spawn("--initialize", "--quiet");
  if ((await made.exited) !== 0) throw new Error(`pgbench made no tables: ${await made.stderr.text()}`);
  // A thread for each client: pgbench blocks its thread while it prepares a statement.
  const child = spawn("--client=4", "--jobs=4", "--rate=60", "--protocol=prepared", "--time=3600", "-n");
  return async () => {
    const hasRun = child.exitCode === null;
    child.kill();
    return { hasRun, errors: await child.stderr.text() };
  };
}

/** With writers and readers on every pooler. */
export async function unnoticed(life: ClusterLife, change: (load: NodeLoad) => Promise<void>): Promise<void> {
  await life.untilWhole();
  await untilPooled(life);
  const stopPgbench = await startPgbench(life, life.cluster.member("m2"));
  const load = await NodeLoad.start(life, life.cluster.members);
  await change(load);
  await load.untilRowsArrive();
  const [pgbench, seen] = [await stopPgbench(), await load.stop()];
  expect(pgbench).toEqual({ hasRun: true, errors: "" });
  expect(seen).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
  expect(seen.reads).toBeGreaterThan(0);
  const [count, ...sums] = (await life.sql(await life.primary(), PGBENCH_BOOKS, APP.database)).split("|");
  expect(Number(count)).toBeGreaterThan(0);
  expect(new Set(sums).size).toBe(1);
  if (process.env["SHOW"] === "1")
    process.stdout.write(`longest wait: ${Math.round(seen.longestWaitMs)} ms\n`);
}
