/** docs/guide/quick-start.md, from three Debian 13 hosts without guacamole. */
import { expect } from "bun:test";
import { basename } from "node:path";
import { wordingLike } from "../support/wording/wording.ts";
import { describeManual, tokenIn } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";
import { newPassword } from "./runner/terminal.ts";

const page = new Page("docs/guide/quick-start.md");
const PASSWORD = "only-on-the-first-day";

describeManual(import.meta.path, { debian: 13 }, (part) => {
  part("three hosts form a cluster", async (story) => {
    await story.boot();
    const { file } = await story.package;
    for (const host of story.hosts) {
      await page.run("install", host, {
        answers: { "[Y/n]": "" },
        fill: { "guacamole_VERSION_amd64.deb": basename(host.receive(file)) },
      });
      await page.write("host-file", host, { fill: { m1: host.name, "10.0.0.1": host.address } });
      await page.run("start", host);
    }
    await page.session("form", story.hosts, { only: "form" });
    for (const host of story.hosts.slice(1)) {
      const token = tokenIn(await page.session("form", story.hosts, { only: "member add" }));
      const fill = { "gcm_join.…": token };
      // "Then repeat `member add` for `m3`."
      if (host.name === "m2") await page.session("join", story.hosts, { fill });
      else await page.run("join", host, { fill });
    }
    expect((await story.now()).members.map(({ name }) => name)).toEqual(["m1", "m2", "m3"]);
  });

  part("the application logs in to its database on the primary, with TLS", async (story) => {
    await page.session("init", story.hosts, {
      answers: newPassword(PASSWORD),
      // A member may be applying a change just then.
      varying: [/ {2,}(?:serving|streaming|configuring)$/],
    });
    await page.session("connect", story.hosts, {
      answers: {
        "Password for user app:": PASSWORD,
        "orders=>":
          "CREATE TABLE seen AS SELECT user, ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid() \\g \\q",
      },
    });
    expect(await story.sql(story.host("m1"), "TABLE seen", "orders")).toBe("app|t");
  });

  part("m2 becomes primary, with the table", async (story) => {
    await story.untilWhole();
    await page.session("switchover", story.hosts, { varying: [wordingLike("takes-over", /m[23]/)] });
    expect(await story.sql(story.host("m2"), "DELETE FROM seen RETURNING ssl", "orders")).toBe("t");
  });
});
