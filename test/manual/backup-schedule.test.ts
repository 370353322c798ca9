/** "Schedule backups" in docs/guide/backups.md, from a cluster with its first backup. */
import { expect } from "bun:test";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";
import { setUpBackups } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/backups.md");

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

  part("a destination that is away costs a backup, which is made when it is back", async (story) => {
    const m1 = story.host("m1");
    await m1.succeed("mv", "/backup/base", "/backup/away");
    await page.run("schedule", m1, { fill: { "0 2 * * *": "every 5s", "0 4 * * sun": "every 20s" } });
    const failing = await story.seen("the failure is a warning", ({ warnings }) =>
      warnings.some(({ code, text }) => code === "backup-failed" && text.includes("/backup/base")),
    );
    expect(failing.isWritable).toBe(true);
    await m1.succeed("mv", "-T", "/backup/away", "/backup/base");
    await story.seen(
      "a backup and a rehearsal succeed",
      ({ backup, rehearsal }) => backup?.failed === null && rehearsal?.succeeded != null,
    );
  });
});
