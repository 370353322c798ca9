/** A standby is made from a backup and the archive, and no server sends a base backup for it. */
import { expect } from "bun:test";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { BACKUP_TOOLS, makeOwned } from "../../support/backup/backup-tools.ts";
import {
  aStandby,
  baseBackupsSent,
  beginHeldClone,
  clusterWithDisks,
  countsOf,
  expectEqual,
  onPrimary,
  openGate,
  reinit,
  setUpForClones,
  writeWal,
} from "../../support/backup/clone-story.ts";
import { describeLife, stateDirectoryOf } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const WAL_FILES = 40;

for (const tool of BACKUP_TOOLS)
  describeLife(
    `clones from ${tool.name}`,
    () => clusterWithDisks(tool),
    (part) => {
      part("without a backup the primary is copied, and the operation says why", async (life) => {
        await setUpForClones(life, tool);
        const standby = await aStandby(life);
        expect(await reinit(life, standby)).toContain(
          wording("not-cloned-from-backup", wording("this-host-sees-no-backup")),
        );
        await expectEqual(life, standby);
        expect(baseBackupsSent(life)).toBeGreaterThan(0);
      });

      part(
        "a synchronous standby is cloned over two timelines and a dropped tablespace, and takes over",
        async (life) => {
          await life.startWriting();
          await tool.backUp(life);
          await onPrimary(life, "drop table old", "drop tablespace gone");
          await life.command("switchover", (await aStandby(life)).name);
          await life.untilWhole();
          await writeWal(life, WAL_FILES);
          const [standby, primary, sent] = [
            await aStandby(life),
            await life.primary(),
            baseBackupsSent(life),
          ];
          await life.seen("it is in the cohort", ({ members }) =>
            members.some((each) => each.name === standby.name && each.isInCohort),
          );

          expect(await reinit(life, standby)).toMatch(
            regex` ${wordingLike("is-cloned-from-backup", /2\S+/)}\n\S+ ${wording("decide-cluster-streams")}$`,
          );
          await expectEqual(life, standby);
          // Its copy never had all that WAL at once.
          expect(Math.max(...readFileSync(countsOf(life), "utf8").trim().split("\n").map(Number))).toBeWithin(
            1,
            WAL_FILES,
          );

          const other = life.cluster.members.find((each) => each !== standby && each !== primary)?.name ?? "";
          await life.command("member", "stop", other);
          await life.untilWritesGoOn();
          await life.cluster.killEverything(primary);
          await life.seen("it is primary", ({ reign }) => reign?.primary === standby.name);
          await life.command("member", "start", other);
          await life.cluster.start(primary);
          await life.untilWritesGoOn();
          await life.expectNothingLost();
          await expectEqual(life, primary);
          expect(baseBackupsSent(life)).toBe(sent);
        },
      );

      part("a host without data is cloned, through a power cut and a failover", async (life) => {
        const [standby, primary, sent] = [await aStandby(life), await life.primary(), baseBackupsSent(life)];
        await life.cluster.killEverything(standby);
        for (const place of [
          standby.dataDirectory,
          stateDirectoryOf(standby),
          join(standby.directory, "disk", "fast"),
        ])
          rmSync(place, { recursive: true });
        makeOwned(join(standby.directory, "disk", "fast"));
        await life.cluster.start(standby);
        expect(await beginHeldClone(life, standby)).toMatch(/clone from backup 2\S+: .*archive/);
        expect(await life.sql(standby, "select 1")).not.toBe("1");

        await life.cluster.killEverything(standby);
        await life.cluster.start(standby);
        await life.until(
          "it begins again",
          async () =>
            life.countMemberEvents(standby, "member.cloning") > 0 &&
            existsSync(`${standby.dataDirectory}.from-backup`),
        );
        life.cluster.killPostmaster(primary);
        await life.seen(
          "the next epoch has begun",
          ({ reign, isWritable }) => isWritable && reign?.primary !== primary.name,
        );
        openGate(life);
        await expectEqual(life, standby);
        await life.expectNothingLost();
        expect(baseBackupsSent(life)).toBe(sent);
      });
    },
    tool.refusal ?? MountNamespace.refusal(),
  );
