/** The demo, the README's samples, and a cluster on three bare hosts, with the program alone and the units that docs/reference/systemd-and-containers.md prints. */
import { expect } from "bun:test";
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { testedBinary } from "../support/tested-binary.ts";
import { describeManual, tokenIn } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const readme = new Page("README.md");
const install = new Page("docs/guide/install.md", "docs/reference/systemd-and-containers.md");
const quickStart = new Page("docs/guide/quick-start.md");

describeManual(import.meta.path, { image: "bare" }, (part) => {
  part("PostgreSQL is installed without a server of its own, and so is the program", async (story) => {
    await story.boot();
    await Promise.all(story.hosts.map((host) => install.run("postgres", host, { answers: { "[Y/n]": "" } })));
    for (const host of story.hosts) {
      expect(await host.succeed("pg_lsclusters", "--no-header")).toBe("");
      mkdirSync(join(host.root, "root/dist"));
      copyFileSync(testedBinary(), join(host.root, "root/dist/guacamole"));
    }
    await install.run("program", story.hosts);
  });

  part("the demo ends as it is shown", async (story) => {
    const output = await succeed(story.host("m3"), "guacamole demo --seconds 1");
    quickStart.compare("demo", output, [/\bm[123]\b/, /(?<=^ *|gap_ms=|acknowledged=)[\d,]+/]);
  });

  part("guacamole starts on each host", async (story) => {
    for (const host of story.hosts)
      await quickStart.write("host-file", host, { fill: { m1: host.name, "10.0.0.1": host.address } });
    await install.write("unit", story.hosts);
    await install.write("handover-unit", story.hosts);
    await install.run("doctor", story.hosts);
    await install.run("enable", story.hosts);
    for (const host of story.hosts) {
      expect(await host.succeed("systemctl", "is-active", "guacamole", "guacamole-handover")).toBe(
        "active\nactive\n",
      );
      expect(await host.succeed("systemd-analyze", "verify", "guacamole.service")).toBe("");
    }
  });

  part("the members form a cluster", async (story) => {
    const m1 = story.host("m1");
    await succeed(m1, "guacamole form --name orders");
    for (const host of story.hosts.slice(1)) await story.join(host, m1);
    await succeed(m1, "guacamole init");
    await story.sql(await story.primary(), "CREATE TABLE seen AS SELECT 1");
  });

  part("status and the API answer as the README shows", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    await readme.session("status", [m1]);
    await m1.install("jq");
    await succeed(m1, "guacamole role set app --login && guacamole certificates ca > ca.crt");
    const token = tokenIn(await succeed(m1, "guacamole token create portal --scope dba"));
    // On a fast machine, the primary has created the database before the member answers.
    await readme.session("api", [m1], {
      fill: { $TOKEN: token },
      varying: [/"state":"(?:pending|in-force)"/],
    });
    const owner = "SELECT datdba::regrole FROM pg_database WHERE datname = 'shop'";
    await story.until("the database exists", async () => (await story.sql(m1, owner)) === "app");
  });

  part("the first unit leaves PostgreSQL alone when guacamole is restarted", async (story) => {
    const primary = await story.primary();
    const postmaster = await story.postmaster(primary);
    await install.inline("systemctl restart guacamole", primary);
    await story.untilWhole();
    expect(await story.primary()).toBe(primary);
    expect(await story.postmaster(primary)).toBe(postmaster);
  });

  part("the second unit hands over before the primary's host reboots", async (story) => {
    const m1 = story.host("m1");
    if ((await story.primary()) !== m1) await m1.succeed("guacamole", "switchover", "m1");
    const before = await story.untilWhole();
    await m1.reboot();
    const after = await story.untilWhole();
    expect(await story.sql(m1, "SELECT pg_is_in_recovery(), count(*) FROM seen")).toBe("t|1");
    expect(after).toMatchObject({ switchoverCount: before.switchoverCount + 1, failoverCount: 0 });
  });
});
