/** "Move in from a managed service" of docs/reference/adoption.md. The service is a plain PostgreSQL whose superuser no other host can use. */
import { expect } from "bun:test";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { NEW_PASSWORD, PASSWORD } from "../runner/example-data.ts";
import { untilAllStream, untilEachSays } from "../runner/looks.ts";
import { describeManual, type ManualHosts } from "../runner/manual-hosts.ts";
import { Page } from "../runner/page.ts";
import { Terminal } from "../runner/terminal.ts";

const page = new Page("docs/reference/adoption.md");
const ETC = "/etc/postgresql/17/main";
const ADMINS_PASSWORD = "of-the-service";
const SCHEMA = `CREATE EXTENSION citext;
  CREATE TABLE sales (id serial PRIMARY KEY, item citext);
  INSERT INTO sales (item) SELECT generate_series(1, 20000);
  GRANT SELECT ON sales TO provider;
  CREATE SCHEMA "Back Office";
  CREATE TABLE "Back Office".visits (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY) PARTITION BY HASH (id);
  CREATE TABLE "Back Office".all_visits PARTITION OF "Back Office".visits FOR VALUES WITH (MODULUS 1, REMAINDER 0);
  INSERT INTO "Back Office".visits SELECT FROM generate_series(1, 70);
  CREATE TABLE remarks AS SELECT 'without a key' AS remark`;
const SELL = "INSERT INTO sales (item) VALUES (random())";
const CONTENTS = `SELECT count(*), md5(string_agg(id || item, ',' ORDER BY id)),
  (SELECT sum(id) FROM "Back Office".visits), (SELECT string_agg(remark, ',') FROM remarks) FROM sales`;

const cloudOf = (story: ManualHosts) => story.host("cloud");
const login = (user: string, password: string, hosts: readonly DebianHost[]) =>
  `host=${hosts.map(({ address }) => address)} dbname=orders user=${user} password=${password} target_session_attrs=read-write`;
const asApp = (hosts: readonly DebianHost[]) => login("app", PASSWORD, hosts);
const asAdmin = (story: ManualHosts) => login("admin", ADMINS_PASSWORD, [cloudOf(story)]);
const psql = (story: ManualHosts, connection: string, text: string) =>
  cloudOf(story).succeed("psql", connection, "-XAtqc", text);
const nameSource = (host: DebianHost) =>
  page.run("managed-source", host, { answers: { "Password of admin:": ADMINS_PASSWORD } });

/** What the provider does, with its superuser, and then what its customer does. */
async function provide(story: ManualHosts): Promise<void> {
  const cloud = cloudOf(story);
  const ca = new CompanyCa(join(story.directory, "ca"));
  const { certificateFile, keyFile } = ca.issue("cloud", { names: "DNS:cloud.example" });
  await cloud.succeed("pg_createcluster", "17", "main");
  cloud.write(`${ETC}/server.crt`, readFileSync(certificateFile, "utf8"));
  cloud.write(`${ETC}/server.key`, readFileSync(keyFile, "utf8"), 0o600);
  await cloud.succeed("chown", "postgres", `${ETC}/server.key`);
  const settings = ["listen_addresses = '*'", "wal_level = logical", "ssl = on"];
  const files = [`ssl_cert_file = '${ETC}/server.crt'`, `ssl_key_file = '${ETC}/server.key'`];
  cloud.write(`${ETC}/conf.d/own.conf`, [...settings, ...files, ""].join("\n"));
  cloud.write(
    `${ETC}/pg_hba.conf`,
    "local all postgres peer\nhostssl all admin,app 10.0.0.0/8 scram-sha-256\n",
  );
  await cloud.succeed("pg_ctlcluster", "17", "main", "start");
  const admin = `CREATE ROLE admin LOGIN CREATEROLE CREATEDB REPLICATION PASSWORD '${ADMINS_PASSWORD}'`;
  await story.sql(cloud, `${admin}; CREATE ROLE provider`);
  for (const host of story.hosts) {
    host.write("/etc/guacamole/cloud-ca.crt", readFileSync(ca.rootFile, "utf8"));
    appendFileSync(join(host.root, "etc/hosts"), `${cloud.address} cloud.example\n`);
  }

  const first = `${asAdmin(story)} dbname=postgres`;
  await psql(story, first, `CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'; GRANT app TO admin`);
  await psql(story, first, "CREATE DATABASE orders OWNER app");
  await psql(story, asApp([cloud]), SCHEMA);
}

describeManual(import.meta.path, { debian: 13 }, (part) => {
  let application: Terminal;

  part("the service refuses what needs a superuser", async (story) => {
    await Promise.all([story.addHost("cloud"), story.startCluster()]);
    await provide(story);
    for (const text of ["CREATE PUBLICATION move FOR ALL TABLES", "SELECT FROM pg_authid"])
      await expect(psql(story, asAdmin(story), text)).rejects.toThrow(/must be superuser|permission denied/);
    const cloud = cloudOf(story);
    application = new Terminal(cloud, `printf '${SELL} \\\\watch 0.05\\n' | psql -X '${asApp([cloud])}'`);
  });

  part("the schema is copied whole or not at all, and tables without a key are named", async (story) => {
    const m1 = story.host("m1");
    await nameSource(m1);
    await page.run("managed-schema", m1, { only: "guacamole", answers: NEW_PASSWORD });
    const refused = await page.run("managed-schema", m1, { only: "pg_dump", exitCode: 3 });
    expect(refused).toContain('role "provider" does not exist');
    expect(await story.sql(m1, "SELECT to_regclass('sales')", "orders")).toBe("");
    await m1.succeed("guacamole", "role", "set", "provider");
    await page.run("managed-schema", m1, { only: "pg_dump" });

    expect(await page.run("managed-keys", m1)).toMatch(/^ remarks\n\(1 row\)/m);
    for (const hosts of [[cloudOf(story)], story.hosts])
      await psql(story, asApp(hosts), `ALTER TABLE remarks ${page.code("REPLICA IDENTITY FULL")}`);
  });

  part(
    "the rows follow while the application writes, also after a failover of the new cluster",
    async (story) => {
      const m1 = story.host("m1");
      await page.run("managed-subscribe", m1);
      await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
      await m1.cutPower();
      await untilAllStream(story, story.hosts.slice(1));
      await m1.boot();
      await psql(story, asApp([cloudOf(story)]), "UPDATE remarks SET remark = 'changed'");
      await untilEachSays(story, "SELECT remark FROM remarks", "changed", { database: "orders" });
    },
  );

  part("the cut-over ends a forgotten client, and leaves every row and the next numbers", async (story) => {
    const [cloud, primary] = [cloudOf(story), await untilAllStream(story)];
    await nameSource(primary);
    await psql(story, asApp([cloud]), "INSERT INTO sales (item) SELECT generate_series(1, 50000)");
    await page.run("managed-cut-over", primary);
    await page.run("managed-finish", primary);
    expect((await application.ended).output).toMatch(/INSERT 0 1.*terminating connection/s);
    await expect(psql(story, asApp([cloud]), SELL)).rejects.toThrow("not permitted to log in");

    await untilEachSays(story, CONTENTS, await story.sql(cloud, CONTENTS, "orders"), { database: "orders" });
    for (const table of ["sales", '"Back Office".visits']) {
      const next = await psql(story, asApp(story.hosts), `INSERT INTO ${table} DEFAULT VALUES RETURNING id`);
      const last = await story.sql(cloud, `SELECT max(id) FROM ${table}`, "orders");
      expect(Number(next)).toBeGreaterThan(Number(last));
    }
    await untilEachSays(story, "SELECT count(*) FROM pg_replication_slots", "0", { hosts: [cloud] });
    await story.untilNoWarning(/subscription|publisher/);
  });

  part("one statement opens the old server again", async (story) => {
    await psql(story, asAdmin(story), page.code("ALTER ROLE app LOGIN"));
    expect(await psql(story, asApp([cloudOf(story)]), SELL)).toBe("");
  });
});
