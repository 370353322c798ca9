/** docs/guide/disaster-recovery.md and docs/reference/lost-cluster.md with pgBackRest, from the quick start's cluster. The table lies in a tablespace. */
import { expect } from "bun:test";
import { appendFileSync, readdirSync, rmSync } from "node:fs";
import { CONFIGURATION } from "../support/hosts/debian-cluster.ts";
import { wording, wordingLike } from "../support/wording/wording.ts";
import { archiveNow, ExampleTable, TABLESPACE, writersOf } from "./runner/example-data.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/disaster-recovery.md", "docs/reference/lost-cluster.md");
const PGBACKREST_CONF =
  "[global]\nrepo1-path=/backup/pgbackrest\n[orders]\npg1-path=/var/lib/postgresql/orders\n";
const customersOf = (story: ManualHosts) => new ExampleTable(story, "orders", "customers");

async function loseAll({ hosts }: ManualHosts): Promise<void> {
  await Promise.all(hosts.map((host) => host.cutPower()));
  for (const { root } of hosts) {
    const tablespaces = readdirSync(`${root}${TABLESPACE}`).map((name) => `${TABLESPACE}/${name}`);
    const data = readdirSync(`${root}/var/lib/postgresql`).map((name) => `/var/lib/postgresql/${name}`);
    for (const place of ["/var/lib/guacamole", ...data, ...tablespaces])
      rmSync(`${root}${place}`, { recursive: true, force: true });
  }
  await Promise.all(hosts.map((host) => host.boot()));
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  let id = "";

  part("a key fits the next backup", async (story) => {
    await story.startCluster();
    await customersOf(story).create();
    await customersOf(story).moveToTablespace();
    await customersOf(story).fillTo(100);
    await Promise.all(story.hosts.map((host) => succeed(host, "apt-get install -y pgbackrest")));
    for (const host of story.hosts) {
      await Bun.write(`${host.root}/etc/pgbackrest.conf`, PGBACKREST_CONF);
      appendFileSync(`${host.root}${CONFIGURATION}`, '\n[backup]\ntool = "pgbackrest"\nstanza = "orders"\n');
      await succeed(host, "systemctl restart guacamole");
    }
    await story.untilWhole();
    await succeed(await story.primary(), "guacamole backup set --archive-stanza orders --restart");
    id = wordingLike("key-is-intact", /(\w+)/).exec(await page.run("key", story.host("m1")))?.[1] ?? "";
    expect(await page.inline("guacamole backup list", story.host("m1"))).toContain(` ${id} `);
  });

  part("a drill has the table, and no archive", async (story) => {
    await customersOf(story).fillTo(200);
    await archiveNow(story);
    await loseAll(story);
    const m1 = story.host("m1");
    await page.run("drill", m1);
    expect(await page.inline("guacamole status", m1)).toContain("DRILL");
    const rows = "select count(*), current_setting('archive_mode') from customers";
    expect(await succeed(m1, `sudo -u postgres psql -P pager=off -Atc "${rows}" orders`)).toContain(
      "200|off",
    );
  });

  part("a copy for staging has a name and backups of its own", async (story) => {
    await loseAll(story);
    const m1 = story.host("m1");
    const stanza = () => succeed(m1, "find /backup/pgbackrest/*/orders -printf '%p %C@\\n' | sort");
    const before = await stanza();
    await succeed(m1, "cp -p /root/orders.key /root/kept.key");
    expect(await page.run("copy", m1)).toContain("'staging'");
    await succeed(m1, "mv /root/kept.key /root/orders.key");
    expect(await succeed(m1, "sudo -u postgres pgbackrest --stanza=staging info")).toContain("full backup");
    expect(await stanza()).toBe(before);
  });

  part("all hosts are lost, and the table comes back with the rows after the backup", async (story) => {
    await loseAll(story);
    const said = await page.run("recover", story.host("m1"));
    const joins = said.match(/GUACAMOLE_JOIN_TOKEN=\S+ guacamole join \S+/g) ?? [];
    for (const [at, name] of ["m2", "m3"].entries()) await succeed(story.host(name), joins[at] ?? "false");
    await story.seen("all have joined", ({ members }) => members.length === 3);
    await page.inline("guacamole confirm recovered-tokens recovered-retention", story.host("m1"));
    await story.untilWhole();
    await customersOf(story).untilRows(200);
    expect(await writersOf(story)).toEqual(["m1"]);
  });

  part("a key that is replaced is still asked for", async (story) => {
    const said = await page.run("replace", story.host("m1"), { fill: { "3f9c2a71be04": id } });
    expect(said).toContain(wording("keep-file-of", id));
  });
});
