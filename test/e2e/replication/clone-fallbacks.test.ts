/** A backup that is of no use, or whose storage hangs, costs one try: then the primary is copied, and the operation says why. */
import { expect } from "bun:test";
import { readFileSync, readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BACKUP_TOOLS, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import {
  aStandby,
  baseBackupsSent,
  beginHeldClone,
  clusterWithDisks,
  diskOf,
  expectEqual,
  hardGateOf,
  onPrimary,
  openGate,
  reinit,
  setUpForClones,
  writeWal,
} from "../../support/backup/clone-story.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

/** The one file of the backups or the archive that fits. */
function fileOf({ cluster }: ClusterLife, pattern: string): string {
  const glob = new Bun.Glob(`{backups,archive,pgbackrest-repo1-path}/**/${pattern}`);
  const [file = "", ...others] = glob.scanSync({ cwd: cluster.root, absolute: true });
  expect({ pattern, others, isFound: file !== "" }).toEqual({ pattern, others: [], isFound: true });
  return file;
}

/** Twice puts it right. */
function flipBit(file: string, at: number): void {
  const bytes = readFileSync(file);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(file, bytes);
}

async function expectFallback(life: ClusterLife, why: RegExp): Promise<void> {
  const [standby, sent] = [await aStandby(life), baseBackupsSent(life)];
  const clones = life.countEvents(standby, "supervisor.clone.started");
  expect(await reinit(life, standby)).toMatch(regex`${wording("is-not-cloned-from-backup")}.*${why}`);
  await expectEqual(life, standby);
  expect(baseBackupsSent(life)).toBeGreaterThan(sent);
  expect(life.countEvents(standby, "supervisor.clone.started") - clones).toBeLessThanOrEqual(2);
}

for (const tool of BACKUP_TOOLS)
  describeLife(
    `clones that cannot use ${tool.name}`,
    () => clusterWithDisks(tool),
    (part) => {
      part("a bit of the backup has flipped", async (life) => {
        await setUpForClones(life, tool);
        await tool.backUp(life);
        const file = fileOf(life, "global/1262{,.lz4}");
        flipBit(file, 100);
        await expectFallback(life, regex`checksum mismatch|${wording("command-that-brings-backup-failed")}`);
        flipBit(file, 100);
      });

      part("a WAL file is damaged, or missing", async (life) => {
        const [, second = ""] = await writeWal(life, 3);
        const file = fileOf(life, `${second}*`);
        // Otherwise a member archives the file again.
        const command = await life.sql(await life.primary(), "show archive_command");
        await life.command("config", "set", `archive_command=test %f != ${second} && ${command}`);
        flipBit(file, 200);
        await expectFallback(life, regex`${wording("its-replay-does-not-go")}|${wording("archive-has-gap")}`);
        rmSync(file);
        await expectFallback(life, wordingLike("archive-has-gap-at", second));
      });

      part("a tablespace is newer than the backup", async (life) => {
        await onPrimary(life, `create tablespace late location '${join(diskOf(life), "late")}'`);
        await expectFallback(
          life,
          regex`${wording("tablespace-is-newer-than")}|${wordingLike("tablespace-in-is-newer-than", /.+/)}`,
        );
      });

      part(
        "a new backup is used again, by a quiet cluster and a member whose WAL has its own directory",
        async (life) => {
          const standby = await aStandby(life);
          const [link, separate] = [join(standby.dataDirectory, "pg_wal"), `${standby.dataDirectory}-wal`];
          await life.command("member", "stop", standby.name);
          renameSync(link, separate);
          symlinkSync(separate, link);
          await life.command("member", "start", standby.name);
          await tool.backUp(life);
          expect(await reinit(life, standby)).toMatch(
            regex` ${wordingLike("is-cloned-from-backup", /\S+/)}\n\S+ ${wording("decide-cluster-streams")}$`,
          );
          await expectEqual(life, standby);
          expect(readlinkSync(link)).toBe(separate);
        },
      );

      // The member and the leader do the rest alike for both tools.
      if (tool !== OWN_BACKUPS) return;

      part("the retention waits for a clone whose backup is no longer the newest", async (life) => {
        const [standby, sent] = [await aStandby(life), baseBackupsSent(life)];
        // A backup takes the place of another once later WAL is archived.
        await life.command("config", "set", "archive_timeout=3s");
        const [, used = ""] = /clone from backup (\S+):/.exec(await beginHeldClone(life, standby)) ?? [];
        await tool.backUp(life);
        await life.command("backup", "set", "--keep-full", "1");
        const expiry = () => life.command("backup", "expire", "--dry-run");
        const held = regex`${used} .*${wording("backup-stays", wording("decide-retention-runs-on", "clone", standby.name))}`;
        await life.until("only the clone keeps its backup", async () => held.test(await expiry()));
        openGate(life);
        await expectEqual(life, standby);
        expect(baseBackupsSent(life)).toBe(sent);
        await life.until("that backup is removed", async () => !(await expiry()).includes(used));
      });

      part("the operator wants the primary", async (life) => {
        const standby = await aStandby(life);
        expect(await reinit(life, standby, "--from-primary")).not.toContain("backup");
        await expectEqual(life, standby);
      });

      part("the storage hangs, and the operator chooses the primary instead", async (life) => {
        await writeWal(life, 2);
        const [standby, sent] = [await aStandby(life), baseBackupsSent(life)];
        await beginHeldClone(life, standby);
        expect(await reinit(life, standby, "--from-primary")).toEndWith(
          wording("decision-streams", standby.name),
        );
        await expectEqual(life, standby);
        expect(baseBackupsSent(life)).toBeGreaterThan(sent);
        openGate(life);
      });

      part("the storage hangs, commits need the member, and the program does not end", async (life) => {
        const [standby, other] = await life.standbys();
        if (standby === undefined || other === undefined) throw new Error("a standby is missing");
        await beginHeldClone(life, standby, hardGateOf(life));
        await life.cluster.killEverything(other);
        await life.until("the primary is copied", async () =>
          wordingLike("and-commits-need-this-member", wordingLike("no-progress-for", /\d+/)).test(
            (await life.ask(await life.primary(), "operation", "list", "--output", "json")).stdout,
          ),
        );
        await onPrimary(life, "update account set n = n + 1");
        expect(life.countEvents(standby, "supervisor.clone.not-removed")).toBe(1);
        rmSync(hardGateOf(life));
        await life.cluster.start(other);
        await expectEqual(life, standby);
      });
    },
    tool.refusal ?? MountNamespace.refusal(),
  );
