/** "Manual upgrade with pg_upgrade" of docs/reference/major-upgrade.md: from 15 to 18 without the command, with `async` durability. */
import { expect } from "bun:test";
import { TAKE_IT_OVER } from "./runner/former-servers.ts";
import { runsPostgres, threeOf, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page("docs/reference/major-upgrade.md");
const AS_OWNER = { user: "postgres" };

describeManual(import.meta.path, {}, (part) => {
  part("a cluster runs on 15, and 18 is installed", async (story) => {
    const { m1 } = threeOf(story);
    await story.startCluster();
    for (const host of story.hosts) await host.installPostgres(18);
    await succeed(
      m1,
      "guacamole config set work_mem=64MB && guacamole topology set --durability async --yes",
    );
    await story.sql(m1, "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id");
    // conda-forge's 18 may be older than Debian's 15: 18.6 fails on an option that 15.20 gives each column.
    await story.sql(m1, "UPDATE pg_attribute SET attoptions = NULL WHERE attrelid = 'kept'::regclass");
  });

  part("pg_upgrade upgrades the primary's data", async (story) => {
    const { m1 } = threeOf(story);
    await page.run("save", m1);
    for (const host of story.hosts) await page.inline("systemctl stop guacamole", host);
    for (const host of story.hosts) {
      await succeed(host, `/usr/lib/postgresql/15/bin/pg_ctl stop -D ${story.dataDirectory}`, AS_OWNER);
      await page.inline("systemctl kill guacamole", host);
      await story.until(
        `nothing of guacamole runs on ${host.name}`,
        async () => (await host.run("pgrep", "--exact", "guacamole")).exitCode === 1,
      );
      expect(await runsPostgres(host)).toBe(false);
    }
    expect(await page.run("pg-upgrade", m1, AS_OWNER)).toEndWith("server started\n");
  });

  part("a new cluster takes it over, with its rows and settings", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    for (const host of story.hosts) {
      addKeys(host, '[postgres]\ndata-dir = "/var/lib/postgresql/orders-18"');
      await succeed(host, "mv /var/lib/guacamole /var/lib/guacamole.old && systemctl start guacamole");
    }
    await succeed(m1, "guacamole form --name orders");
    for (const host of [m2, m3]) await story.join(host, m1);
    await succeed(m1, "guacamole adopt m1", TAKE_IT_OVER);
    await page.inline("guacamole apply -f orders.yaml --declare", m1);
    const primary = await untilAllStream(story);
    const shown =
      "SELECT current_setting('server_version_num')::int / 10000, current_setting('work_mem'), sum(id) FROM kept";
    await untilEachSays(story, shown, "18|64MB|500500");
    await untilEachSays(story, "SHOW synchronous_standby_names", "", { hosts: [primary] });
  });
});
