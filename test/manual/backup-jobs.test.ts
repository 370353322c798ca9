/** Schedules, restore tests and retention in docs/guide/backups.md and docs/reference/archive-and-restore.md, from a cluster with its first backup. */
import { expect } from "bun:test";
import { isWritableAndAllStreaming } from "../../src/demo/local-cluster.ts";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";
import { newestBackup, setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/backups.md", "docs/reference/archive-and-restore.md");

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part("the schedule is set, and counts the backup that is there", async (story) => {
    await story.startCluster();
    await setUpBackups(story);
    await page.run("schedule", story.host("m1"));
    const shown = await page.run("show", story.host("m2"));
    expect(shown).toMatch(
      regex`backup: ${wordingLike("last-succeeded-at", /\S+/)}.*${wordingLike("render-jobs-next-is-due-at", /\S+T02:00:00/)}`,
    );
    expect(shown).toMatch(
      regex`restore test: ${wording("none-has-succeeded-yet")}${wordingLike("render-jobs-next-is-due-at", /\S+T04:00:00/)}`,
    );
  });

  part("the first backup is rehearsed", async (story) => {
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

  part("a backup within the window stays", async (story) => {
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

  part("a destination that is away costs a backup, which is made when it is back", async (story) => {
    const m1 = story.host("m1");
    await page.run("keep", m1);
    const tested = (await story.now()).rehearsal?.succeeded?.operation;
    await m1.succeed("mv", "/backup/base", "/backup/away");
    await page.run("schedule", m1, { fill: { "0 2 * * *": "every 5s", "0 4 * * sun": "every 20s" } });
    const failing = await story.seen("the failure is a warning", ({ warnings }) =>
      warnings.some(({ code, text }) => code === "backup-failed" && text.includes("/backup/base")),
    );
    expect(failing.isWritable).toBe(true);
    await m1.succeed("mv", "-T", "/backup/away", "/backup/base");
    await story.seen(
      "a backup and a rehearsal succeed",
      ({ backup, rehearsal }) => backup?.failed === null && rehearsal?.succeeded?.operation !== tested,
    );
  });
});
