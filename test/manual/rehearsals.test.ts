/** docs/rehearsals.md, from a cluster with its first backup. */
import { expect } from "bun:test";
import { setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/rehearsals.md");

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part("the first backup is rehearsed", async (story) => {
    await story.startCluster({ form: ["--require-tls"] });
    await setUpBackups(story);
    expect(await page.run("rehearse", story.host("m1"))).toContain("by pg_amcheck");
    await story.seen("the success is recorded", ({ rehearsal }) => rehearsal?.succeeded != null);
  });

  part("a query sees what was written after the backup", async (story) => {
    const m1 = story.host("m1");
    await story.sql(await story.primary(), "CREATE TABLE orders AS SELECT 1 AS n");
    await page.write("checks", m1);
    expect(await page.run("apply", m1)).toContain("1 query");
  });
});
