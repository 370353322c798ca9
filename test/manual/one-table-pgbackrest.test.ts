/** "Restore one table or database" in docs/guide/backups.md, with pgBackRest. */
import { configurePgBackRest, page } from "./runner/backup-steps.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { tellOneTable } from "./runner/one-table-steps.ts";

describeManual(import.meta.path, { shared: ["/backup"] }, (part) =>
  tellOneTable(part, async (story) => {
    const answers = { "[Y/n]": "y" };
    await Promise.all(story.hosts.map((host) => page.inline("apt-get install", host, { answers })));
    await configurePgBackRest(story);
    await page.run("pgbackrest-archive", await story.primary());
    await page.run("pgbackrest-backup", await story.primary());
  }),
);
