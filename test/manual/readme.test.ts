/** The README, on three bare hosts, with the program alone and the units that docs/reference/systemd-and-containers.md prints. */
import { expect } from "bun:test";
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { testedBinary } from "../support/tested-binary.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";
import { newPassword } from "./runner/terminal.ts";

const readme = new Page("README.md");
const install = new Page("docs/guide/install.md", "docs/reference/systemd-and-containers.md");
const PASSWORD = "read-it-in-the-readme";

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
    readme.compare("demo", output, [/\bm[123]\b/, /(?<=^ *|gap_ms=|acknowledged=)[\d,]+/]);
  });

  part("guacamole starts on each host", async (story) => {
    const [m1, m2, m3] = [story.host("m1"), story.host("m2"), story.host("m3")];
    await readme.write("five-keys", m1);
    await readme.write("five-keys", m2, { fill: { m1: "m2", "10.0.0.1": "10.0.0.2" } });
    await readme.write("five-keys", m3, { fill: { m1: "m3", "10.0.0.1": "10.0.0.3" } });
    await install.write("unit", story.hosts);
    await install.write("handover-unit", story.hosts);
    await install.run("doctor", [m1, m2]);
    await install.run("enable", [m1, m2]);
    await readme.run("start", m3);
    for (const host of story.hosts) {
      expect(await host.succeed("systemctl", "is-active", "guacamole", "guacamole-handover")).toBe(
        "active\nactive\n",
      );
      expect(await host.succeed("systemd-analyze", "verify", "guacamole.service")).toBe("");
    }
  });

  part("an application that names all hosts writes on the primary, with TLS", async (story) => {
    const m1 = story.host("m1");
    await readme.run("form", m1, { only: "form" });
    for (const host of story.hosts.slice(1)) {
      const printed = await readme.run("form", m1, { only: "member add" });
      await succeed(host, /^ +(.*guacamole join .*)$/m.exec(printed)?.[1] ?? "false");
    }
    await readme.run("init", story.host("m2"), { answers: newPassword(PASSWORD) });
    await readme.run("psql", story.host("m3"), {
      answers: {
        "Password for user app:": PASSWORD,
        "orders=>":
          "CREATE TABLE seen AS SELECT user, ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid() \\g \\q",
      },
    });
    expect(await story.sql(await story.primary(), "TABLE seen", "orders")).toBe("app|t");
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
    expect(await story.sql(m1, "SELECT pg_is_in_recovery(), count(*) FROM seen", "orders")).toBe("t|1");
    expect(after).toMatchObject({ switchoverCount: before.switchoverCount + 1, failoverCount: 0 });
  });
});
