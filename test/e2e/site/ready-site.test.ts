/** A following site says that it is ready only after a trial, keeps an archive of its own, and raises its limits before the writer. */
import { expect } from "bun:test";
import { chmodSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { addPgBackRest, DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { makeCluster } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const repositoryOf = ({ cluster }: Site) => join(cluster.root, "pgbackrest-repo1-path");
const filesOf = (site: Site) => readdirSync(repositoryOf(site), { recursive: true }).map(String);

/** Replaces the lines about the repository in pgBackRest's file. */
function useRepository({ cluster }: Site, path: string, passphrase: string): void {
  const file = join(cluster.root, "pgbackrest.conf");
  const lines = `[global]\nrepo1-path=${path}\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=${passphrase}\n`;
  writeFileSync(
    file,
    readFileSync(file, "utf8")
      .replaceAll(/^repo1-.*\n/gm, "")
      .replace("[global]\n", lines),
  );
}

/** Another path to the first site's repository. */
const aliasOf = ({ second }: TwoSites) => join(second.cluster.root, "alias");
const useOwn = (site: Site) => useRepository(site, repositoryOf(site), `${site.name}-phrase`);
const dryRun = ({ first }: TwoSites) => first.command("site", "handover", "--dry-run");

async function untilBothSay(sites: TwoSites, state: string, text: string): Promise<void> {
  for (const site of sites.sites)
    await site.seen(`${site.name} says ${state}: ${text}`, ({ site: seen, warnings }) => {
      const told = warnings.filter(({ code }) => code === "site-unready").map((each) => each.text);
      const isTold = state === "ready" ? told.length === 0 : told.join().includes(text);
      return seen?.readiness?.state === state && isTold;
    });
}

const onEach = (site: Site, text: string) =>
  Promise.all(site.cluster.members.map((each) => site.sql(each, text)));

describeStory(
  "a following site with pgBackRest",
  () => new TwoSites(2, (hosts) => makeCluster(2, DEBIANS, hosts)),
  (part) => {
    part("is not linked while it has the first site's repository, under whatever path", async (sites) => {
      const { first, second } = sites;
      for (const site of sites.sites) addPgBackRest(site.cluster);
      useOwn(first);
      symlinkSync(repositoryOf(first), aliasOf(sites));
      useRepository(second, aliasOf(sites), "east-phrase");
      await sites.bringUp();
      await first.command("backup", "set", "--archive-stanza", "orders");
      await first.command("restart", "--allow-stall");
      await first.until("the stanza is there", async () =>
        filesOf(first).includes("backup/orders/backup.info"),
      );
      await first.untilWhole();
      const invitation = await sites.invitation();
      const refused = await second.run(...invitation);
      expect(refused.stderr).toContain(wording("share-archive"));
      useOwn(second);
      await second.command(...invitation);
      await sites.untilSettled();
    });

    part("is not ready without an archive, and ready once that has taken a file", async (sites) => {
      const { second } = sites;
      await untilBothSay(
        sites,
        "lacking",
        wording(
          "cluster-of",
          wording("archive-as-subject"),
          "west",
          wording("would-not-do"),
          wording("writer-checks-on", "m1, m2", wording("none-is-in-force")),
        ),
      );
      await second.command("backup", "set", "--archive-stanza", "orders", "--restart");
      await untilBothSay(sites, "ready", "");
      expect(await second.command("site", "show")).toContain(wording("has-taken-file", "stanza orders"));
      expect(await dryRun(sites)).toContain(
        wording("site-take-over", "west", wording("link-commands-is-ready-to")),
      );
    });

    part("is not ready with a wrong passphrase, which a handover finds at once", async (sites) => {
      useRepository(sites.second, repositoryOf(sites.second), "wrong");
      const told = await dryRun(sites);
      expect(told).toContain(wording("repo-cipher-pass-or-repo"));
      expect(told).not.toContain(wording("is-ready-to"));
      await untilBothSay(sites, "lacking", wording("pgbackrest-cannot-read-repository"));
      useOwn(sites.second);
    });

    part(
      "is not ready with a repository that it can only read, and may be promoted all the same",
      async (sites) => {
        const { second } = sites;
        const stanza = join(repositoryOf(second), "archive", "orders", `${DEBIANS?.major}-1`);
        chmodSync(stanza, 0o500);
        expect(await dryRun(sites)).toContain("Permission denied");
        await untilBothSay(sites, "lacking", "Permission denied");
        const plan = await second.client.get("/v1/site/promotion", { deadlineMs: 60_000 });
        expect(plan.findings.join()).toContain("Permission denied");
        expect(plan.token).not.toBeNull();
        chmodSync(stanza, 0o750);
      },
    );

    part("gets no handover once it shares the archive", async (sites) => {
      useRepository(sites.second, aliasOf(sites), "east-phrase");
      const { exitCode, stderr } = await sites.first.run("site", "handover", "--yes");
      expect([exitCode, stderr]).toEqual([3, expect.stringContaining(wording("share-archive"))]);
      await untilBothSay(sites, "lacking", wording("share-archive"));
      useOwn(sites.second);
      expect(await dryRun(sites)).toContain(wording("take-over", wording("link-commands-is-ready-to")));
    });

    part(
      "restarts with a higher limit before the writer does, and takes a lower one first",
      async (sites) => {
        const { first, second } = sites;
        const told = await first.run("config", "set", "max_connections=150");
        expect(told.stdout + told.stderr).toContain(wording("site-has-less", "west"));
        await first.seen("a restart is pending", ({ members }) =>
          members.every((each) => each.pendingRestart.length > 0),
        );
        await first.command("restart", "--pending-only", "--allow-stall");
        expect(await onEach(second, "show max_connections")).toEqual(["150", "150"]);
        await sites.untilSettled();
        // Nobody has found the limit in the WAL first.
        for (const member of second.cluster.members)
          expect(second.countEvents(member, "supervisor.limits.raised")).toBe(0);
        await second.command("config", "set", "max_connections=120");
        await untilBothSay(sites, "lacking", wording("is-set-to-and-primary", "max_connections", "120"));
        await first.command("config", "set", "max_connections=120");
        await untilBothSay(sites, "ready", "");
        const { postgres } = (await second.client.get("/v1/spec")).spec;
        expect(JSON.stringify(postgres)).toMatch(/"max_connections":"?120/);
      },
    );

    part("archives after the handover, and has left one test file for each host", async (sites) => {
      const { first, second } = sites;
      await first.command("site", "handover", "--yes");
      expect(await sites.untilSettled()).toBe(second);
      const primary = await second.primary();
      await second.sql(primary, "create table t ()");
      const wal = await second.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
      await second.until(`${wal} is archived`, async () => filesOf(second).join().includes(wal));
      await untilBothSay(sites, "ready", "");
      expect(filesOf(second).filter((name) => /trial(?!.*tmp$)/.test(name))).toHaveLength(2);
    });
  },
  PGBACKREST.refusal,
);
