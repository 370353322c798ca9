/** Data that was taken over takes no writes when it is started as before, and everything else can still be done with it. */
import { expect } from "bun:test";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  asPostgres,
  formerLogOf,
  formerStartOf,
  planOf,
  socketOptionsOf,
  startFormerPrimary,
  startFormerServer,
  tryAsPostgres,
} from "../../support/adopt/former-server.ts";
import { PGBACKREST, pgbackrest } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { stopMember } from "../../support/releases/upgrade-steps.ts";
import { wording } from "../../support/wording/wording.ts";

/** Its host dies while it is the primary, and only its former service comes back. */
async function expectNoSecondPrimary(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.cluster.killEverything(member);
  await life.successorOf(member);
  expect(existsSync(join(member.dataDirectory, "standby.signal"))).toBe(false);
  rmSync(formerLogOf(member), { force: true });
  // As Patroni has it on its command line.
  const addresses = `--listen_addresses=127.0.0.1 --port=${member.postgresPort}`;
  for (const options of [[], ["-o", addresses]])
    expect(tryAsPostgres(life, member, "pg_ctl", ...options, ...formerStartOf(member)).exitCode).toBe(1);
  expect(readFileSync(formerLogOf(member), "utf8")).toContain(wording("only-guacamole-starts-this-server"));

  asPostgres(
    life,
    member,
    "pg_ctl",
    "-o",
    `${addresses} -k ${member.socketDirectory}`,
    ...formerStartOf(member),
  );
  const write = ["-c", "SET synchronous_commit = off", "-c", "INSERT INTO kept VALUES (0)"];
  const refused = tryAsPostgres(
    life,
    member,
    "psql",
    "-h",
    "127.0.0.1",
    "-p",
    `${member.postgresPort}`,
    ...write,
  );
  asPostgres(life, member, "pg_ctl", "-D", member.dataDirectory, "stop");
  expect(refused.stderr).toContain("no pg_hba.conf entry");
  await life.cluster.start(member);
  await life.untilWhole();
}

/** On the host of its original, with nothing changed but the port. */
function expectCopyWritable(life: ClusterLife, member: LocalMember, copy: string): void {
  const port = String(nextPort());
  const options = `-p ${port} -k ${member.socketDirectory} -c archive_mode=off`;
  asPostgres(life, member, "pg_ctl", "-D", copy, "-o", options, "-w", "-l", `${copy}.log`, "start");
  try {
    const count = "WITH added AS (INSERT INTO kept VALUES (0)) SELECT count(*) FROM kept";
    expect(asPostgres(life, member, "psql", "-h", "localhost", "-p", port, "-XAtc", count)).toBe("1000");
  } finally {
    asPostgres(life, member, "pg_ctl", "-D", copy, "-m", "immediate", "stop");
  }
}

async function startWithRows(life: ClusterLife): Promise<LocalMember> {
  const m1 = life.cluster.member("m1");
  startFormerPrimary(life, m1);
  await life.sql(m1, "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id");
  return m1;
}

describeLife(
  "data that was taken over, and is backed up by pgBackRest",
  PGBACKREST.makeCluster,
  (part) => {
    part(
      "starts no second primary: not the first primary's, not a standby's, and not a clone",
      async (life) => {
        const m1 = await startWithRows(life);
        const m2 = life.cluster.member("m2");
        asPostgres(
          life,
          m2,
          "pg_basebackup",
          ...socketOptionsOf(m1),
          "-D",
          m2.dataDirectory,
          "-R",
          "-c",
          "fast",
        );
        startFormerServer(life, m2);
        await life.form("orders");
        expect((await planOf(life, m1)).obstacles).toEqual([]);
        expect(await life.ask(m1, "adopt", "m1", "--durability", "quorum", "--yes")).toMatchObject({
          exitCode: 0,
        });
        await life.untilWhole();
        await life.startWriting();
        // m1 comes again at the end, after a rewind.
        for (const member of [...life.cluster.members, m1]) {
          if ((await life.primary()) !== member) await life.command("switchover", "--to", member.name);
          await life.untilWhole();
          await expectNoSecondPrimary(life, member);
        }
        await life.expectNothingLost();
      },
    );

    part("has no error in its configuration for it", async (life) => {
      for (const member of life.cluster.members) {
        expect(await life.sql(member, "SELECT count(*) FROM pg_file_settings WHERE error IS NOT NULL")).toBe(
          "0",
        );
        expect(await life.sql(member, "SELECT count(*) FROM pg_settings WHERE pending_restart")).toBe("0");
      }
    });

    part("gives backups that start by hand, with both tools", async (life) => {
      await PGBACKREST.setUp(life);
      await PGBACKREST.backUp(life);
      const primary = await life.primary();
      const plain = join(dirname(primary.dataDirectory), "plain");
      asPostgres(life, primary, "pg_basebackup", ...socketOptionsOf(primary), "-D", plain, "-c", "fast");
      expectCopyWritable(life, primary, plain);
      const restored = join(dirname(primary.dataDirectory), "restored");
      const target = ["--type=immediate", "--target-action=promote", "--recovery-option=hot_standby=off"];
      pgbackrest(life, { ...primary, dataDirectory: restored }, ...target, "restore");
      const port = String(nextPort());
      asPostgres(
        life,
        primary,
        "pg_ctl",
        "-D",
        restored,
        "-o",
        `-p ${port} -k ${primary.socketDirectory} -c archive_mode=off`,
        "-l",
        `${restored}.log`,
        "start",
      );
      await life.until("the copy is recovered", async () => !existsSync(join(restored, "recovery.signal")));
      asPostgres(life, primary, "pg_ctl", "-D", restored, "stop");
      expectCopyWritable(life, primary, restored);
    });

    part("is restored by guacamole, and has the guard then, too", async (life) => {
      await life.command("restore", "begin", "--latest", "--yes");
      await life.untilWhole();
      await expectNoSecondPrimary(life, await life.primary());
    });

    part("goes through pg_upgrade", async (life) => {
      const primary = await life.primary();
      await life.ledger.stop();
      for (const member of life.cluster.members) await stopMember(member);
      asPostgres(life, primary, "pg_ctl", "-D", primary.dataDirectory, "stop");
      const upgraded = join(dirname(primary.dataDirectory), "upgraded");
      asPostgres(life, primary, "initdb", "-D", upgraded, "-U", "postgres", "--no-sync");
      const programs = ["-b", life.binDirectory, "-B", life.binDirectory];
      asPostgres(
        life,
        primary,
        "pg_upgrade",
        ...programs,
        "-d",
        primary.dataDirectory,
        "-D",
        upgraded,
        "--no-sync",
      );
      expectCopyWritable(life, primary, upgraded);
    });
  },
  PGBACKREST.refusal,
);
