/** docs/guide/backups.md and docs/reference/archive-and-restore.md, from a cluster with its first backup. */
import { expect } from "bun:test";
import { wording } from "../support/wording/wording.ts";
import { newestBackup, setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/backups.md", "docs/reference/archive-and-restore.md");

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part("a backup within the window stays", async (story) => {
    await story.startCluster();
    await setUpBackups(story);
    await story.untilWhole();
    expect(await page.run("dry-run", story.host("m2"))).toContain(
      wording("backup-stays", wording("it-ended-within-window")),
    );
    await page.run("keep", story.host("m1"));
  });

  part("with a shorter retention it goes after the next one, and so does its WAL", async (story) => {
    const m1 = story.host("m1");
    const first = await newestBackup(story);
    const { startWal } = JSON.parse(await m1.succeed("cat", `/backup/base/${first}.json`));
    await m1.succeed("guacamole", "config", "set", "archive_timeout=2s");
    await m1.succeed("guacamole", "backup", "create", "--member", (await story.primary()).name);
    await page.run("keep", m1, { fill: { "14d": "1s", "--keep-full 2": "--keep-full 1" } });
    await story.until("the removal is recorded", async () =>
      (await m1.succeed("guacamole", "events")).includes(
        wording(
          "retention-has-removed",
          `${wording("event-sentences", "backup", first)}, and ${wording("wal-before")}`,
        ),
      ),
    );
    expect(await m1.succeed("ls", "/backup/base")).not.toContain(first);
    expect(await m1.succeed("ls", "/backup/wal")).not.toContain(startWal);
    expect(await page.inline("guacamole audit", m1)).toContain(first);
  });
});
