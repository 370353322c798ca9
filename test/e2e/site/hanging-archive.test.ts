/** Storage that never answers, as a hard NFS mount whose server is gone, is told by the trials, and holds up neither site. */
import { afterAll, expect } from "bun:test";
import { chmodSync, rmSync } from "node:fs";
import { join } from "node:path";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { archiveOf, makeOwned, withBackupDirectory } from "../../support/backup/backup-tools.ts";
import { makeCluster } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { hangDisk, hangRefusal } from "../../support/hosts/hanging-disk.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const releases: (() => void)[] = [];
function release(): void {
  for (const each of releases.splice(0)) each();
}
afterAll(release);

async function whileHanging(site: Site, work: () => Promise<void>): Promise<void> {
  releases.push(hangDisk(archiveOf(site)), hangDisk(join(site.cluster.root, "backups")));
  await work().finally(() => {
    // The host has seen a disk mounted there, and would wait for it.
    rmSync(statePaths(site.anyMember.dataDirectory).backupMountFile, { force: true });
    release();
  });
}

const untilSays = ({ second }: TwoSites, state: string) =>
  second.seen(`west is ${state}`, ({ site }) => site?.readiness?.state === state);

describeStory(
  "two sites whose storage hangs",
  () => new TwoSites(1, (hosts) => withBackupDirectory(makeCluster(1, undefined, hosts))),
  (part) => {
    part("are ready before", async (sites) => {
      await sites.bringUp();
      await sites.first.command(
        "backup",
        "set",
        "--archive-dir",
        makeOwned(archiveOf(sites.first)),
        "--restart",
      );
      await sites.second.command(...(await sites.invitation()));
      await sites.untilSettled();
      await sites.second.command(
        "backup",
        "set",
        "--archive-dir",
        makeOwned(archiveOf(sites.second)),
        "--restart",
      );
      await untilSays(sites, "ready");
    });

    part("an archive whose .incoming takes no file is lacking", async ({ first, second }) => {
      const incoming = join(archiveOf(second), ".incoming");
      chmodSync(incoming, 0o500);
      expect(await first.command("site", "handover", "--dry-run")).toContain(".incoming");
      chmodSync(incoming, 0o700);
    });

    part(
      "a limit that is raised and taken back before a restart stays on the writing site",
      async (sites) => {
        const { first, second } = sites;
        await first.command("config", "set", "max_connections=400");
        await first.seen("a restart is pending", ({ members }) =>
          members.some((each) => each.pendingRestart.length > 0),
        );
        await first.command("site", "handover", "--dry-run");
        await first.command("config", "set", "max_connections=120", "--restart");
        expect(await second.sql(second.anyMember, "show max_connections")).toBe("120");
        await sites.untilSettled();
      },
    );

    part("the following site is not ready, and is promoted all the same", async (sites) => {
      const { first, second } = sites;
      await whileHanging(second, async () => {
        expect(await first.command("site", "handover", "--dry-run")).toContain(
          wording("has-not-answered-new-trial"),
        );
        await untilSays(sites, "lacking");
        await first.cluster.killMemberProcess(first.anyMember);
        const { token } = await second.client.get("/v1/site/promotion", { deadlineMs: 60_000 });
        await second.client.post("/v1/site/promotion", {
          body: { acceptLoss: token ?? "" },
          deadlineMs: 60_000,
        });
        await second.seen("west accepts writes", ({ isWritable }) => isWritable);
      });
    });

    part("it makes the backup that it owes when the storage is back", async ({ second }) => {
      await second.seen("a backup is made", ({ warnings }) =>
        warnings.every(({ code }) => code !== "backup-outdated"),
      );
    });
  },
  hangRefusal(),
);
