/** docs/first-day.md, from three hosts on which guacamole runs. */
import { expect } from "bun:test";
import { describeManual, tokenIn } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/first-day.md");
const PASSWORD = "only-on-the-first-day";

describeManual(import.meta.path, {}, (part) => {
  part("three hosts form a cluster", async (story) => {
    await story.startGuacamole();
    await page.session("form", story.hosts, { only: "form" });
    for (const host of story.hosts.slice(1)) {
      const token = tokenIn(await page.session("form", story.hosts, { only: "member add" }));
      const fill = { "gcm_join.…": token };
      // "Do the same for the third."
      if (host.name === "m2") await page.session("join", story.hosts, { fill });
      else await page.run("join", host, { fill });
    }
    expect((await story.now()).members.map(({ name }) => name)).toEqual(["m1", "m2", "m3"]);
  });

  part("the application logs in to its database on the primary, with TLS", async (story) => {
    await page.session("init", story.hosts, {
      answers: { "Password:": PASSWORD, "Again:": PASSWORD },
      // A member may be applying a change just then.
      varying: [/ {2}(?:serving|streaming|configuring)$/],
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

  part("the settings are in force on each member, and another is primary", async (story) => {
    await page.session("setting", story.hosts);
    const settings =
      "SELECT current_setting('work_mem'), current_setting('max_connections'), pg_is_in_recovery()";
    const seen = await Promise.all(story.hosts.map((host) => story.sql(host, settings)));
    expect(seen[0]).toBe("64MB|200|t");
    expect(seen.slice(1).sort()).toEqual(["64MB|200|f", "64MB|200|t"]);
  });

  part("m1 is primary again", async (story) => {
    await page.session("switchover", story.hosts, { only: "switchover" });
    await story.untilWhole();
    await page.session("switchover", story.hosts, { only: "explain", varying: [/m[23] takes over/] });
    expect(await story.sql(story.host("m1"), "DELETE FROM seen RETURNING ssl", "orders")).toBe("t");
  });
});
