/** A week of a schedule in compressed time, with the leader killed at a due time, leaves the backups that the retention wants (M1, M4). */
import { expect } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { archiveOf, BACKUP_TOOLS, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";

const DAY_MS = 8_000;
const KEPT = 2;
const dayOf = (instant: string) => Math.floor(Date.parse(instant) / DAY_MS);
const json = async <T>(life: ClusterLife, ...args: string[]): Promise<T> =>
  JSON.parse(await life.command(...args, "--output", "json"));

for (const tool of BACKUP_TOOLS) {
  const isOwn = tool === OWN_BACKUPS;
  const operations = new Map<string, OperationDocument>();
  /** Every backup that was ever listed, oldest first. */
  const made = new Map<string, BackupsDocument["backups"][number]>();
  const succeeded = () => [...operations.values()].filter(({ status }) => status === "succeeded");

  async function look(life: ClusterLife): Promise<readonly string[]> {
    for (const each of await json<OperationDocument[]>(life, "operation", "list"))
      if (each.kind === "backup") operations.set(each.id, each);
    const { backups } = await json<BackupsDocument>(life, "backup", "list");
    for (const each of backups) made.set(each.name, each);
    return backups.map(({ name }) => name);
  }

  async function untilBackups(life: ClusterLife, count: number): Promise<void> {
    // A standby's backup begins at the primary's last checkpoint, of which a real day has many.
    await life.sql(await life.primary(), "checkpoint");
    await life.until(`${count} backups have succeeded`, async () => {
      await look(life);
      await Bun.sleep(500);
      return succeeded().length >= count;
    });
  }

  /** By the storage itself. */
  function stored({ cluster: { root } }: ClusterLife): readonly string[] {
    const names = readdirSync(join(root, isOwn ? "backups" : "pgbackrest-repo1-path/backup/orders"));
    return [
      ...new Set(names.filter((name) => /^\d/.test(name)).map((name) => name.replace(/\.json$/, ""))),
    ].sort();
  }

  function archived(life: ClusterLife): readonly string[] {
    const directory = isOwn ? archiveOf(life) : join(life.cluster.root, "pgbackrest-repo1-path/archive");
    const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
    return names.flatMap((name) => /(?:^|\/)([0-9A-F]{24})(?:-|$)/.exec(name)?.[1] ?? []).sort();
  }

  let firstWal = "";

  describeLife(
    `a week of backups, with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("begins with a backup at once, and goes on each day", async (life) => {
        await life.bringUp();
        await tool.setUp(life);
        await life.command("config", "set", "archive_timeout=2s");
        await life.startWriting();
        const [daily, rarer] = [`every ${DAY_MS}ms`, `every ${3 * DAY_MS}ms`];
        const schedule = isOwn ? ["--full", daily] : ["--full", rarer, "--incremental", daily];
        await life.command(
          "backup",
          "set",
          ...schedule,
          "--keep",
          `${2 * DAY_MS}ms`,
          "--keep-full",
          `${KEPT}`,
        );
        await untilBackups(life, 1);
        firstWal = archived(life)[0] ?? "";
        await untilBackups(life, 3);
      });

      part("has the backup of the time at which the leader is killed", async (life) => {
        const { raft } = await life.now();
        const leader = life.cluster.members.find(({ name }) => name === raft.leader) ?? expect.unreachable();
        const day = Math.floor(Date.now() / DAY_MS) + 1;
        await Bun.sleep(day * DAY_MS - Date.now());
        await life.cluster.killEverything(leader);
        await life.seen("another member leads", (seen) => ![null, leader.name].includes(seen.raft.leader));
        await life.cluster.start(leader);
        await life.untilWhole();
        await untilBackups(life, succeeded().length + 1);
        await untilBackups(life, 8);
        expect(succeeded().filter(({ startedAt }) => dayOf(startedAt) >= day).length).toBeGreaterThan(0);
      });

      part(
        "leaves one backup for each time, and of these the ones that the retention wants",
        async (life) => {
          await life.until("there are more full backups than are kept", async () => {
            await untilBackups(life, succeeded().length + 1);
            return [...made.values()].filter(({ type }) => type === "full").length > KEPT;
          });
          await life.command("backup", "set", "--full", "off", "--incremental", "off");
          await life.seen(
            "the last backup has ended",
            ({ runningOperations }) => runningOperations.length === 0,
          );
          await look(life);
          const firstAttempts = [...operations.values()].filter(
            ({ log }) => !/attempt|after a/.test(log[0]?.message ?? ""),
          );
          const days = firstAttempts.map(({ startedAt }) => dayOf(startedAt));
          expect(days).toEqual([...new Set(days)]);

          const all = [...made.values()];
          const oldestKept = all.filter(({ type }) => type === "full").at(-KEPT) ?? expect.unreachable();
          const wanted = all.slice(all.indexOf(oldestKept)).map(({ name }) => name);
          await life.until(`only ${wanted} are left`, async () => stored(life).length <= wanted.length);
          expect({ stored: stored(life), listed: await look(life) }).toEqual({
            stored: wanted.toSorted(),
            listed: wanted,
          });
          await life.until(
            "the WAL of the first backup is gone",
            async () => !archived(life).includes(firstWal),
          );
          await life.command("backup", "rehearse", "--backup", oldestKept.name);
          await life.expectNothingLost();
          await life.untilNoWarning(/archive|retention/);
        },
      );
    },
    tool.refusal,
  );
}
