/** docs/guide/backups.md and docs/reference/archive-and-restore.md, from a cluster with its first backup. */
import { expect } from "bun:test";
import { isWritableAndAllStreaming } from "../../src/demo/local-cluster.ts";
import { wording } from "../support/wording/wording.ts";
import { setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/backups.md", "docs/reference/archive-and-restore.md");

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part("the first backup is rehearsed", async (story) => {
    await story.startCluster();
    await setUpBackups(story);
    expect(await page.run("rehearse", story.host("m1"))).toContain(wording("by-pg-amcheck"));
    await story.seen("the success is recorded", ({ rehearsal }) => rehearsal?.succeeded != null);
  });

  part("a query sees what was written after the backup", async (story) => {
    const m1 = story.host("m1");
    await story.sql(await story.primary(), "CREATE TABLE orders AS SELECT 1 AS n");
    await page.write("checks", m1);
    expect(await page.run("apply", m1)).toContain(wording("one-query"));
  });

  part("the host's rehearsal-dir is used, once it exists", async (story) => {
    const m2 = story.host("m2");
    page.configure("rehearsal-dir", m2);
    await page.inline("systemctl restart guacamole", m2);
    await story.until("m2 has heard the primary", async () => {
      const { stdout } = await m2.run("guacamole", "status", "--output", "json");
      return stdout !== "" && isWritableAndAllStreaming(JSON.parse(stdout));
    });
    const rehearse = () => m2.succeed("guacamole", "backup", "rehearse", "--member", "m2");
    await expect(rehearse()).rejects.toThrow(wording("rehearsal-dir-does-not-exist", "/srv/rehearsals"));
    await page.inline("install -d -o postgres -m 700 /srv/rehearsals", m2);
    const changedAt = () => m2.succeed("stat", "--format=%y", "/srv/rehearsals");
    const before = await changedAt();
    expect(await rehearse()).toContain(wording("operation-words-succeeded", "restore test"));
    expect(await changedAt()).not.toBe(before);
    expect(await m2.succeed("ls", "-A", "/srv/rehearsals")).toBe("");
  });
});
