/** docs/guide/monitoring.md and docs/reference/alerts-and-metrics.md: from the quick start's cluster to an alert for a killed primary, with Debian's Prometheus. */
import { expect } from "bun:test";
import { wording } from "../support/wording/wording.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/monitoring.md", "docs/reference/alerts-and-metrics.md");

describeManual(import.meta.path, {}, (part) => {
  part("a killed primary is one alert, which describes its remedy", async (story) => {
    const m1 = story.host("m1");
    await story.startCluster();
    await page.run("files", m1);
    await page.write("configuration", m1);
    await page.run("restart", m1);
    await story.until(
      "Prometheus is ready",
      async () => (await m1.run("curl", "-sf", "localhost:9090/-/ready")).exitCode === 0,
    );
    await page.run("kill", await story.primary());
    let fired = "";
    await story.until("an alert fires", async () => {
      fired = await page.run("ask", m1);
      return fired.includes("Guacamole");
    });
    page.compare("fired", fired);
  });

  part("the package has the rules and the dashboard that the binary prints", async (story) => {
    const m1 = story.host("m1");
    await succeed(m1, `guacamole monitoring rules | cmp - ${page.code("/usr/share/guacamole/prom")}`);
    await succeed(m1, `guacamole monitoring dashboard | cmp - ${page.code("/usr/share/guacamole/graf")}`);
  });

  part("the first commands of troubleshooting answer without a majority", async (story) => {
    const m1 = story.host("m1");
    await story.untilWhole();
    await Promise.all(["m2", "m3"].map((name) => story.host(name).cutPower()));
    await story.until("m1 misses the majority", async () =>
      ((await story.seenBy(m1))?.warnings ?? []).some(({ code }) => code === "majority-lost"),
    );
    expect(await new Page("docs/guide/troubleshooting.md").run("first", m1)).toContain(
      wording("there-is-no-majority"),
    );
  });
});
