/** docs/guide/logical-replication.md, on a PostgreSQL whose slots outlast a failover. */
import { expect } from "bun:test";
import { ExampleTable, NEW_PASSWORD, PASSWORD } from "./runner/example-data.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/logical-replication.md", "docs/reference/logical-replication.md");
const salesOf = (story: ManualHosts) => new ExampleTable(story, "sales", "orders");
const reportsOf = (story: ManualHosts) => new ExampleTable(story, "reports", "orders");
const COPIES = "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary";

describeManual(import.meta.path, { major: 18 }, (part) => {
  part("another database gets the rows, and every change", async (story) => {
    await story.startCluster();
    // conda-forge's clients look for the socket in /tmp, those of Debian's packages where it is.
    for (const host of story.hosts) await host.succeed("ln", "-s", "/run/postgresql/.s.PGSQL.5432", "/tmp");
    await salesOf(story).create();
    await salesOf(story).fillTo(100);

    await page.run("wal-level", story.host("m1"));
    await page.run("two-databases", await story.primary());
    await reportsOf(story).untilRows(100);
    await salesOf(story).fillTo(200);
    await reportsOf(story).untilRows(200);
  });

  part("another cluster gets them, and checks the publisher's certificate", async (story) => {
    const other = await story.addHost("other", "10.2.0.1");
    await story.startCluster({ hosts: [other] });
    await reportsOf(story).create(other);

    await page.run("publisher", await story.primary(), { answers: NEW_PASSWORD });
    await page.run("subscriber", other, { answers: { ":": PASSWORD } });
    await reportsOf(story).untilRows(200, [other]);

    other.write(
      "/etc/guacamole/sales-ca.crt",
      await page.inline("guacamole certificates ca", story.host("m1")),
    );
    const fill = { "--publication": "--ca-file /etc/guacamole/sales-ca.crt --publication" };
    await page.run("subscriber", other, { fill, answers: { ":": PASSWORD } });
    expect(await story.sql(other, "SELECT subconninfo FROM pg_subscription")).toContain("verify-full");
    await salesOf(story).fillTo(300);
    await reportsOf(story).untilRows(300, [other]);
  });

  part("both go on after a failover to a member that the list names", async (story) => {
    const m1 = story.host("m1");
    let rows = 300;
    const untilCopied = async (): Promise<void> => {
      await story.untilWhole();
      for (const standby of await story.standbys())
        await story.until(`${standby.name} has both slots`, async () => {
          rows += 1;
          await salesOf(story).fillTo(rows);
          return (await story.sql(standby, COPIES)) === "2";
        });
    };
    await untilCopied();
    let listed = "";
    await story.until("the list knows it", async () => {
      listed = await page.inline("guacamole slot list", m1);
      return listed.match(/yes +m\d, m\d/g)?.length === 2;
    });
    page.compare("consumers", listed, [/m\d/]);

    const former = await story.primary();
    await former.cutPower();
    await story.seen("another member is primary", ({ reign, isWritable }) => {
      return isWritable && reign?.primary !== former.name;
    });
    await salesOf(story).fillTo(rows + 100);
    await reportsOf(story).untilRows(rows + 100, [await story.primary(), story.host("other")]);
  });

  part("a slot that exists is converted", async (story) => {
    const primary = await story.primary();
    await story.sql(primary, "SELECT pg_create_logical_replication_slot('warehouse', 'pgoutput')", "sales");
    await page.inline('sudo -u postgres psql "dbname=sales', primary);
    const failover = "SELECT failover FROM pg_replication_slots WHERE slot_name = 'warehouse'";
    expect(await story.sql(primary, failover)).toBe("t");
  });
});
