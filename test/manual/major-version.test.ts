/** "PostgreSQL major version" of docs/upgrades-and-maintenance.md: from 15 to 18, with an archive, a tablespace, slots, a subscription and `async` durability. */
import { expect } from "bun:test";
import { LOGIN } from "../support/cluster-story.ts";
import { TAKE_IT_OVER } from "./runner/former-servers.ts";
import { expectSound, runsPostgres, threeOf, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page("docs/upgrades-and-maintenance.md");
const AS_OWNER = { user: "postgres" };
const IN_LEDGER = { database: LOGIN.database };

/** Steps 2 to 4. */
async function stopEverything(story: ManualHosts): Promise<void> {
  await page.run("save", story.host("m1"));
  for (const host of story.hosts) await page.inline("systemctl stop guacamole", host);
  await page.run("stop", story.hosts);
  for (const host of story.hosts) {
    await story.until(
      `nothing of guacamole runs on ${host.name}`,
      async () => (await host.run("pgrep", "--exact", "guacamole")).exitCode === 1,
    );
    expect(await runsPostgres(host)).toBe(false);
  }
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  let upgraded = "";

  part("a cluster runs on 15, and 18 is installed", async (story) => {
    const { m1 } = threeOf(story);
    await story.startCluster({ keys: '[postgres]\nbackup-dir = "/backup/base"', form: ["--require-tls"] });
    for (const host of story.hosts) {
      await host.succeed("install", "-d", "-o", "postgres", "/srv/space", "/backup/wal", "/backup/base");
      await host.installPostgres(18);
    }
    await succeed(
      m1,
      `guacamole config set work_mem=64MB wal_level=logical max_connections=200 archive_mode=on restore_command='cp /backup/wal/%f %p' \\
        archive_command='test ! -f /backup/wal/%f && cp %p /backup/wal/%f' --restart &&
      guacamole switchover m1 &&
      guacamole role set app --login && echo kept-by-postgres | guacamole role password app &&
      guacamole database set orders --owner app &&
      guacamole slot add barman &&
      guacamole member set m3 --failover no &&
      guacamole topology set --durability async --yes`,
    );
    await story.startLedger();
    await story.sql(m1, "CREATE TABLESPACE space LOCATION '/srv/space'");
    const table = "CREATE TABLE kept TABLESPACE space AS SELECT generate_series(1, 1000) AS id";
    await story.sql(m1, table, LOGIN.database);
    await story.sql(m1, "CREATE TABLE kept (id int)", "orders");
    await succeed(
      m1,
      `guacamole publication set ledger kept --table kept &&
      guacamole subscription set orders kept --from ledger --publication kept`,
    );
    await untilEachSays(story, "SELECT count(*) FROM kept", "1000", { database: "orders" });
  });

  part("the cluster goes on as before when pg_upgrade has failed", async (story) => {
    const { m1 } = threeOf(story);
    await stopEverything(story);
    await page.run("pg-upgrade", m1, { ...AS_OWNER, fill: { "-o '-c wal_level=logical'": "" }, exitCode: 1 });
    await succeed(
      m1,
      "grep -r 'exists, but wal_level < logical' /var/lib/postgresql/18/orders/pg_upgrade_output.d",
    );
    await succeed(m1, "rm -r /var/lib/postgresql/18/orders");
    for (const host of story.hosts) await page.inline("systemctl start guacamole", host);
    await story.untilWhole();
    await page.inline("guacamole apply -f orders.yaml", m1);
    const primary = await expectSound(story);
    await untilEachSays(story, "SHOW synchronous_standby_names", "", { hosts: [primary] });
    if (primary !== m1) await succeed(m1, "guacamole switchover m1");
  });

  part("pg_upgrade upgrades the primary's data", async (story) => {
    const { m1 } = threeOf(story);
    await story.ledger.stop();
    // Step 1 wants the newest 18, and conda-forge's may be older than Debian's 15: 18.6 fails on an option that 15.20 gives each column.
    const options = "UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text LIKE '%pg_attver%'";
    for (const database of [LOGIN.database, "orders"])
      await story.sql(m1, `${options} AND attrelid >= 16384`, database);
    await stopEverything(story);
    await succeed(
      m1,
      "install -d -o postgres /backup/wal-18 && sed -i s,/backup/wal,/backup/wal-18,g orders.yaml",
    );
    upgraded = await page.run("pg-upgrade", m1, AS_OWNER);
    expect(upgraded).toEndWith("server started\n");
  });

  part("a new cluster takes it over, with all rows, settings and declarations", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await m1.succeed("install", "-d", "-o", "postgres", "/backup/base-18");
    for (const host of story.hosts) addKeys(host, '[postgres]\nbackup-dir = "/backup/base-18"');
    await page.run("begin-anew", story.hosts);
    await page.run("take-over", m1, { only: "form" });
    for (const host of [m2, m3]) {
      const said = await page.run("take-over", m1, { only: "member add" });
      await succeed(host, /GUACAMOLE_JOIN_TOKEN=.*/.exec(said)?.[0] ?? "false");
    }
    await page.run("take-over", m1, { only: "adopt", ...TAKE_IT_OVER });
    await succeed(m1, "guacamole member set m3 --failover no");
    await page.run("apply", m1);

    const primary = await untilAllStream(story);
    expect(primary).not.toBe(m3);
    const settings = ["server_version_num", "work_mem", "max_connections", "archive_mode"];
    const shown = settings.map((name) => `left(current_setting('${name}'), 4)`).join();
    await untilEachSays(story, `SELECT ${shown}`, "1800|64MB|200|on");
    await untilEachSays(story, "SELECT sum(id) FROM kept", "500500", IN_LEDGER);
    await story.expectNothingLost();
    expect(await story.sql(primary, "SHOW synchronous_standby_names")).toBe("");
    const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'";
    await untilEachSays(story, slots, "1", { hosts: [primary] });
  });

  part("the application logs in with its password, and only with TLS", async (story) => {
    const primary = await untilAllStream(story);
    const commands = upgraded.match(/\S+\/vacuumdb .*/g) ?? [];
    expect(commands.length).toBeGreaterThan(0);
    // conda-forge's programs look for the socket in /tmp.
    const how = { ...AS_OWNER, environment: { PGHOST: "/run/postgresql" } };
    for (const command of commands) await succeed(primary, command, how);
    const analyzed = "SELECT count(*) FROM pg_stats WHERE tablename = 'kept'";
    expect(await story.sql(primary, analyzed, LOGIN.database)).toBe("1");

    const logIn = (mode: string) => {
      const place = `host=${primary.address} dbname=orders user=app password=kept-by-postgres sslmode=${mode}`;
      return story.host("m3").run("psql", place, "-Xc", "CREATE TABLE new ()");
    };
    expect((await logIn("disable")).stderr).toContain("no encryption");
    expect(await logIn("require")).toMatchObject({ exitCode: 0 });
  });

  part("the subscription is named, and works again after a new copy", async (story) => {
    const primary = await untilAllStream(story);
    await story.until("status names it", async () =>
      /subscription kept.*For a new copy/s.test((await primary.run("guacamole", "status")).stdout),
    );
    await succeed(primary, "guacamole subscription drop orders kept");
    await story.sql(primary, "TRUNCATE kept", "orders");
    await succeed(primary, "guacamole subscription set orders kept --from ledger --publication kept");
    await story.sql(primary, "INSERT INTO kept VALUES (1001)", LOGIN.database);
    await untilEachSays(story, "SELECT count(*) FROM kept", "1001", { database: "orders" });
  });

  part("WAL and a backup go to the new directories", async (story) => {
    const primary = await untilAllStream(story);
    await succeed(primary, "guacamole backup create");
    const file = await story.sql(primary, "SELECT pg_walfile_name(pg_logical_emit_message(true, 'a', 'b'))");
    await story.sql(primary, "SELECT pg_switch_wal()");
    await story.until(
      `${file} is archived`,
      async () => (await primary.run("test", "-f", `/backup/wal-18/${file}`)).exitCode === 0,
    );
    expect(await story.sql(primary, "SELECT failed_count FROM pg_stat_archiver")).toBe("0");
    await primary.succeed("sh", "-c", "/usr/lib/postgresql/18/bin/pg_controldata /backup/base-18/*/");
  });
});
