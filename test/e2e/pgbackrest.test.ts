/** pgBackRest archives WAL, makes the backup and brings it back; docs/backup-and-restore.md has these commands. */
import { expect } from "bun:test";
import { chownSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { postgresMajors } from "../support/postgres-majors.ts";
import { bareEnvironment } from "../support/tested-binary.ts";

const PROGRAM = Bun.which("pgbackrest");
/** Debian's pgBackRest knows Debian's PostgreSQL, and not each later major. */
const installation = postgresMajors().find(({ binDirectory }) =>
  binDirectory.startsWith("/usr/lib/postgresql/"),
);

describeLife(
  "pgBackRest",
  () => makeCluster(3, installation),
  (part) => {
    part("archives WAL, also after a failover, and makes a backup", async (life) => {
      await life.bringUp();
      await life.startWriting();
      configure(life);
      const primary = await life.primary();
      pgbackrest(life, primary, "stanza-create");
      // Each host has its own configuration file, which names the member's data directory. Here they share one.
      const own = `${commandOf(life)} --pg1-path="$(pwd | sed 's/.restored$//')"`;
      const parameters = [
        "archive_mode=on",
        `archive_command=${own} archive-push %p`,
        `restore_command=${own} archive-get %f "%p"`,
      ];
      expect(await life.ask(primary, "config", "set", ...parameters, "--restart")).toMatchObject({
        exitCode: 0,
      });
      await life.untilWhole();
      const former = await life.primary();
      await life.sql(former, "create table orders as select generate_series(1, 1000) as number");
      pgbackrest(life, former, "backup", "--type=full");
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      await life.cluster.start(former);
      await life.untilWhole();
    });

    part("brings a dropped table back to the whole cluster", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "insert into orders values (1001)");
      const before = await life.sql(primary, "select now() at time zone 'UTC'");
      await life.sql(primary, "select pg_sleep(0.1)");
      await life.sql(primary, "drop table orders");
      await life.sql(primary, "select pg_switch_wal()");
      const bring = `${commandOf(life)} --pg1-path=%p --type=none restore`;
      const restored = await life.ask(primary, "restore", "--to", before, "--command", bring, "--yes");
      expect(restored).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      for (const member of life.cluster.members)
        await life.until(`${member.name} has the table`, async () => {
          return (await life.sql(member, "select count(*) from orders")) === "1001";
        });
      await life.untilWritesGoOn();
    });
  },
  PROGRAM === null || installation === undefined ? "pgbackrest or Debian's PostgreSQL is missing" : null,
);

const commandOf = ({ cluster }: ClusterLife) =>
  `${PROGRAM} --config=${join(cluster.root, "pgbackrest.conf")} --stanza=orders`;

function configure({ cluster }: ClusterLife): void {
  const { uid, gid } = postgresUser();
  const places = ["repo1-path", "log-path", "lock-path", "spool-path"].map((key) => {
    const place = join(cluster.root, `pgbackrest-${key}`);
    mkdirSync(place);
    chownSync(place, uid, gid);
    return `${key}=${place}\n`;
  });
  const lines = ["[global]\n", ...places, "start-fast=y\n", "[orders]\n", "pg1-user=postgres\n"];
  writeFileSync(join(cluster.root, "pgbackrest.conf"), lines.join(""));
}

function pgbackrest(life: ClusterLife, member: LocalMember, ...args: readonly string[]): void {
  const { uid, gid } = postgresUser();
  const server = [
    `--pg1-path=${member.dataDirectory}`,
    `--pg1-socket-path=${member.socketDirectory}`,
    `--pg1-port=${member.postgresPort}`,
  ];
  const command = [...commandOf(life).split(" "), ...server, ...args];
  const run = Bun.spawnSync(command, { uid, gid, cwd: "/", env: bareEnvironment() });
  expect({ args, errors: run.success ? "" : `${run.stdout.toString()}${run.stderr.toString()}` }).toEqual({
    args,
    errors: "",
  });
}
