/**
 * Two linked sites of the previous release, with a pooler on each host and a backup schedule. Members of that release and of this build work side
 * by side, within a site and across the link, go back, and forward again. What the sites have is made by that release's own command line.
 */
import { afterAll, expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import type { LocalCluster, LocalMember, MemberHost } from "../../../src/demo/local-cluster.ts";
import { archiveOf, makeOwned } from "../../support/backup/backup-tools.ts";
import { makeCluster, newestPostgres, socketOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { NodeLoad } from "../../support/pooler/pooled-load.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { LAST_RELEASE, nameOf, type Release, whyNoHistory } from "../../support/releases/releases.ts";
import { finishUpgrade, inOwnSession, moveMembers } from "../../support/releases/upgrade-steps.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { runBinary, testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const SIZE = 3;
const THIS_BUILD = null;
/** The test says when a backup is due, by changing the schedule. */
const NEVER = "0 0 29 2 *";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOldSite(hosts: readonly MemberHost[]): LocalCluster {
  installed.replace(releasedBinary(LAST_RELEASE));
  const cluster = makeCluster(SIZE, newestPostgres(), hosts.map(inOwnSession), installed.path);
  const key = `backup-dir = "${makeOwned(join(cluster.root, "backups"))}"\n`;
  for (const member of cluster.members) {
    const { configPath } = member;
    writeFileSync(configPath, readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`));
    cluster.addPooler(member, nextPort(), pgBouncerProgram());
  }
  return cluster;
}

/** The old release's command line, which must succeed. */
async function old(site: Site, ...args: readonly string[]): Promise<string> {
  const run = await runBinary(releasedBinary(LAST_RELEASE), ...args, "--socket", socketOf(site.anyMember));
  if (run.exitCode !== 0) throw new Error(`'${args.join(" ")}' ended with ${run.exitCode}: ${run.stderr}`);
  return run.stdout;
}

function move(
  sites: TwoSites,
  site: Site,
  to: Release | null,
  members = site.cluster.members,
): Promise<void> {
  return moveMembers(site, installed, to, members, () => sites.untilSettled());
}

async function backupsOf(site: Site): Promise<readonly string[]> {
  const { backups } = JSON.parse(await old(site, "backup", "list", "-o", "json")) as BackupsDocument;
  return backups.map(({ name }) => name);
}

/** Nobody asks for it: the leader begins it by the schedule. Backups from before stay listed. */
async function untilScheduledBackup(site: Site): Promise<void> {
  const before = await backupsOf(site);
  await old(site, "backup", "set", "--full", "* * * * *");
  await site.until("the schedule yields a backup", async () => {
    await Bun.sleep(500);
    return (await backupsOf(site)).length > before.length;
  });
  await old(site, "backup", "set", "--full", NEVER);
  await site.seen("the backup has ended", ({ runningOperations }) => runningOperations.length === 0);
  expect(await backupsOf(site)).toEqual(expect.arrayContaining([...before]));
}

/** Writers and readers stay connected to each pooler of the writing site, and get no error. */
async function unnoticed(site: Site, change: () => Promise<unknown>): Promise<void> {
  await untilPooled(site);
  const load = await NodeLoad.start(site, site.cluster.members, { writers: 1, restMs: 100 });
  await change();
  await load.untilRowsArrive();
  expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
}

async function switchOverTo(
  sites: TwoSites,
  target: LocalMember,
  command: (...args: string[]) => Promise<string>,
): Promise<void> {
  await command("switchover", "--to", target.name);
  await sites.untilSettled();
}

describeStory(
  `an upgrade from release ${LAST_RELEASE.version} with poolers, a backup schedule and a second site`,
  () => new TwoSites(SIZE, (hosts) => makeOldSite(hosts)),
  (part) => {
    const exported = new Map<Site, string>();
    let upgraded: LocalMember;

    /** A row that is written through a pooler of this site is read through each pooler of the other. */
    async function expectAllIsThere(sites: TwoSites, writer: Site): Promise<void> {
      expect((await sites.untilSettled()).name).toBe(writer.name);
      await untilPooled(writer);
      const mark = crypto.randomUUID();
      const written = await through(writer, writer.anyMember, `INSERT INTO marks VALUES ('${mark}')`);
      expect(written.stderr).toBe("");
      const follower = sites.otherThan(writer);
      const read = `SELECT count(*) FROM marks WHERE mark = '${mark}'`;
      for (const member of follower.cluster.members)
        await follower.until(`the pooler of ${member.name} has the row`, async () => {
          return (await through(follower, member, read, { database: `${APP.database}_ro` })).stdout === "1";
        });
      await sites.untilWritesGoOn();
      await sites.expectNothingLost();
      for (const site of sites.sites) {
        expect(await sites.lostOf(site, writer)).toEqual([]);
        expect(await site.command("spec", "export")).toBe(defined(exported.get(site), "it was exported"));
      }
    }

    part("begins with sites that have them all", async (sites) => {
      const { first, second } = sites;
      await Promise.all([bringUpPooled(first, first.name), second.form(second.name)]);
      expect((await through(first, first.anyMember, "CREATE TABLE marks (mark text)")).stderr).toBe("");
      const archive = makeOwned(archiveOf(first));
      const commands = [`archive_command=cp %p ${archive}/%f`, `restore_command=cp ${archive}/%f %p`];
      await old(first, "config", "set", "archive_mode=on", ...commands, "--restart");
      await first.untilWhole();
      await old(second, ...(await sites.invitation()));
      await sites.startWriting();
      await untilScheduledBackup(first);
      for (const site of sites.sites) exported.set(site, await old(site, "spec", "export"));
      expect(exported.get(first)).toContain(NEVER);
      await expectAllIsThere(sites, first);
    });

    part(
      "each site has members of both releases, and poolers hide switchovers between them",
      async (sites) => {
        const { first, second } = sites;
        const primary = await first.primary();
        upgraded = defined((await first.standbys())[0], "there are standbys");
        await move(sites, second, THIS_BUILD, [await second.memberAs("source")]);
        await unnoticed(first, async () => {
          await move(sites, first, THIS_BUILD, [upgraded]);
          for (const target of [upgraded, primary])
            await switchOverTo(sites, target, (...args) => old(first, ...args));
        });
        expect((await first.ask(upgraded, "upgrade", "finish")).stderr).toContain(
          wording("still-runs-old-release"),
        );
        await untilScheduledBackup(first);
        await expectAllIsThere(sites, first);
      },
    );

    part("a primary of this build fails over to a member of the old release", async (sites) => {
      const { first } = sites;
      await switchOverTo(sites, upgraded, (...args) => first.command(...args));
      await first.cluster.killEverything(upgraded);
      await first.untilOfRelease(await first.successorOf(upgraded), nameOf(LAST_RELEASE));
      await first.cluster.start(upgraded);
      await expectAllIsThere(sites, first);
    });

    part("a site of this build hands over to one of the old release, and back", async (sites) => {
      const { first, second } = sites;
      await move(sites, second, LAST_RELEASE);
      const others = first.cluster.members.filter((member) => member !== upgraded);
      await unnoticed(first, () => move(sites, first, THIS_BUILD, others));
      await untilScheduledBackup(first);
      await first.command("site", "handover");
      await expectAllIsThere(sites, second);
      await old(second, "site", "handover");
      await expectAllIsThere(sites, first);
    });

    part("all are upgraded, and all go back", async (sites) => {
      const { first, second } = sites;
      await move(sites, second, THIS_BUILD);
      await expectAllIsThere(sites, first);
      await unnoticed(first, () => move(sites, first, LAST_RELEASE));
      await move(sites, second, LAST_RELEASE);
      // The newest backup is of this build here, and of the old release in the next rehearsal.
      await old(first, "backup", "rehearse");
      await untilScheduledBackup(first);
      await expectAllIsThere(sites, first);
    });

    part("one site finishes its upgrade, and the old release follows it from the other", async (sites) => {
      const { first, second } = sites;
      await move(sites, first, THIS_BUILD);
      await finishUpgrade(
        first,
        installed,
        LAST_RELEASE,
        defined((await first.standbys())[0], "there are standbys"),
      );
      await second.untilOfRelease(second.anyMember, nameOf(LAST_RELEASE));
      await first.command("backup", "rehearse");
      await first.command("site", "handover");
      await expectAllIsThere(sites, second);
    });

    part("the other site finishes, too", async (sites) => {
      const { first, second } = sites;
      await move(sites, second, THIS_BUILD);
      await finishUpgrade(
        second,
        installed,
        LAST_RELEASE,
        defined((await second.standbys())[0], "there are standbys"),
      );
      await second.command("site", "handover");
      await expectAllIsThere(sites, first);
    });
  },
  NamespaceNetwork.refusal() ?? whyNoPgBouncer() ?? whyNoHistory(LAST_RELEASE),
);
