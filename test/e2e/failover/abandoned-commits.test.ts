/**
 * Clients cancel their commits and reconnect while the only standby is down. Each leaves a session that waits for the standby,
 * until `max_connections` is used up.
 */
import { afterEach, expect } from "bun:test";
import { appendFileSync, rmSync } from "node:fs";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { sendCancelRequest } from "../../support/cancel-request.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { TOO_MANY_CONNECTIONS } from "../../support/load/client.ts";
import { guacamole } from "../../support/tested-binary.ts";

/** Unlike postgres.js, node-postgres reports each refused login. It has no types. */
const pg = import.meta.require("pg");

const CLIENTS = 10;
const CANCEL_AFTER_MS = 100;
const GIVE_UP_AFTER_MS = 400;
const RETRY_MS = 200;

/** The rows whose inserts were reported as successful. */
const acknowledged = new Set<number>();
let lastId = 0;

/** Behind the first commit that waits for the standby, every second client waits for that commit's row instead. */
function statementOf(id: number): string {
  const insert = `INSERT INTO orders VALUES (${id})`;
  return id % 2 === 0 ? `WITH sold AS (UPDATE stock SET n = n - 1) ${insert}` : insert;
}

class Crowd {
  /** The logins that the server has refused for lack of connections. */
  refusals = 0;
  #isOver = false;
  readonly #clients: readonly Promise<void>[];

  constructor(member: LocalMember, login: typeof LOGIN) {
    this.#clients = Array.from({ length: CLIENTS }, () => this.#write(member, login));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }

  async #write(
    { host, postgresPort }: LocalMember,
    { username: user, ...login }: typeof LOGIN,
  ): Promise<void> {
    const server = { host: host.address, port: postgresPort };
    const ssl = { rejectUnauthorized: false };
    for (; !this.#isOver; await Bun.sleep(RETRY_MS)) {
      const [client, id] = [new pg.Client({ ...server, ...login, user, ssl }), ++lastId];
      client.on("error", () => client.connection.stream.destroy());
      try {
        await client.connect();
        const answer = client.query(statementOf(id)).then(() => acknowledged.add(id));
        if ((await Promise.race([answer, Bun.sleep(CANCEL_AFTER_MS)])) === undefined)
          sendCancelRequest(server, { pid: client.processID, secret: client.secretKey });
        await Promise.race([answer, Bun.sleep(GIVE_UP_AFTER_MS)]);
      } catch (error) {
        if ((error as { code?: string }).code === TOO_MANY_CONNECTIONS) this.refusals += 1;
      }
      client.connection.stream.destroy();
    }
  }
}

let crowd: Crowd | undefined;
afterEach(() => crowd?.stop());

/** Returns when the server refuses the clients, who go on trying until the test ends. */
async function fill(life: ClusterLife, primary: LocalMember, login = LOGIN): Promise<void> {
  const before = acknowledged.size;
  const started = new Crowd(primary, login);
  crowd = started;
  await life.until("all connections are used up", async () => started.refusals > 10 * CLIENTS);
  expect(acknowledged.size).toBe(before);
}

async function expectWritesReturn(life: ClusterLife, primary: LocalMember): Promise<void> {
  const before = acknowledged.size;
  await life.until("the clients write again", async () => acknowledged.size > before + CLIENTS);
  await crowd?.stop();
  expect(await life.primary()).toBe(primary);
  const stored = await life.sql(primary, "SELECT id FROM orders", LOGIN.database);
  expect([...acknowledged.difference(new Set(stored.split("\n").map(Number)))]).toEqual([]);
}

async function pairOf(life: ClusterLife): Promise<readonly [LocalMember, LocalMember]> {
  await life.seen("commits need the standby", ({ reign, isWritable }) => reign?.cohort.k === 1 && isWritable);
  const primary = await life.primary();
  return [primary, life.cluster.member(primary.name === "m1" ? "m2" : "m1")];
}

/** A login takes a reserved connection until it is refused, so even the superuser may have to try again. */
async function countRows(life: ClusterLife, member: LocalMember): Promise<number> {
  let count = Number.NaN;
  await life.until("the superuser gets a session", async () => {
    count = Number(await life.sql(member, "SELECT count(*) FROM orders", LOGIN.database));
    return !Number.isNaN(count);
  });
  return count;
}

describeLife(
  "a pair with a witness, whose primary is full of abandoned commits",
  () => {
    const cluster = makeCluster(3);
    appendFileSync(cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
    return cluster;
  },
  (part) => {
    part("lets guacamole in, shows none of them, and takes writes when the standby is back", async (life) => {
      await life.form();
      await life.cluster.initialize();
      const [primary, standby] = await pairOf(life);
      await life.sql(primary, `CREATE ROLE ${LOGIN.username} LOGIN PASSWORD '${LOGIN.password}'`);
      await life.sql(primary, `CREATE DATABASE ${LOGIN.database}`);
      await life.sql(primary, "CREATE TABLE orders (id int); GRANT ALL ON orders TO public", LOGIN.database);
      await life.sql(
        primary,
        "CREATE TABLE stock AS SELECT 0 AS n; GRANT ALL ON stock TO public",
        LOGIN.database,
      );
      await life.cluster.killEverything(standby);
      await fill(life, primary);

      await life.cluster.killMemberProcess(primary);
      await life.cluster.start(primary);
      await life.seen("the primary is known to be full", ({ warnings }) =>
        warnings.some(({ code }) => code === "server-full"),
      );
      await life.command("role", "set", "newcomer", "--no-wait");
      await life.until("guacamole has created the role", async () => {
        return (await life.sql(primary, "SELECT count(*) FROM pg_roles WHERE rolname = 'newcomer'")) === "1";
      });
      expect(await countRows(life, primary)).toBe(0);

      await life.cluster.start(standby);
      await expectWritesReturn(life, primary);
    });

    part("takes writes after a failover, when the former primary must be rewound first", async (life) => {
      const [former, successor] = await pairOf(life);
      const clones = life.countEvents(former, "supervisor.clone.started");
      // Its WAL goes on where the standby does not have it.
      process.kill(Number(await life.sql(former, "SELECT pid FROM pg_stat_replication")), "SIGSTOP");
      await life.sql(former, "SET synchronous_commit = local; CREATE TABLE forked AS SELECT 1");
      await life.cluster.killEverything(former);
      await life.until("the standby is promoted", async () => {
        return (await life.sql(successor, "SELECT pg_is_in_recovery()")) === "f";
      });
      const rows = await countRows(life, successor);
      await fill(life, successor);
      expect(await countRows(life, successor)).toBe(rows);

      await life.cluster.start(former);
      await expectWritesReturn(life, successor);
      const hasReserve = newestPostgres().major >= 16;
      expect(life.countEvents(former, "supervisor.clone.started")).toBe(hasReserve ? clones : clones + 1);
      expect(life.countMemberEvents(successor, "member.room-made")).toBe(0);
    });

    part("takes writes when the standby must be cloned first", async (life) => {
      const [primary, standby] = await pairOf(life);
      const clones = life.countEvents(standby, "supervisor.clone.started");
      await life.cluster.killEverything(standby);
      await fill(life, primary);

      rmSync(standby.dataDirectory, { recursive: true });
      await life.cluster.start(standby);
      await life.seen("the standby's member is back", ({ members }) =>
        members.some(({ reason }) => reason === "data-directory-missing"),
      );
      await life.command("member", "reinit", standby.name, "--yes");
      await expectWritesReturn(life, primary);
      expect(life.countEvents(standby, "supervisor.clone.started")).toBeGreaterThan(clones);
    });

    part("takes writes when the standby is back, although the clients are superusers", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.sql(primary, `CREATE ROLE boss LOGIN SUPERUSER PASSWORD '${LOGIN.password}'`);
      await life.cluster.killEverything(standby);
      await fill(life, primary, { ...LOGIN, username: "boss" });
      await life.cluster.killMemberProcess(primary);
      await life.cluster.start(primary);

      await life.cluster.start(standby);
      await expectWritesReturn(life, primary);
    });

    part("shuts down with its host", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.cluster.killEverything(standby);
      await fill(life, primary);
      const before = acknowledged.size;

      const shutdown = (...more: readonly string[]) =>
        guacamole("shutdown", "--config", primary.configPath, ...more);
      expect(await shutdown("--seconds", "3600")).toMatchObject({ exitCode: 0 });
      expect(life.cluster.postmasterPid(primary)).toBeNull();
      expect(acknowledged.size).toBe(before);
      await shutdown("--cancel");
      await life.cluster.start(standby);
    });

    part("frees them when the operator lets commits continue without the standby", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.cluster.killEverything(standby);
      await fill(life, primary);

      await life.command("topology", "set", "--on-quorum-loss", "degrade", "--yes");
      await expectWritesReturn(life, primary);
      const waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
      expect(await life.sql(primary, waiting)).toBe("0");
    });
  },
);
