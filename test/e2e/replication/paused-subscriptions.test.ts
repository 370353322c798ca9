/** A restored subscriber lacks what its publisher sent since the restored moment: it waits until an operator decides. */
import { expect } from "bun:test";
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LoneServer } from "../../support/replication/logical-consumers.ts";
import { wording } from "../../support/wording/wording.ts";

const { uid, gid } = postgresUser();
/** Each has a table and a publication of its name. `late` is declared after the restored moment. */
const NAMES = ["by_sql", "copied", "late", "resumed"];
let publisher: LoneServer;

const placeOf = ({ cluster }: ClusterLife, name: "backups" | "archive") => join(cluster.root, name);
const backupOf = (life: ClusterLife) => {
  const place = placeOf(life, "backups");
  return join(place, readdirSync(place).find((name) => !name.endsWith(".json")) ?? "");
};
const inReports = async (life: ClusterLife, text: string) => life.sql(await life.primary(), text, "reports");
const rowsOf = (life: ClusterLife, table: string) =>
  inReports(life, `SELECT string_agg(id::text, ',' ORDER BY id) FROM ${table}`);
const enabledOf = (life: ClusterLife) =>
  inReports(
    life,
    "SELECT string_agg(subname || ' ' || subenabled, ', ' ORDER BY subname) FROM pg_subscription",
  );
const slots = () =>
  publisher.sql("SELECT slot_name, active, confirmed_flush_lsn FROM pg_replication_slots ORDER BY slot_name");

function publish(id: number): void {
  expect(publisher.sql(NAMES.map((name) => `INSERT INTO ${name} VALUES (${id})`).join(";"))).toBe("");
}

function untilRows(life: ClusterLife, table: string, rows: string): Promise<void> {
  return life.until(`${table} has ${rows}`, async () => (await rowsOf(life, table)) === rows);
}

function subscribe(life: ClusterLife, name: string): Promise<string> {
  const from = ["--from", `127.0.0.1:${publisher.port}/postgres`, "--user", "postgres", "--tls", "disable"];
  return life.command("subscription", "set", "reports", name, ...from, "--publication", name);
}

/** Until the primary has compared the declaration with its catalogs, and has nothing left to do. */
async function expectPaused(life: ClusterLife): Promise<void> {
  await life.seen("status names all of them", ({ warnings }) => {
    const told = warnings.filter(({ code }) => code === "subscriptions-paused").map(({ text }) => text);
    return NAMES.every((name) => told.join().includes(wording("describe-paused-in", name, "reports")));
  });
  await life.until("the primary has looked at the declaration", async () =>
    (await life.command("subscription", "list")).includes(wording("restored-data-does")),
  );
  expect(await enabledOf(life)).toBe("by_sql false, copied false, resumed false");
}

async function untilAsked(life: ClusterLife, { name }: LocalMember): Promise<void> {
  await life.seen(`somebody is asked about ${name}`, ({ warnings }) =>
    warnings.some(({ hint }) => hint.includes(`restore adopt ${name}`)),
  );
}

describeLife(
  "subscriptions of a restored cluster",
  () => {
    const cluster = makeCluster(3);
    for (const name of ["backups", "archive"]) {
      mkdirSync(join(cluster.root, name), { mode: 0o700 });
      chownSync(join(cluster.root, name), uid, gid);
    }
    const key = `backup-dir = "${join(cluster.root, "backups")}"\n`;
    for (const { configPath } of cluster.members)
      writeFileSync(
        configPath,
        readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`),
      );
    return cluster;
  },
  (part) => {
    let slotsBefore = "";

    part("receive changes before and after a backup", async (life) => {
      await life.bringUp();
      const archive = placeOf(life, "archive");
      const commands = [
        `archive_command=test ! -f ${archive}/%f && cp %p ${archive}/%f`,
        `restore_command=cp ${archive}/%f %p`,
      ];
      await life.command("config", "set", "archive_mode=on", ...commands, "--restart");
      await life.untilWhole();
      await life.command("database", "set", "reports");
      publisher = new LoneServer(life.binDirectory, join(life.cluster.root, "publisher"));
      for (const name of NAMES) {
        const table = `CREATE TABLE ${name} (id int PRIMARY KEY)`;
        expect(publisher.sql(`${table}; CREATE PUBLICATION ${name} FOR TABLE ${name}`)).toBe("");
        expect(await inReports(life, table)).toBe("");
      }
      publish(1);
      const source = `host=127.0.0.1 port=${publisher.port} user=postgres dbname=postgres`;
      await inReports(life, `CREATE SUBSCRIPTION by_sql CONNECTION '${source}' PUBLICATION by_sql`);
      for (const name of ["copied", "resumed"]) await subscribe(life, name);
      for (const name of ["by_sql", "copied", "resumed"]) await untilRows(life, name, "1");
      await life.command("backup", "create");
      await inReports(life, "SELECT pg_create_restore_point('before')");
      publish(2);
      await subscribe(life, "late");
      for (const name of ["by_sql", "copied", "resumed"]) await untilRows(life, name, "1,2");
      const last = await inReports(life, "SELECT pg_walfile_name(pg_switch_wal() - 1)");
      await life.until(`${last} is archived`, async () => existsSync(join(archive, last)));
    });

    part("never reach their publisher after the restore", async (life) => {
      const starts = () => publisher.log.split("starting logical decoding").length;
      const startsBefore = starts();
      await life.command("restore", "begin", "--to-name", "before", "--from", backupOf(life), "--yes");
      await life.untilWhole();
      await life.until("the former primary is gone", async () => !slots().includes("|t|"));
      slotsBefore = slots();
      publish(3);
      await expectPaused(life);
      expect(starts()).toBe(startsBefore);
      const listed = await life.command("subscription", "list");
      expect(listed).toContain("guacamole subscription resume reports resumed");
      expect(listed).toContain('ALTER SUBSCRIPTION "by_sql" ENABLE');
    });

    part("stay paused through a failover, and a change of their declaration", async (life) => {
      const former = await life.primary();
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      await life.cluster.start(former);
      await life.untilWhole();
      await subscribe(life, "resumed");
      await expectPaused(life);
      expect(slots()).toBe(slotsBefore);
      expect(await rowsOf(life, "resumed")).toBe("1");
    });

    part("go on with a gap, or with a new copy, when an operator says so", async (life) => {
      expect(publisher.sql("SELECT pg_drop_replication_slot('late')")).toBe("");
      await life.command("subscription", "resume", "reports", "late");
      await untilRows(life, "late", "1,2,3");
      await life.command("subscription", "drop", "reports", "late");
      await life.command("subscription", "drop", "reports", "copied");
      await life.until("it is dropped", async () => !(await enabledOf(life)).includes("copied"));
      await inReports(life, "TRUNCATE copied");
      await subscribe(life, "copied");
      await untilRows(life, "copied", "1,2,3");
      await life.command("subscription", "resume", "reports", "resumed");
      await inReports(life, "ALTER SUBSCRIPTION by_sql ENABLE");
      for (const name of ["resumed", "by_sql"]) await untilRows(life, name, "1,3");
      await life.seen("nothing is left to say", ({ warnings }) =>
        warnings.every(({ code }) => code !== "subscriptions-paused"),
      );
    });

    part("are not paused again by the next primary", async (life) => {
      await life.command("switchover", "--yes");
      await life.untilWhole();
      await subscribe(life, "resumed");
      expect(await enabledOf(life)).toBe("by_sql true, copied true, resumed true");
    });

    part("are paused, too, in data that was put back by hand and needs no recovery", async (life) => {
      const member = await life.primary();
      await life.cluster.killEverything(member);
      await life.successorOf(member);
      rmSync(member.dataDirectory, { recursive: true });
      expect(Bun.spawnSync(["cp", "-a", backupOf(life), member.dataDirectory]).success).toBe(true);
      await life.cluster.start(member);
      await untilAsked(life, member);
      await life.command("restore", "adopt", member.name, "--yes");
      await life.seen("status names the one that SQL made", ({ warnings }) =>
        warnings.some(({ text }) => text.includes(wording("describe-paused-in", "by_sql", "reports"))),
      );
      expect(await enabledOf(life)).toBe("by_sql false, copied false, resumed false");
      publisher.stop();
    });
  },
);
