/** "Copy the data into a new cluster" of docs/reference/adoption.md, from Debian's cluster on `old-host`. */
import { expect } from "bun:test";
import { join } from "node:path";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { createDebiansCluster, ETC } from "./runner/former-servers.ts";
import { untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/reference/adoption.md");
const AS_OWNER = { user: "postgres" };
const PASSWORD = "of-the-old-host";
const CONTENTS = "SELECT count(*), md5(string_agg(id || item, ',' ORDER BY id)) FROM sales";
const SELL = "INSERT INTO sales (item) VALUES (random())";

const asApplication = (hosts: readonly DebianHost[]) =>
  `host=${hosts.map(({ address }) => address)} dbname=orders user=app password=of-the-application target_session_attrs=read-write`;

/** Each member has the old server's rows, and the application adds one with its old password, and the next number. */
async function expectCopied(story: ManualHosts): Promise<void> {
  const old = story.host("old-host");
  await untilEachSays(story, CONTENTS, await story.sql(old, CONTENTS, "orders"), { database: "orders" });
  expect(await old.succeed("psql", asApplication(story.hosts), "-XAtqc", "SHOW timezone")).toBe(
    "Asia/Tokyo\n",
  );
  const sold = await old.succeed("psql", asApplication(story.hosts), "-XAtqc", `${SELL} RETURNING id`);
  expect(Number(sold)).toBeGreaterThan(Number(await story.sql(old, "SELECT max(id) FROM sales", "orders")));
}

describeManual(import.meta.path, {}, (part) => {
  part("a dump is restored", async (story) => {
    const m1 = story.host("m1");
    const [old] = await Promise.all([story.addHost("old-host"), story.startCluster()]);
    await createDebiansCluster(old, []);
    await old.succeed("pg_ctlcluster", "15", "main", "start");
    await story.sql(
      old,
      `ALTER ROLE postgres PASSWORD '${PASSWORD}'; CREATE ROLE app LOGIN PASSWORD 'of-the-application'`,
    );
    await story.sql(old, "CREATE DATABASE orders OWNER app");
    await story.sql(old, "ALTER DATABASE orders SET timezone = 'Asia/Tokyo'");
    const sales =
      "CREATE TABLE sales (id serial PRIMARY KEY, item text); INSERT INTO sales (item) SELECT generate_series(1, 20000)";
    await old.succeed("psql", asApplication([old]), "-Xc", sales);

    const line = page.text("password", { fill: { PASSWORD } });
    for (const host of story.hosts)
      await succeed(host, `printf '${line}' > .pgpass && chmod 0600 .pgpass`, AS_OWNER);
    const said = await page.run("dump", m1, AS_OWNER);
    expect(said.match(/error.*/gi)).toEqual(['ERROR:  role "postgres" already exists']);
    await expectCopied(story);
  });

  part(
    "a database that was created with another locale gets the rows and the settings too",
    async (story) => {
      const m1 = story.host("m1");
      await story.sql(m1, "DROP DATABASE orders");
      await story.sql(m1, "CREATE DATABASE orders TEMPLATE template0 LOCALE 'POSIX'");
      const restore = page.text("dump").trim().split("\n").at(-1) ?? "false";
      expect(await succeed(m1, restore, { ...AS_OWNER, exitCode: 1 })).toContain(
        "errors ignored on restore: 1",
      );
      await expectCopied(story);
    },
  );

  part("the old rules for connections apply on every member", async (story) => {
    const [m1, old] = [story.host("m1"), story.host("old-host")];
    m1.receive(join(old.root, ETC, "pg_hba.conf"));
    await page.inline("guacamole hba set", m1);
    const rule =
      "SELECT auth_method FROM pg_hba_file_rules WHERE address = '10.0.0.0' AND user_name = '{all}'";
    await untilEachSays(story, rule, "scram-sha-256");
    await old.succeed("psql", asApplication(story.hosts), "-Xc", SELL);
  });
});
