/** The query timeouts of pgJDBC and lib/pq turn no waiting commit into a success that a failover loses. */
import { afterAll, afterEach, expect } from "bun:test";
import { appendFileSync, mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { Application, buildGoProgram, JDBC, whyNoLibPq } from "../../support/status/drivers.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";

const refusal = JDBC.refusal ?? whyNoLibPq ?? whyNoHaproxy ?? whyNoPgBouncer();
const networkRefusal = refusal ?? NamespaceNetwork.refusal();
const network = networkRefusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const endings: (() => void)[] = [];
afterEach(() => {
  for (const end of endings.splice(0)) end();
});

interface Client {
  /** The driver and its way to the primary. */
  readonly name: string;
  /** Inserts a row with the client's name. @returns the driver's answer. */
  insert(): Promise<string>;
}

/** Connects each driver to the primary in each way, and gives them an empty table. */
async function connectClients(life: ClusterLife, primary: LocalMember): Promise<readonly Client[]> {
  const { root, members } = life.cluster;
  const table = "DROP TABLE IF EXISTS sales; CREATE TABLE sales (client text); GRANT ALL ON sales TO public";
  await life.sql(primary, table, APP.database);
  const haproxy = new Haproxy({
    directory: mkdtempSync(join(root, "haproxy-")),
    servers: members.map((member) => ({ ...member, address: member.host.address })),
    authority: await life.command("certificates", "ca"),
  });
  endings.push(() => haproxy.remove());
  await life.until("HAProxy leads to the primary", async () => haproxy.writesTo === primary.name);
  const ways = {
    directly: `${primary.host.address}:${primary.postgresPort}`,
    "through HAProxy": `127.0.0.1:${haproxy.writePort}`,
    "through a pooler": `${primary.host.address}:${primary.poolerPort}`,
  };
  const libPq = { command: [buildGoProgram(root, "lib-pq-timeouts")], scheme: "postgresql" };
  const drivers = [
    { driver: "pgJDBC", verb: "timed", command: JDBC.command(root), scheme: "jdbc:postgresql" },
    { driver: "lib/pq", verb: "timed", ...libPq },
    { driver: "lib/pq in a transaction", verb: "timed-commit", ...libPq },
  ];
  const clients: Client[] = [];
  for (const { driver, verb, command, scheme } of drivers)
    for (const [way, address] of Object.entries(ways)) {
      const application = new Application(command, { PGPASSWORD: APP.password });
      endings.push(() => application.end());
      const name = `${driver} ${way}`;
      const dsn = `${scheme}://${address}/${APP.database}?user=${APP.user}&sslmode=require`;
      expect([name, await application.ask("connect", dsn)]).toEqual([name, "ok"]);
      clients.push({ name, insert: () => application.ask(verb, `INSERT INTO sales VALUES ('${name}')`) });
    }
  return clients;
}

/** Has all clients insert at once. */
class Inserts {
  /** The clients that were told of a success. */
  readonly succeeded: string[] = [];
  readonly answered: Promise<unknown>;
  #unanswered: number;

  constructor(clients: readonly Client[]) {
    this.#unanswered = clients.length;
    this.answered = Promise.all(
      clients.map(async ({ name, insert }) => {
        if ((await insert()) === "ok") this.succeeded.push(name);
        this.#unanswered -= 1;
      }),
    );
  }

  /** Waits until each client has an answer, or a commit whose cancel request is held back. @returns the number of those. */
  async untilCancelled(life: ClusterLife, primary: LocalMember): Promise<number> {
    const waiting = `SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = '${APP.user}'`;
    let held = 0;
    await life.until("all cancel requests have arrived", async () => {
      const log = readFileSync(join(stateDirectoryOf(primary), "postgresql.log"), "utf8");
      const pids = (await life.sql(primary, waiting)).match(/^\d+$/gm) ?? [];
      held = pids.filter((pid) => log.includes(`sending SIGINT to process ${pid}\n`)).length;
      return held >= this.#unanswered;
    });
    return held;
  }
}

async function storedOn(life: ClusterLife, member: LocalMember): Promise<readonly string[]> {
  const rows = await life.sql(member, "SELECT client FROM sales", APP.database);
  return rows === "" ? [] : rows.split("\n");
}

async function pairOf(life: ClusterLife): Promise<readonly [LocalMember, LocalMember]> {
  await life.seen("commits need the standby", ({ reign, isWritable }) => reign?.cohort.k === 1 && isWritable);
  const primary = await life.primary();
  return [primary, life.cluster.member(primary.name === "m1" ? "m2" : "m1")];
}

describeLife(
  "query timeouts on a primary that is cut off",
  () => makePooledCluster(3, network?.hosts),
  (part) => {
    part("end in errors, and the successor has none of the rows", async (life) => {
      await bringUpPooled(life, "orders", "session");
      const primary = await life.primary();
      const clients = await connectClients(life, primary);
      const own = network?.hosts[life.cluster.members.indexOf(primary)];
      for (const other of network?.hosts ?? []) if (own && other !== own) network?.cutBothWays(own, other);

      const inserts = new Inserts(clients);
      await inserts.answered;
      expect(inserts.succeeded).toEqual([]);
      expect(await storedOn(life, await life.successorOf(primary))).toEqual([]);
    });
  },
  networkRefusal,
);

describeLife(
  "query timeouts in a pair with a witness, whose standby is down",
  () => {
    const cluster = makeCluster(3);
    for (const name of ["m1", "m2"]) cluster.addPooler(cluster.member(name), nextPort(), pgBouncerProgram());
    appendFileSync(cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
    return cluster;
  },
  (part) => {
    part("leave the commits waiting and invisible, until the standby has them", async (life) => {
      await life.form("orders");
      await life.cluster.initialize();
      await life.command("pooler", "set", "--mode", "session", "--no-wait");
      // At this level PostgreSQL logs each cancel request.
      await life.command("config", "set", "log_min_messages=debug2");
      const [primary, standby] = await pairOf(life);
      await life.sql(primary, `CREATE ROLE ${APP.user} LOGIN PASSWORD '${APP.password}'`);
      await life.sql(primary, `CREATE DATABASE ${APP.database} OWNER ${APP.user}`);
      await untilPooled(life, [primary, standby]);
      const clients = await connectClients(life, primary);
      await life.cluster.killEverything(standby);

      const inserts = new Inserts(clients);
      const held = await inserts.untilCancelled(life, primary);
      expect(inserts.succeeded).toEqual([]);
      expect(await storedOn(life, primary)).toEqual([]);
      expect(held).toBeGreaterThan(0);

      await life.cluster.start(standby);
      await inserts.answered;
      expect(inserts.succeeded).toHaveLength(held);
      expect(await storedOn(life, primary)).toEqual(expect.arrayContaining(inserts.succeeded));
    });

    part("end in errors if the primary dies, and the standby takes over without the rows", async (life) => {
      const [primary, standby] = await pairOf(life);
      await untilPooled(life, [primary, standby]);
      const clients = await connectClients(life, primary);
      await life.until("the standby has the table", async () => (await storedOn(life, standby)).length === 0);
      await life.cluster.killEverything(standby);

      const inserts = new Inserts(clients);
      const held = await inserts.untilCancelled(life, primary);
      await life.cluster.killEverything(primary);
      await inserts.answered;
      expect(inserts.succeeded).toEqual([]);
      expect(held).toBeGreaterThan(0);

      await life.cluster.start(standby);
      await life.until("the standby is promoted", async () => {
        return (await life.sql(standby, "SELECT pg_is_in_recovery()")) === "f";
      });
      expect(await storedOn(life, standby)).toEqual([]);
    });
  },
  refusal,
);
