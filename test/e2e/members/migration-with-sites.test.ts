/** Two linked sites of an old release are migrated one after the other, under writers. */
import { afterAll, expect } from "bun:test";
import type { MemberHost } from "../../../src/demo/local-cluster.ts";
import { makeCluster, newestPostgres, socketOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_4_0, RELEASE_0_8_0, whyNoHistory } from "../../support/releases/releases.ts";
import { inOwnSession, migrateAndStart, stopHost } from "../../support/releases/upgrade-steps.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { runBinary, testedBinary } from "../../support/tested-binary.ts";

const SIZE = 2;

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

async function migrateSite(site: Site): Promise<void> {
  await Promise.all(site.cluster.members.map((member) => stopHost(site, member)));
  await migrateAndStart(site, installed);
}

async function expectAllIsThere(sites: TwoSites, writer: Site): Promise<void> {
  expect((await sites.untilSettled()).name).toBe(writer.name);
  await sites.untilWritesGoOn();
  await sites.expectNothingLost();
  for (const site of sites.sites) expect(await sites.lostOf(site, writer)).toEqual([]);
}

for (const [release, earlier] of [
  [RELEASE_0_4_0, "writing"],
  [RELEASE_0_8_0, "standby"],
] as const) {
  const makeSite = (hosts: readonly MemberHost[]) => {
    installed.replace(releasedBinary(release));
    return makeCluster(SIZE, newestPostgres(), hosts.map(inOwnSession), installed.path);
  };
  const earlierOf = ({ first, second }: TwoSites) => (earlier === "writing" ? first : second);

  describeStory(
    `the migration of two sites of release ${release.version}`,
    () => new TwoSites(SIZE, makeSite),
    (part) => {
      part("begins with a link", async (sites) => {
        await sites.bringUp();
        const socket = socketOf(sites.second.anyMember);
        const followed = await runBinary(
          releasedBinary(release),
          ...(await sites.invitation(releasedBinary(release))),
          "--socket",
          socket,
        );
        expect(followed).toMatchObject({ exitCode: 0 });
        await sites.startWriting();
        await expectAllIsThere(sites, sites.first);
      });

      part(
        `the ${earlier} site is migrated: WAL still flows, and no site switchover begins`,
        async (sites) => {
          await migrateSite(earlierOf(sites));
          await expectAllIsThere(sites, sites.first);
          const binary = earlier === "writing" ? testedBinary() : releasedBinary(release);
          const refused = await runBinary(
            binary,
            "site",
            "handover",
            "--socket",
            socketOf(sites.first.anyMember),
          );
          expect(refused.exitCode).not.toBe(0);
          await expectAllIsThere(sites, sites.first);
        },
      );

      part("the other site is migrated, and the primary role goes there and back", async (sites) => {
        const { first, second } = sites;
        await migrateSite(sites.otherThan(earlierOf(sites)));
        await expectAllIsThere(sites, first);
        for (const [from, to] of [
          [first, second],
          [second, first],
        ] as const) {
          await from.until(
            "the sites hear each other",
            async () => (await from.run("site", "handover", "--dry-run")).exitCode === 0,
          );
          await from.command("site", "handover");
          await expectAllIsThere(sites, to);
        }
      });
    },
    NamespaceNetwork.refusal() ?? whyNoHistory(release),
  );
}
