/** A primary that hears no other host, while clients still reach it: they must not wait there for as long as that lasts. */

import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const refusal = NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

/** An application's `psql`, which tries these members in turn. @returns what it prints, and its errors. */
async function asClient(
  { cluster }: ClusterLife,
  members: readonly LocalMember[],
  text: string,
): Promise<string> {
  const addresses = members.map(({ host, postgresPort }) => `${host.address}:${postgresPort}`).join(",");
  const { username, password, database } = LOGIN;
  const place = `postgresql://${username}@${addresses}/${database}?target_session_attrs=${members.length > 1 ? "read-write" : "any"}`;
  const run = Bun.spawn([join(cluster.binDirectory, "psql"), "-XAtqc", text, place], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return `${output}${errors}`.trim();
}

/** A `psql` that stays connected, and runs what is written to it. */
function standing({ cluster }: ClusterLife, place: string) {
  const psql = Bun.spawn([join(cluster.binDirectory, "psql"), "-XAtq", place], {
    env: { ...bareEnvironment(), PGPASSWORD: LOGIN.password },
    stdin: "pipe",
    stdout: "pipe",
    stderr: "ignore",
  });
  return async (lastStatement: string): Promise<string> => {
    psql.stdin.write(`${lastStatement};\n`);
    await psql.stdin.end();
    return (await psql.stdout.text()).trim();
  };
}

/** An application's session that is idle until its last statement. */
async function idleOn(life: ClusterLife, member: LocalMember) {
  const { username, database } = LOGIN;
  const address = `${member.host.address}:${member.postgresPort}`;
  const finish = standing(life, `postgresql://${username}@${address}/${database}?application_name=idle`);
  const count = "select count(*) from pg_stat_activity where application_name = 'idle' and state = 'idle'";
  await life.until("it is connected", async () => (await life.sql(member, count)) === "1");
  return finish;
}

function hostOf(member: LocalMember) {
  const host = network?.hosts.find(({ address }) => address === member.host.address);
  if (host === undefined) throw new Error(`${member.name} has no host`);
  return host;
}

describeLife(
  "a primary that hears no other host",
  () => makeCluster(3, undefined, network?.hosts),
  (part) => {
    part(
      "disconnects its clients, even idle ones, who find the new primary; PostgreSQL keeps running",
      async (life) => {
        await life.bringUp();
        await life.startWriting();
        const primary = await life.primary();
        const others = await life.standbys();
        await life.sql(primary, "create table t (word text); grant all on t to public", LOGIN.database);
        const postmaster = life.cluster.postmasterPid(primary);
        const operator = standing(
          life,
          `host=${primary.socketDirectory} port=${primary.postgresPort} user=postgres dbname=postgres`,
        );
        const idle = await idleOn(life, primary);
        for (const other of others) network?.cutBothWays(hostOf(primary), hostOf(other));

        // libpq's defaults: it would wait for as long as the cut lasts.
        const hanging = await asClient(life, [primary], "insert into t values ('in doubt')");
        expect(hanging).toContain("connection to server was lost");
        expect(await asClient(life, [primary], "select count(*) from t")).toBe("0");
        const successor = await life.successorOf(primary);
        expect(await asClient(life, [primary, ...others], "insert into t values ('x') returning word")).toBe(
          "x",
        );
        expect(await asClient(life, [successor], "select word from t")).toBe("x");

        expect(await asClient(life, [primary], "insert into t values ('y')")).toContain(
          "read-only transaction",
        );
        expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
        expect(await operator("select 'still here'")).toBe("still here");
        expect(await idle("select count(*) from t")).toBe("");
      },
    );

    part("loses nothing once it hears the others again", async (life) => {
      network?.mend();
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("only waits while the others' ports refuse, as PostgreSQL does by itself", async (life) => {
      const primary = await life.primary();
      const others = await life.standbys();
      const idle = await idleOn(life, primary);
      for (const other of others) await life.cluster.killEverything(other);
      const waiting = asClient(life, [primary], "insert into t values ('waited') returning word");
      // A primary that heard only silence would have disconnected that client twice over by then.
      const hasWaited = `select bool_or(now() - query_start > '8 s') from pg_stat_activity where wait_event = 'SyncRep' and query ~ 'waited'`;
      await life.until("the commit has waited", async () => (await life.sql(primary, hasWaited)) === "t");
      expect(await asClient(life, [primary], "select count(*) from t where word = 'waited'")).toBe("0");

      await Promise.all(others.map((other) => life.cluster.start(other)));
      expect(await waiting).toBe("waited");
      expect(await idle("insert into t values ('idle') returning word")).toBe("idle");
      await life.untilWhole();
    });

    part(
      "answers reads while all other hosts are silent, and goes on as primary afterwards",
      async (life) => {
        const primary = await life.primary();
        const postmaster = life.cluster.postmasterPid(primary);
        const others = await life.standbys();
        for (const other of others) network?.cutBothWays(hostOf(primary), hostOf(other));
        for (const other of others) await life.cluster.killEverything(other);
        await life.until("it takes no writes", async () =>
          (await asClient(life, [primary], "create table more ()")).includes("read-only transaction"),
        );
        expect(await asClient(life, [primary], "select count(*) from t where word = 'x'")).toBe("1");
        expect(await life.sql(primary, "show default_transaction_read_only")).toBe("on");
        await life.until("a long query is left alone", async () =>
          (await asClient(life, [primary], "select 'done' from pg_sleep(5)")).endsWith("done"),
        );

        network?.mend();
        await Promise.all(others.map((other) => life.cluster.start(other)));
        await life.untilWhole();
        await life.until("it is open to writers again", async () => {
          const now = await life.primary();
          return (await life.sql(now, "show default_transaction_read_only")) === "off";
        });
        expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
        expect(await asClient(life, life.cluster.members, "insert into t values ('z') returning word")).toBe(
          "z",
        );
        await life.untilWritesGoOn();
        await life.expectNothingLost();
      },
    );

    part(
      "is replaced when a firewall keeps standbys and clients out, so that no commit waits",
      async (life) => {
        const primary = await life.primary();
        const rule = (verb: string) =>
          Bun.spawnSync([
            ...primary.host.enter,
            "ip",
            "rule",
            verb,
            ...`ipproto tcp sport ${primary.postgresPort} blackhole`.split(" "),
          ]).success;
        // Without a writer no commit can be under way when the port closes.
        await life.ledger.stop();
        expect(rule("add")).toBe(true);
        const successor = await life.successorOf(primary);
        expect(await asClient(life, [successor], "insert into t values ('w') returning word")).toBe("w");
        expect(rule("del")).toBe(true);
        await life.untilWhole();
        await life.expectNothingLost();
      },
    );
  },
  refusal,
);
