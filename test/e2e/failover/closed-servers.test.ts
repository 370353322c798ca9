/**
 * A client whose commit got no answer looks it up at the same address. It must find nothing that a failover could
 * still undo, whatever guacamole has done to that server meanwhile.
 */
import { afterAll, expect } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { openSession } from "../../../src/postgres/local-session.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { logIn, request } from "../../support/roles/break-glass-sessions.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const refusal = NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const REFUSED = "admits no application";

/** Runs an application's `psql`. @returns what it prints, and its errors. */
async function asClient({ cluster }: ClusterLife, place: string, text: string): Promise<string> {
  const conninfo = `${place} user=${LOGIN.username} dbname=${LOGIN.database}`;
  const run = Bun.spawn([join(cluster.binDirectory, "psql"), "-XAtqc", text, conninfo], {
    env: { ...bareEnvironment(), PGPASSWORD: LOGIN.password },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return `${output}${errors}`.trim();
}

const byTcp = (...members: readonly LocalMember[]) =>
  `host=${members.map(({ host }) => host.address)} port=${members.map(({ postgresPort }) => postgresPort)}`;
/** guacamole cannot close a connection on the Unix socket, just as it can close none in a container. */
const bySocket = ({ socketDirectory, postgresPort }: LocalMember) =>
  `host=${socketDirectory} port=${postgresPort}`;
const forWriters = (...members: readonly LocalMember[]) =>
  `${byTcp(...members)} target_session_attrs=read-write`;

const insert = (id: number) => `INSERT INTO orders VALUES (${id}) RETURNING 'done'`;
const count = (id: number) => `SELECT count(*) FROM orders WHERE id = ${id}`;

/** Inserts an order whose commit waits, and then looks it up there again and again, until `end` is called. */
async function order(life: ClusterLife, primary: LocalMember, place: string, id: number) {
  const answers = new Set<string>();
  let isOver = false;
  const looking = asClient(life, place, insert(id)).then(async (answer) => {
    answers.add(answer);
    while (!isOver) answers.add(await asClient(life, place, count(id)));
  });
  const waits = `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ '[(]${id}[)]'`;
  await life.until("the commit waits", async () => (await life.sql(primary, waits)) === "1");
  const untilAnswer = (text: string) =>
    life.until(`the client is told "${text}"`, async () => [...answers].some((each) => each.includes(text)));
  const expectUnseen = async () => {
    isOver = true;
    await looking;
    expect(answers.intersection(new Set(["done", "1"]))).toEqual(new Set());
  };
  return { untilAnswer, expectUnseen };
}

async function pairOf(life: ClusterLife): Promise<readonly [LocalMember, LocalMember]> {
  await life.seen("commits need the standby", ({ reign, isWritable }) => reign?.cohort.k === 1 && isWritable);
  const primary = await life.primary();
  return [primary, life.cluster.member(primary.name === "m1" ? "m2" : "m1")];
}

function cutOff(...members: readonly LocalMember[]): void {
  const hosts = network?.hosts ?? [];
  for (const host of hosts.filter(({ address }) => members.some((each) => each.host.address === address)))
    for (const other of hosts) if (other !== host) network?.cutBothWays(host, other);
}

function untilStopped(life: ClusterLife, member: LocalMember): Promise<void> {
  return life.until(`${member.name} is stopped`, async () => life.cluster.postmasterPid(member) === null);
}

async function untilRunsAs(life: ClusterLife, member: LocalMember, role: "primary" | "standby") {
  const isInRecovery = role === "standby" ? "t" : "f";
  await life.until(
    `${member.name} runs as ${role}`,
    async () => (await life.sql(member, "SELECT pg_is_in_recovery()")) === isInRecovery,
  );
}

describeLife(
  "a pair with a witness, whose primary has commits that wait",
  () => {
    const cluster = makeCluster(3, undefined, network?.hosts);
    appendFileSync(cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
    return cluster;
  },
  (part) => {
    part("a crowded primary stops in a partition, and resumes with all its rows afterwards", async (life) => {
      await life.form();
      await life.cluster.initialize();
      await life.command("topology", "set", "--patience", "3s", "--yes");
      const [primary, standby] = await pairOf(life);
      await life.sql(
        primary,
        `CREATE ROLE ${LOGIN.username} LOGIN PASSWORD '${LOGIN.password}' CONNECTION LIMIT 2`,
      );
      await life.sql(primary, `CREATE DATABASE ${LOGIN.database}`);
      const tables = "CREATE TABLE orders (id int); CREATE UNLOGGED TABLE cache AS SELECT 7 AS n";
      await life.sql(primary, `${tables}; GRANT ALL ON orders, cache TO public`, LOGIN.database);

      cutOff(primary, standby);
      const orders = await Promise.all([1, 2].map((id) => order(life, primary, byTcp(primary), id)));
      await untilStopped(life, primary);
      for (const each of orders) await each.expectUnseen();

      // The standby and the witness still cannot reach each other, so nobody is promoted.
      const [primaryHost, ...others] = [primary, standby, life.cluster.member("m3")].flatMap(
        ({ host }) => network?.hosts.find(({ address }) => address === host.address) ?? [],
      );
      for (const other of others) if (primaryHost) network?.mendBothWays(primaryHost, other);
      await life.until(
        "it admits clients",
        async () => (await asClient(life, byTcp(primary), count(1))) === "1",
      );
      network?.mend();
      expect(await life.sql(standby, "SELECT pg_is_in_recovery()")).toBe("t");
      expect(await asClient(life, byTcp(primary), "TABLE cache")).toBe("7");
      await pairOf(life);
      await life.sql(primary, `ALTER ROLE ${LOGIN.username} CONNECTION LIMIT -1`);
    });

    part("one that cannot close a connection stops, so that clients go on to its successor", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.sql(
        primary,
        "CREATE TABLE stock AS SELECT generate_series(0, 20) AS id, 0 AS sold",
        LOGIN.database,
      );
      await life.sql(primary, "GRANT ALL ON stock TO public", LOGIN.database);
      cutOff(primary);
      const inDoubt = await order(life, primary, bySocket(primary), 3);
      // Each transaction that ends lets the statement behind it commit, while other sessions keep reading.
      const bySocketAll = (text: (id: number) => string, length: number) =>
        Array.from({ length }, (_, id) => asClient(life, bySocket(primary), text(id)));
      const holders = bySocketAll(
        (id) => `SELECT FROM stock WHERE id = ${id} FOR UPDATE; SELECT pg_sleep(3600)`,
        15,
      );
      const writers = bySocketAll(
        (id) => `SELECT pg_sleep(0.5); UPDATE stock SET sold = 1 WHERE id = ${id}`,
        15,
      );
      const untilSold = `DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM stock WHERE sold = 1) LOOP PERFORM pg_sleep(0.001); END LOOP; RAISE 'seen'; END $$`;
      const readers = bySocketAll(() => untilSold, 4);
      await untilStopped(life, primary);
      await Promise.all([...holders, ...writers]);
      expect((await Promise.all(readers)).filter((answer) => answer.includes("seen"))).toEqual([]);
      await untilRunsAs(life, standby, "primary");
      expect(await asClient(life, forWriters(primary, standby), count(3))).toBe("0");

      network?.mend();
      await pairOf(life);
      await life.until(
        "it admits readers",
        async () => (await asClient(life, byTcp(primary), count(3))) === "0",
      );
      await inDoubt.expectUnseen();
    });

    part("a crashed primary shows nothing as a standby that its successor lacks", async (life) => {
      const [primary, standby] = await pairOf(life);
      // The successor's first checkpoint cannot end, so the former primary keeps waiting for its rewind.
      const pidOf = async (member: LocalMember, type: string) =>
        Number(await life.sql(member, `SELECT pid FROM pg_stat_activity WHERE backend_type = '${type}'`));
      const checkpointer = await pidOf(standby, "checkpointer");
      process.kill(await pidOf(primary, "walsender"), "SIGSTOP");
      const inDoubt = await order(life, primary, byTcp(primary), 4);
      process.kill(checkpointer, "SIGSTOP");
      life.cluster.killPostmaster(primary);
      await untilRunsAs(life, primary, "standby");
      expect(await life.sql(primary, count(4), LOGIN.database)).toBe("1");
      expect(await asClient(life, byTcp(primary), count(4))).toContain(REFUSED);
      await untilRunsAs(life, standby, "primary");
      expect(await asClient(life, byTcp(primary, standby), count(4))).toBe("0");

      process.kill(checkpointer, "SIGCONT");
      await pairOf(life);
      await life.until(
        "it admits readers",
        async () => (await asClient(life, byTcp(primary), count(4))) === "0",
      );
      await inDoubt.expectUnseen();
    });

    part("a start without a standby admits only replication and break-glass access", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.command("role", "set", "leaver", "--login");
      await life.cluster.killEverything(standby);
      const inDoubt = await order(life, primary, byTcp(primary), 5);
      life.cluster.killPostmaster(primary);
      await inDoubt.untilAnswer(REFUSED);
      await life.seen("status says why", ({ writableReason }) => writableReason.includes(REFUSED));
      const postmaster = life.cluster.postmasterPid(primary);
      expect(await asClient(life, bySocket(primary), count(5))).toContain(REFUSED);

      const key = await request(life, primary, "10m", network?.ownAddress);
      await life.until("break-glass access works", async () => logIn(life, primary, key) === "superuser");
      await life.ask(primary, "role", "set", "leaver", "--no-login");
      const mayLogIn = "SELECT rolcanlogin FROM pg_roles WHERE rolname = 'leaver'";
      expect(await life.sql(primary, mayLogIn)).toBe("f");
      expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
      await inDoubt.expectUnseen();

      await life.cluster.start(standby);
      await pairOf(life);
      expect(await asClient(life, byTcp(primary), count(5))).toBe("1");
    });

    part("a commit whose lock keeps its standby out is ended behind closed doors", async (life) => {
      const [primary, standby] = await pairOf(life);
      const { socketDirectory, postgresPort: port } = primary;
      const postmaster = life.cluster.postmasterPid(primary);
      const reader = asClient(life, byTcp(primary), "SELECT 'stayed' FROM pg_sleep(3600)");
      const sleeps = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
      await life.until("a reader is there", async () => (await life.sql(primary, sleeps)) === "1");
      const holder = openSession(
        { socketDirectory, port, user: "postgres", database: LOGIN.database },
        { idleTimeout: 0, settings: { application_name: "test" } },
      );
      try {
        const [sender] = await holder`SELECT pid FROM pg_stat_replication`;
        await holder.unsafe(`BEGIN; ${insert(6)}; LOCK TABLE pg_catalog.pg_authid`);
        process.kill(sender?.["pid"], "SIGTERM");
        await life.seen("the standby is locked out", ({ isWritable }) => !isWritable);
        await expect(holder.unsafe("COMMIT").then(() => "acknowledged")).rejects.toThrow();
      } finally {
        await holder.end({ timeout: 0 });
      }
      expect(await reader).toContain("terminating connection");
      expect(await pairOf(life)).toEqual([primary, standby]);
      expect(await asClient(life, byTcp(primary), count(6))).toBe("1");
      expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
    });

    part("a restart in place without a standby stays closed until degrade applies", async (life) => {
      const [primary, standby] = await pairOf(life);
      await life.cluster.killEverything(standby);
      const inDoubt = await order(life, primary, byTcp(primary), 7);
      await life.ask(primary, "member", "restart", primary.name, "--allow-stall", "--yes", "--no-wait");
      await inDoubt.untilAnswer(REFUSED);
      await inDoubt.expectUnseen();

      await life.command("topology", "set", "--on-quorum-loss", "degrade", "--yes");
      await life.until(
        "it admits clients",
        async () => (await asClient(life, byTcp(primary), count(7))) === "1",
      );
      await life.command("topology", "set", "--on-quorum-loss", "block", "--yes");
      await life.cluster.start(standby);
    });
  },
  refusal,
);
