/** The major upgrade of docs/guide/upgrades.md: from 15 to 18 under a writer, back, and there again, with an archive, a tablespace and a subscription. */
import { expect } from "bun:test";
import { LOGIN } from "../support/cluster-story.ts";
import { wording } from "../support/wording/wording.ts";
import { expectSound, threeOf, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { suitOlderMinor } from "./runner/minor-versions.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/upgrades.md");
const IN_LEDGER = { database: LOGIN.database };
const IN_ORDERS = { database: "orders" };
const MAJOR = "SELECT current_setting('server_version_num')::int / 10000";
const GIVING_UP = { fill: { "--to 18": "--to 18 --give-up-replication" } };

/** A clone has other ones. */
async function tableInodes(story: ManualHosts) {
  const file = await story.sql(story.host("m1"), "SELECT pg_relation_filepath('kept')", LOGIN.database);
  return Promise.all(
    story.hosts.map((host) => host.succeed("stat", "-c", "%i", `${story.dataDirectory}/${file}`)),
  );
}

async function untilArchivedIn(story: ManualHosts, directory: string): Promise<void> {
  const primary = await story.primary();
  const file = await story.sql(primary, "SELECT pg_walfile_name(pg_logical_emit_message(true, 'a', 'b'))");
  await story.sql(primary, "SELECT pg_switch_wal()");
  await story.until(
    `${file} is in ${directory}`,
    async () => (await primary.run("test", "-f", `${directory}/${file}`)).exitCode === 0,
  );
  expect(await story.sql(primary, "SELECT failed_count FROM pg_stat_archiver")).toBe("0");
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  let token = "";

  part("a cluster runs on 15", async (story) => {
    const { m1 } = threeOf(story);
    token = await story.startCluster({ keys: '[postgres]\nbackup-dir = "/backup/base"' });
    for (const host of story.hosts)
      await host.succeed(
        "install",
        "-d",
        "-o",
        "postgres",
        "/srv/space",
        "/srv/late",
        "/backup/wal",
        "/backup/base",
      );
    await succeed(
      m1,
      `guacamole config set work_mem=64MB wal_level=logical &&
      guacamole backup set --archive-dir /backup/wal --restart &&
      guacamole switchover m1 &&
      guacamole database set orders &&
      guacamole slot add barman &&
      guacamole backup create`,
    );
    await story.startLedger();
    await story.sql(m1, "CREATE TABLESPACE space LOCATION '/srv/space'");
    const table = "CREATE TABLE kept TABLESPACE space AS SELECT generate_series(1, 1000) AS id";
    await story.sql(m1, table, LOGIN.database);
    await story.sql(m1, "CREATE TABLE kept (id int)", "orders");
    await suitOlderMinor(story, [LOGIN.database, "orders"]);
  });

  part("the checks want the programs, and change nothing", async (story) => {
    const { m1 } = threeOf(story);
    const { reign } = await story.now();
    expect(await page.run("dry-run", m1, { exitCode: 5 })).toContain(
      wording("postgresql-is-not-installed", "18"),
    );
    for (const host of story.hosts) await host.installPostgres(18);
    expect(await page.run("dry-run", m1)).toContain(wording("passed-checks"));
    // Its WAL would lead a standby's copy into that standby's own tablespace.
    await story.sql(m1, "CREATE TABLESPACE late LOCATION '/srv/late'");
    await untilEachSays(story, "SELECT count(*) FROM pg_tablespace WHERE spcname = 'late'", "1");
    expect(await page.run("rehearse", m1, { exitCode: 5 })).toContain(wording("run-checkpoint-on-primary"));
    await story.sql(m1, "CHECKPOINT");
    expect(await page.run("rehearse", m1)).toContain(wording("expect-writes-to-pause"));
    expect((await story.now()).reign?.epoch).toBe(reign?.epoch);
    await untilEachSays(story, MAJOR, "15");
  });

  part("a rollback loses only what came after the upgrade, and archives in the old place", async (story) => {
    const { m1 } = threeOf(story);
    await story.ledger.stop();
    await page.run("upgrade", m1);
    expect(await story.sql(m1, MAJOR)).toBe("18");
    await story.sql(m1, "INSERT INTO kept VALUES (1001)", LOGIN.database);
    expect(await page.run("rollback", m1)).toContain(
      wording("guacamole-postgres-rollback-would-lose", wording("every-commit-since")),
    );
    await untilAllStream(story);
    await untilEachSays(story, MAJOR, "15");
    await untilEachSays(story, "SELECT sum(id) FROM kept", "500500", IN_LEDGER);
    await story.expectNothingLost();
    await untilArchivedIn(story, "/backup/wal");
    if ((await story.primary()) !== m1) await succeed(m1, "guacamole switchover m1");
    await untilAllStream(story);
    const used = { exitCode: 5, fill: { "--to 18": "--to 18 --archive-dir /backup/wal/major-18" } };
    expect(await page.run("dry-run", m1, used)).toContain(wording("new-archive-has-already-name"));
  });

  part("a subscription has to be given up, and all else stays without a clone", async (story) => {
    const { m1, m2 } = threeOf(story);
    await story.sql(m1, "DROP TABLE ledger", LOGIN.database);
    await story.startWritingToHosts();
    await succeed(
      m1,
      `guacamole publication set ledger kept --table kept --yes &&
      guacamole subscription set orders kept --from ledger --publication kept`,
    );
    await untilEachSays(story, "SELECT count(*) FROM kept", "1000", IN_ORDERS);
    await story.sql(m2, "ALTER SYSTEM SET cursor_tuple_fraction = 0.5");
    await suitOlderMinor(story, [LOGIN.database, "orders"]);
    // PostgreSQL 15 loses the publisher's slot, so the terminal asks.
    const answers = { [wording("is-that-meant-y-n")]: "y" };
    expect(await page.run("upgrade", m1, { exitCode: 5, answers })).toContain("--give-up-replication");

    const [inodes, ca] = [await tableInodes(story), await m1.succeed("guacamole", "certificates", "ca")];
    await page.run("upgrade", m1, { ...GIVING_UP, answers });
    expect(await page.run("afterwards", m1)).toContain(wording("backup-commands-other-major"));
    expect(await expectSound(story)).toBe(m1);
    await untilEachSays(story, `${MAJOR}, current_setting('work_mem')`, "18|64MB");
    await untilEachSays(story, "SELECT sum(id) FROM kept", "500500", IN_LEDGER);
    expect(await tableInodes(story)).toEqual(inodes);
    expect(await m1.succeed("guacamole", "certificates", "ca")).toBe(ca);
    expect(await m1.succeed("guacamole", "token", "list")).toContain(token.split("_")[1] ?? token);
    expect(await story.sql(m2, "SHOW cursor_tuple_fraction")).toBe("0.5");
    expect(
      await story.sql(m1, "SELECT count(*) FROM pg_stats WHERE tablename = 'kept'", LOGIN.database),
    ).toBe("1");
    const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'";
    await untilEachSays(story, slots, "1", { hosts: [m1] });
  });

  part("WAL goes to the new archive, there is a backup, and the old data is gone", async (story) => {
    await untilArchivedIn(story, "/backup/wal/major-18.2");
    await story.until("a backup of the new major is listed", async () =>
      /\bfull {2}/.test(await story.host("m1").succeed("guacamole", "backup", "list")),
    );
    expect(await succeed(story.host("m1"), "cat /backup/base/*/PG_VERSION")).toEndWith("18\n");
    const look = `ls -d ${story.dataDirectory}.{aside,upgrade*} /srv/space/PG_15_* 2>/dev/null`;
    for (const host of story.hosts)
      await story.until(
        `nothing is left on ${host.name}`,
        async () => (await host.run("bash", "-c", look)).stdout === "",
      );
  });

  part("the subscription is paused, and works again after a new copy", async (story) => {
    const { m1 } = threeOf(story);
    await story.until("status names it", async () =>
      /paused.*kept|kept.*paused/.test((await m1.run("guacamole", "status")).stdout),
    );
    await succeed(m1, "guacamole subscription drop orders kept");
    await story.sql(m1, "TRUNCATE kept", "orders");
    await succeed(m1, "guacamole subscription set orders kept --from ledger --publication kept");
    await story.sql(m1, "INSERT INTO kept VALUES (1001)", LOGIN.database);
    await untilEachSays(story, "SELECT count(*) FROM kept", "1001", IN_ORDERS);
  });
});
