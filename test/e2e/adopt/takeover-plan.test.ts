/** What clients see of a primary and its standby before and after a takeover: each difference is one that the plan has named. */
import { expect } from "bun:test";
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  configDirectoryOf,
  runAs,
  startOldPrimary,
  startOldStandby,
} from "../../support/adopt/old-servers.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const RULES = `local all postgres trust
local all visitor trust
host replication postgres 127.0.0.1/32 trust
host all observer 127.0.0.1/32 trust
host all barred 127.0.0.1/32 reject
host sales +clerks 127.0.0.1/32 md5
hostnossl sales plain 127.0.0.1/32 scram-sha-256
`;

const LOGINS = ["visitor", "barred", "ann", "old", "plain", "postgres"].flatMap((user) =>
  ["sales", "postgres"].flatMap((database) =>
    ["socket", "tcp"].flatMap((way) =>
      ["right", "wrong"].map((password) => ({ user, database, way, password })),
    ),
  ),
);

/** The plan names these although they may change only later: with a failover, or while a member lags. */
const VARYING_PARAMETERS = ["wal_keep_size", "wal_receiver_timeout", "wal_retrieve_retry_interval"];

/** Over TCP, as a superuser without settings of its own. */
function observe(life: ClusterLife, { postgresPort }: LocalMember, query: string): readonly string[] {
  const place = `host=127.0.0.1 port=${postgresPort} user=observer dbname=sales`;
  return runAs(life, "psql", "-XAtqc", query, place)
    .split("\n")
    .filter((line) => line !== "");
}

function mayLogIn(life: ClusterLife, member: LocalMember, login: (typeof LOGINS)[number]): boolean {
  const host = login.way === "socket" ? member.socketDirectory : "127.0.0.1";
  const place = `host=${host} port=${member.postgresPort} user=${login.user} dbname=${login.database}`;
  try {
    return runAs(life, "psql", "-XAtqwc", "SELECT 1", `${place} password=${login.password}`) === "1";
  } catch (error) {
    if (!/FATAL/.test(String(error))) throw error;
    return false;
  }
}

/** Each entry is `subject|value`, with the subject as the plan has it. */
function seenOn(life: ClusterLife, member: LocalMember): readonly string[] {
  return [
    ...observe(life, member, "SELECT lower(name), setting FROM pg_settings WHERE context <> 'internal'"),
    ...observe(
      life,
      member,
      "SELECT name, current_setting(name, true) FROM unnest('{app.motto,app.typed,app.late}'::text[]) AS name",
    ),
    ...observe(life, member, "SELECT 'slot ' || slot_name, slot_type, plugin FROM pg_replication_slots"),
    ...observe(life, member, "SELECT 'role ' || rolname, rolsuper, rolcanlogin FROM pg_roles"),
    ...observe(
      life,
      member,
      `SELECT CASE WHEN user_name = '{postgres}' AND type = 'local' THEN '${wording("login-of-postgres-on-unix")}'
        WHEN '+guacamole_break_glass' = ANY (user_name) THEN 'rules for break-glass roles'
        ELSE 'rules for ' || who END, type, database, address, netmask, auth_method, options
        FROM pg_hba_file_rules, unnest(user_name) AS who`,
    ),
    ...LOGINS.map((login) => `login ${Object.values(login).join(" ")}|${mayLogIn(life, member, login)}`),
  ];
}

/** The subjects of the entries that only one of the lists has. */
function differences(before: readonly string[], after: readonly string[]): readonly string[] {
  const changed = new Set(before).symmetricDifference(new Set(after));
  return [...new Set([...changed].map((entry) => entry.slice(0, entry.indexOf("|"))))].sort();
}

async function dryRun(life: ClusterLife): Promise<ExistingServerDocument> {
  const shown = await life.ask(
    life.cluster.member("m1"),
    "adopt",
    "m1",
    "--durability",
    "quorum",
    "--dry-run",
    "--output",
    "json",
  );
  expect(shown).toMatchObject({ exitCode: 0 });
  return JSON.parse(shown.stdout) as ExistingServerDocument;
}

describeLife(
  "the plan of a takeover",
  () => makeCluster(3),
  (part) => {
    const before = new Map<string, readonly string[]>();
    let plan: ExistingServerDocument;

    part("finds a setting with which another host would not start", async (life) => {
      const [primary, standby] = [life.cluster.member("m1"), life.cluster.member("m2")];
      const included = join(configDirectoryOf(primary), "conf.d");
      mkdirSync(included, { recursive: true });
      writeFileSync(join(included, "tuning.conf"), "random_page_cost = 1.1\nwal_buffers = -1\n");
      startOldPrimary(life, primary, RULES, {
        settings: [
          "include_dir = 'conf.d'",
          // Patroni's sample configuration has a relative socket directory.
          `unix_socket_directories = '${relative(primary.dataDirectory, primary.socketDirectory)}'`,
          "tcp_keepalives_idle = 60",
          "tcp_user_timeout = 30s",
          "archive_command = 'test -f %p'",
          "shared_preload_libraries = 'pg_stat_statements'",
          "pg_stat_statements.max = 1234",
          "wal_level = logical",
          "max_wal_senders = 5",
          "app.motto = 'it''s ours'",
          "statement_timeout = 1h",
        ],
        options: "-c maintenance_work_mem=77MB -c app.typed=yes -c lock_timeout=7min",
      });
      for (const text of [
        "CREATE DATABASE sales",
        `CREATE ROLE observer SUPERUSER LOGIN; CREATE ROLE clerks; CREATE ROLE visitor LOGIN; CREATE ROLE barred LOGIN;
          CREATE ROLE ann LOGIN PASSWORD 'right' IN ROLE clerks; CREATE ROLE plain LOGIN PASSWORD 'right';
          SET client_min_messages = error; SET password_encryption = md5; CREATE ROLE old LOGIN PASSWORD 'right' IN ROLE clerks;
          ALTER ROLE postgres SET statement_timeout = 0; ALTER DATABASE postgres SET lock_timeout = 0`,
        "ALTER SYSTEM SET work_mem = '7MB'",
        "SELECT FROM pg_reload_conf()",
        "SELECT FROM pg_create_physical_replication_slot('barman', true)",
        "SELECT FROM pg_create_logical_replication_slot('warehouse', 'pgoutput')",
      ])
        expect(await life.sql(primary, text)).toBe("");
      startOldStandby(life, primary, standby, {
        slot: "second",
        settings: [
          "effective_cache_size = 1GB",
          "max_connections = 120",
          "restore_command = 'test -f /nowhere/%f'",
        ],
      });
      await life.form("orders");
      await life.until(
        "the members have said what is there",
        async () => (await dryRun(life)).others.length === 2,
      );

      const logs = join(configDirectoryOf(primary), "logs", "deep");
      runAs(
        life,
        "psql",
        "-XAtq",
        "-h",
        primary.socketDirectory,
        "-p",
        String(primary.postgresPort),
        "-U",
        "postgres",
        "-c",
        `ALTER SYSTEM SET ssl_dh_params_file = '${logs}'`,
        "-c",
        "SELECT pg_reload_conf()",
      );
      await life.until("no host could start with it", async () => {
        const { obstacles } = await dryRun(life);
        return (
          obstacles.filter((text) => text.includes(wording("postgresql-on-would-not-start-with-these")))
            .length === 3
        );
      });
    });

    part(
      "refuses to empty an unlogged table, and to begin with a file that no clone could read",
      async (life) => {
        const primary = life.cluster.member("m1");
        await life.sql(
          primary,
          "CREATE UNLOGGED TABLE carts AS SELECT 1 AS id; CREATE UNLOGGED TABLE idle (id int)",
          "sales",
        );
        for (const [name, kind] of [
          ["model", "IS_TEMPLATE true"],
          ["shut", "ALLOW_CONNECTIONS false"],
        ]) {
          await life.sql(primary, `CREATE DATABASE ${name}`);
          await life.sql(primary, "CREATE UNLOGGED SEQUENCE s; SELECT setval('s', 5000, false)", name);
          await life.sql(primary, `ALTER DATABASE ${name} ${kind}`);
        }
        const closed = join(primary.dataDirectory, "postgresql.conf.bak");
        writeFileSync(closed, "", { mode: 0 });
        const refused = await life.ask(primary, "adopt", "m1", "--durability", "quorum", "--yes");
        expect(refused.exitCode).toBe(3);
        expect(refused.stderr).toContain(
          wording(
            "would-empty-these-unlogged-tables",
            `model.public.s, sales.public.carts, ${wording("those-in-which-takes", "shut")}`,
          ),
        );
        expect(refused.stderr).toContain(wording("on-postgresqls-system-user-cannot", closed));
        const given = await life.ask(
          primary,
          "adopt",
          "m1",
          "--durability",
          "quorum",
          "--dry-run",
          "--empty-unlogged",
        );
        expect(given.stdout).toContain("sales.public.carts, sales.public.idle");
        expect(given.stdout).not.toContain(wording("takeover-would-empty-these-unlogged"));
        rmSync(closed);
        await life.sql(primary, "DROP DATABASE shut");
        await life.sql(primary, "ALTER SEQUENCE s SET LOGGED", "model");
        await life.sql(primary, "ALTER TABLE carts SET LOGGED", "sales");
      },
    );

    part("names values of the files that are not in force, and has no obstacle", async (life) => {
      const primary = life.cluster.member("m1");
      await life.sql(primary, "ALTER SYSTEM RESET ssl_dh_params_file");
      await life.sql(primary, "ALTER SYSTEM SET shared_buffers = '64MB'");
      await life.sql(primary, "SELECT pg_reload_conf()");
      await life.until("nothing is in the way", async () => (await dryRun(life)).obstacles.length === 0);
      appendFileSync(join(configDirectoryOf(primary), "postgresql.conf"), "app.late = 1\ngeqo = off\n");
      for (const name of ["m1", "m2"]) before.set(name, seenOn(life, life.cluster.member(name)));
      plan = await dryRun(life);
      expect(plan.warnings.join("\n")).toContain(
        wording("parameters-not-in-force", "app.late = 1, geqo = off, shared_buffers = 64MB"),
      );
      expect(before.get("m1")).toContain("login old sales tcp right|true");
      expect(before.get("m1")).toContain("login barred sales tcp right|false");
    });

    part("has named every difference, and none that is not there", async (life) => {
      expect(
        await life.ask(life.cluster.member("m1"), "adopt", "m1", "--durability", "quorum", "--yes"),
      ).toMatchObject({
        exitCode: 0,
      });
      await life.untilWhole();
      for (const [name, seen] of before) {
        const planned = plan.changes.filter(({ member }) => member === null || member === name);
        const isNamed = (subject: string) => planned.some((change) => change.subject === subject);
        const after = seenOn(life, life.cluster.member(name));
        const differing = differences(seen, after);
        expect({ name, unnamed: differing.filter((subject) => !isNamed(subject)) }).toEqual({
          name,
          unnamed: [],
        });
        const isParameter = (subject: string) =>
          /^[\w.]+$/.test(subject) && seen.some((each) => each.startsWith(`${subject}|`));
        const unchanged = planned
          // These depend on the role and the durability, and say so.
          .filter(
            (change) =>
              !regex`${wording("slot-of-guacamole-on-standby")}|${wording("on-on-standby")}|${wording("none-with-async")}`.test(
                change.after,
              ),
          )
          .map(({ subject }) => subject)
          .filter((each) => !VARYING_PARAMETERS.includes(each))
          .filter((each) => isParameter(each) && !differing.includes(each));
        expect({ name, unchanged }).toEqual({ name, unchanged: [] });
      }
    });

    part("has put the settings into the spec, where they are in force as configured", async (life) => {
      const { parameters } = (
        Bun.YAML.parse(await life.command("spec", "export")) as { postgres: { parameters: object } }
      ).postgres;
      expect(parameters).toMatchObject({
        cluster: {
          "app.motto": "it's ours",
          "app.typed": "yes",
          archive_command: "test -f %p",
          lock_timeout: "7min",
          max_slot_wal_keep_size: "-1",
          restore_command: "test -f /nowhere/%f",
          shared_buffers: "128MB",
          statement_timeout: "1h",
          tcp_keepalives_idle: "60",
          wal_level: "logical",
          work_mem: "7MB",
        },
        members: { m2: { effective_cache_size: "1GB" } },
      });
      expect(await life.command("config", "diff")).toBe(wording("all-parameters-are-active"));
      const clone = life.cluster.member("m3");
      expect(observe(life, clone, "SHOW tcp_keepalives_idle")).toEqual(["60"]);
      expect(observe(life, clone, "TABLE carts")).toEqual(["1"]);
    });

    part("lets no adopted value go on that is taken out of the spec", async (life) => {
      await life.command("config", "reset", "work_mem");
      for (const member of life.cluster.members)
        await life.until(
          `${member.name} has the default`,
          async () => observe(life, member, "SHOW work_mem")[0] === "4MB",
        );
    });
  },
);
