/** The steps of docs/guide/backups.md and docs/reference/archive-and-restore.md that several tests need. */
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import type { ManualHosts } from "./manual-hosts.ts";
import { Page } from "./page.ts";

export const page = new Page("docs/guide/backups.md", "docs/reference/archive-and-restore.md");

/** The placeholders of the examples. */
export const MOMENT = "2027-01-31 14:03";
export const BACKUP = "2027-01-31T020000Z-m2";

/** Step 1 of "With pgBackRest" takes its file from Production setup. */
export function configurePgBackRest({ hosts }: ManualHosts): Promise<void> {
  const fill = { "cipher-pass=": "cipher-pass=example" };
  return new Page("docs/guide/production.md").write("repository", hosts, { fill });
}

/** All of "With pg_basebackup". */
export async function setUpBackups(story: ManualHosts): Promise<void> {
  await page.run("directories", story.host("m1"));
  for (const host of story.hosts) {
    page.configure("backup-dir", host);
    await page.inline("systemctl restart guacamole", host);
  }
  await page.run("archive", story.host("m1"));
  await page.run("backup", story.host("m1"));
}

export async function newestBackup(story: ManualHosts): Promise<string> {
  const names = (await story.host("m1").succeed("ls", "/backup/base")).trim().split("\n");
  return names.findLast((name) => !name.endsWith(".json")) ?? "";
}

/** "Restore manually" up to the question, with `swapInNewData` as its second step. @returns what `status` says of the data. */
export async function restoreByHand(
  story: ManualHosts,
  host: DebianHost,
  putInPlace: () => Promise<unknown>,
): Promise<string> {
  await page.run("stop", host);
  await putInPlace();
  await page.inline("systemctl start guacamole", host);
  const { warnings } = await story.seen("status asks what to do", (seen) =>
    seen.warnings.some(({ code, hint }) => code === "restored-by-hand" && hint.includes("restore adopt")),
  );
  return warnings.map(({ text, hint }) => `${text} ${hint}`).join("\n");
}
