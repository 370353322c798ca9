/** Two sites of release 0.4.0, of which the one that follows has a company's certificates, are upgraded one after the other, and unlinked. */
import { afterAll, expect } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { MemberHost } from "../../../src/demo/local-cluster.ts";
import { makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { ALL_KEYS, nameFiles, putFiles, whoIs } from "../../support/identity/company-hosts.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_4_0 as OLD, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, moveMembers } from "../../support/releases/upgrade-steps.ts";
import { expectNewStream, passfileOf } from "../../support/site/member-streams.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOldSite(hosts: readonly MemberHost[]) {
  installed.replace(releasedBinary(OLD));
  return makeCluster(2, undefined, hosts, installed.path);
}

function upgrade(sites: TwoSites, site: Site): Promise<void> {
  return moveMembers(site, installed, null, site.cluster.members, () => sites.untilSettled());
}

function finish(site: Site): Promise<void> {
  return site.until(
    `${site.name} finishes`,
    async () => (await site.run("upgrade", "finish")).exitCode === 0,
  );
}

/** As the head of this site has it. */
async function linkPasswordOf(site: Site): Promise<string> {
  const directory = stateDirectoryOf(await site.memberAs("source"));
  const [file = ""] = readdirSync(directory).filter((name) => /^upstream-\d+\.pass$/.test(name));
  return readFileSync(join(directory, file), "utf8").trim().replace("*:*:*:*:", "");
}

describeStory(
  `sites of release ${OLD.version} with a company's certificates`,
  () => new TwoSites(2, makeOldSite),
  (part) => {
    part("the site that has them hands over", async (sites) => {
      const { first, second } = sites;
      const ca = new CompanyCa(join(first.cluster.member("m1").directory, "ca"));
      for (const member of first.cluster.members) {
        putFiles(member, ca);
        nameFiles(member, ALL_KEYS);
      }
      await sites.bringUp();
      await second.until(
        "it follows",
        async () => (await second.run(...(await sites.invitation()))).exitCode === 0,
      );
      await sites.untilSettled();
      await commandOf(OLD, first, "site", "handover");
      expect(await sites.untilSettled()).toBe(second);
    });

    part("its password stays while it is upgraded, and the other site is not", async (sites) => {
      const { first } = sites;
      const password = passfileOf(first.anyMember);
      await upgrade(sites, first);
      for (const step of [async () => {}, finish]) {
        await step(first);
        expect((await first.run("certificates", "rotate-authority")).stderr).toContain("password");
        await expectNewStream(first);
      }
      expect(passfileOf(first.anyMember)).toBe(password);
    });

    part("both have the same once the other has finished", async (sites) => {
      const { first, second } = sites;
      await upgrade(sites, second);
      await finish(second);
      const members = sites.sites.flatMap(({ cluster }) => cluster.members);
      await first.until("all have one password", async () => new Set(members.map(passfileOf)).size === 1);
      for (const site of sites.sites) await expectNewStream(site);
    });

    part("the site that writes removes a member, and hands over", async (sites) => {
      const { first, second } = sites;
      const password = passfileOf(first.anyMember);
      for (const standby of await second.standbys()) {
        // Either member may be the standby, and one that is removed cannot report the end of that.
        const removed = await second.ask(await second.primary(), "member", "remove", standby.name, "--yes");
        expect(removed).toMatchObject({
          exitCode: 0,
          stderr: expect.stringContaining(wording("no-write-has-to-wait")),
        });
        await second.cluster.killEverything(standby);
      }
      expect(passfileOf(second.anyMember)).toBe(password);
      await expectNewStream(first);
      await second.command("site", "handover");
      expect(await sites.untilSettled()).toBe(first);
      await expectNewStream(first);
    });

    part("after an unlink a standby that lags lets the other site in no more", async ({ first, second }) => {
      const password = await linkPasswordOf(second);
      for (const standby of await first.standbys()) {
        const login = `host=${standby.host.address} port=${standby.postgresPort} dbname=postgres user=guacamole_link password=${password} sslmode=require`;
        expect(await whoIs(first, login)).toBe("guacamole_link");
        const session = Bun.spawn([join(first.binDirectory, "psql"), "-Xw", `${login} replication=true`], {
          stdin: "pipe",
        });
        const count = () =>
          first.sql(standby, "SELECT count(*) FROM pg_stat_replication WHERE usename = 'guacamole_link'");
        await first.until("the session is there", async () => (await count()) === "1");
        await first.sql(standby, "SELECT pg_wal_replay_pause()");
        await first.command("site", "unlink", "--yes");
        await first.until("the session has ended", async () => (await count()) === "0");
        await first.until("it is refused", async () => (await whoIs(first, login)).includes("rejects"));
        expect(await first.sql(standby, "SELECT to_regrole('guacamole_link')")).toBe("guacamole_link");
        await first.sql(standby, "SELECT pg_wal_replay_resume()");
        session.kill();
      }
      await expectNewStream(first);
    });
  },
  NamespaceNetwork.refusal() ?? whyNoHistory(OLD),
);
