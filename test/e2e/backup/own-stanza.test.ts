/** The spec names a stanza, and guacamole does the rest, on two linked sites. pgBackRest's file has nothing but the repository. */
import { expect } from "bun:test";
import { appendFileSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { MemberHost } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { DEBIANS, makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { makeCluster } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const fileOf = ({ cluster }: Site) => join(cluster.root, "pgbackrest.conf");
const repositoryOf = ({ cluster }: Site) => join(cluster.root, "repository");

/** The variables stand for what each real host has in its own `/etc` and `/tmp`. */
function makeSite(shared: readonly MemberHost[]) {
  const hosts = shared.map((host) => ({ ...host, enter: [...host.enter] }));
  const cluster = makeCluster(hosts.length, DEBIANS, hosts);
  for (const [at, { directory }] of cluster.members.entries())
    hosts[at]?.enter.push(
      "env",
      `PGBACKREST_CONFIG=${join(cluster.root, "pgbackrest.conf")}`,
      `PGBACKREST_LOCK_PATH=${makeOwned(join(directory, "pgbackrest-lock"))}`,
      "PGBACKREST_LOG_LEVEL_FILE=off",
      "PGBACKREST_COMPRESS_TYPE=lz4",
    );
  return cluster;
}

function untilWarned(site: Site, code: string, words?: string) {
  return site.seen(`the warning ${code} of ${site.name} is: ${words}`, ({ warnings }) => {
    const found = warnings.filter((each) => each.code === code);
    return words === undefined ? found.length === 0 : found.some(({ text }) => text.includes(words));
  });
}

async function backupsOf(site: Site) {
  return (JSON.parse(await site.command("backup", "list", "-o", "json")) as BackupsDocument).backups;
}

/** A small backup may be complete before the warning that it is owed is seen. */
async function untilOwedBackup(site: Site, count: number): Promise<void> {
  await site.until(`${site.name} has ${count} backups`, async () => (await backupsOf(site)).length === count);
  await untilWarned(site, "backup-outdated");
}

describeStory(
  "a stanza that only the spec names, with pgBackRest",
  () => new TwoSites(2, makeSite),
  (part) => {
    part("a failure to create it is told in pgBackRest's words, and tried again", async (sites) => {
      const { first, second } = sites;
      for (const site of sites.sites)
        writeFileSync(fileOf(site), `[global]\nrepo1-path=${repositoryOf(site)}\n`);
      // The first site's hosts name no tool at all.
      for (const { configPath } of second.cluster.members)
        appendFileSync(configPath, '\n[backup]\ntool = "pgbackrest"\n');
      makeOwned(repositoryOf(second));
      writeFileSync(repositoryOf(first), "");
      await sites.bringUp();
      const set = await first.command("backup", "set", "--archive-stanza", "east", "--full", "0 0 29 2 *");
      expect(set).toContain("Not a directory");
      await untilWarned(first, "stanza-unusable", "Not a directory");
      await first.command("restart", "--allow-stall");
      renameSync(repositoryOf(first), `${repositoryOf(first)}.file`);
      makeOwned(repositoryOf(first));
      await untilWarned(first, "stanza-unusable");
    });

    part("the first backup is made and rehearsed, and no attempt fails", async ({ first }) => {
      const { backup, rehearsal } = await first.seen(
        "a rehearsal has ended",
        ({ rehearsal }) => rehearsal != null,
      );
      expect([backup?.failed, rehearsal?.failed]).toEqual([null, null]);
      const backups = await backupsOf(first);
      expect(backups).toHaveLength(1);
      expect(rehearsal?.succeeded?.text).toContain(
        wording("rehearse-was-recovered-to-restore-point", backups[0]?.name),
      );
      const operations = await first.client.get("/v1/operations");
      expect(operations.filter(({ status }) => status === "failed")).toEqual([]);
      await untilWarned(first, "archive-failing");
    });

    part("a site that follows creates its own", async (sites) => {
      const { second } = sites;
      await second.command(...(await sites.invitation()));
      await second.command("config", "set", "archive_timeout=2s");
      await second.command("backup", "set", "--archive-stanza", "west");
      await second.command("restart");
      const info = join(repositoryOf(second), "backup/west/backup.info");
      await second.until("the stanza exists", async () => existsSync(info));
      await sites.untilSettled();
    });

    part("it makes a full backup when it takes over, without a schedule", async (sites) => {
      const { first, second } = sites;
      await first.command("site", "handover", "--yes");
      await untilOwedBackup(second, 1);
      expect((await backupsOf(second)).map(({ type }) => type)).toEqual(["full"]);
      await second.seen("the present can be restored", ({ archive }) => archive?.restorable != null);
      await sites.untilSettled();
    });

    part("no second repository is begun where the first is not mounted", async ({ first }) => {
      const repository = repositoryOf(first);
      renameSync(repository, `${repository}.away`);
      makeOwned(repository);
      const head = await first.memberAs("source");
      await first.cluster.killMemberProcess(head);
      await first.cluster.start(head);
      await untilWarned(first, "stanza-unusable", wording("has-had-it-and-lacks"));
      expect(readdirSync(repository)).toEqual([]);
      renameSync(`${repository}.away`, repository);
      await untilWarned(first, "stanza-unusable");
    });

    part("the way back has a new full backup, too", async (sites) => {
      const { first, second } = sites;
      await sites.untilSettled();
      await second.command("site", "handover", "--yes");
      await untilOwedBackup(first, 2);
      expect((await backupsOf(first)).map(({ type }) => type)).toEqual(["full", "full"]);
      await first.command("backup", "rehearse");
      await sites.untilSettled();
    });

    part("another cluster's stanza is left as it is", async ({ first }) => {
      const repository = repositoryOf(first);
      const other = join(makeOwned(join(first.cluster.root, "other")), "data");
      const { uid, gid } = postgresUser();
      const run = (...command: string[]) =>
        expect(Bun.spawnSync(command, { uid, gid, cwd: "/", env: bareEnvironment() }).exitCode).toBe(0);
      run(join(first.binDirectory, "initdb"), "--no-sync", other);
      const places = [`--pg1-path=${other}`, `--repo1-path=${repository}`, `--lock-path=${other}`];
      run(
        "pgbackrest",
        "--no-config",
        "--log-level-file=off",
        "--stanza=other",
        "--no-online",
        ...places,
        "stanza-create",
      );
      const info = () => readFileSync(join(repository, "archive/other/archive.info"), "utf8");
      const before = info();
      await first.command("backup", "set", "--archive-stanza", "other");
      await untilWarned(first, "stanza-unusable", wording("belongs-to-another-cluster"));
      expect(info()).toBe(before);
    });
  },
  PGBACKREST.refusal,
);
