/**
 * A cluster of the previous release goes over to this build, member by member and under a writer, as an operator does it: the binary is
 * replaced, and the member started again. PostgreSQL never is, and what looks after it is of this build afterwards. Until the upgrade
 * is finished, the same steps lead back.
 */
import { afterAll, expect } from "bun:test";
import { rmSync } from "node:fs";
import type { HostDocument } from "../../../src/api/status/host-documents.ts";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { InstalledBinary, testedRelease } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { LAST_RELEASE, type Release, whyNoHistory } from "../../support/releases/releases.ts";
import {
  commandOf,
  finishUpgrade,
  moveMembers,
  postmastersOf,
  stopMember,
} from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

/** A member is started again within it, on a busy machine too. */
const LEASE_MS = 20_000;

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOldCluster(release: Release): LocalCluster {
  installed.replace(releasedBinary(release));
  return makeCluster(3, newestPostgres(), undefined, installed.path);
}

function supervisorsOf({ cluster }: ClusterLife): readonly (number | null)[] {
  return cluster.members.map((member) => cluster.supervisorPid(member));
}

/** The standbys first. @returns the primary. */
async function upgrade(life: ClusterLife): Promise<LocalMember> {
  const tested = await testedRelease();
  const primary = await life.primary();
  const postmasters = postmastersOf(life);
  expect(postmasters).not.toContain(null);
  installed.replace(testedBinary());
  for (const member of [...(await life.standbys()), primary]) {
    await stopMember(member);
    await life.cluster.start(member);
    await life.untilOfRelease(member, tested);
    await life.untilWhole();
    if (member === primary) continue;
    const { stdout } = await life.ask(member, "status");
    expect(stdout).toContain(wording("members-run-different-releases"));
    await life.until(
      "it hears the members of the previous release, and their reports of their links",
      async () => {
        const hosts = await member.api.get<HostDocument[]>("/v1/hosts");
        const old = hosts.find((each) => each.member === primary.name);
        const links = hosts.find((each) => each.member === member.name)?.links ?? [];
        return old?.links.length === 2 && links.filter(({ isHeard }) => isHeard).length === 2;
      },
    );
  }
  await life.seen("nobody is warned any more", ({ warnings }) => warnings.length === 0);
  await life.untilWritesGoOn();

  expect(postmastersOf(life)).toEqual(postmasters);
  const { reign, failoverCount } = await life.now();
  expect(reign).toMatchObject({ epoch: 1, primary: primary.name });
  expect(failoverCount).toBe(0);
  await life.expectNothingLost();
  return primary;
}

let exported = "";

describeLife(
  `an upgrade from release ${LAST_RELEASE.version} with quorum durability`,
  () => makeOldCluster(LAST_RELEASE),
  (part) => {
    part("restarts no PostgreSQL and replaces each supervisor", async (life) => {
      await life.bringUp();
      await life.startWriting();
      exported = await commandOf(LAST_RELEASE, life, "spec", "export");
      const supervisors = supervisorsOf(life);
      await upgrade(life);
      expect(await life.command("spec", "export")).toBe(exported);
      for (const pid of supervisorsOf(life)) expect(supervisors).not.toContain(pid);
    });

    part("can be reverted and repeated", async (life) => {
      await moveMembers(life, installed, LAST_RELEASE, [...(await life.standbys()), await life.primary()]);
      await life.untilWritesGoOn();
      const primary = await life.primary();
      expect((await life.ask(primary, "member", "list")).stdout).toContain(LAST_RELEASE.version);
      await upgrade(life);
    });

    part("is finished by an operator; then the old release refuses to start", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there are standbys");
      await finishUpgrade(life, installed, LAST_RELEASE, standby);
      expect(await life.command("spec", "export")).toBe(exported);
      await life.expectNothingLost();
    });
  },
  whyNoHistory(LAST_RELEASE),
);

describeLife(
  `an upgrade from release ${LAST_RELEASE.version} with a primary under a lease`,
  () => makeOldCluster(LAST_RELEASE),
  (part) => {
    part("restarts no PostgreSQL and replaces each supervisor", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      const durability = { mode: "async", maxLagBytes: 16_777_216 };
      await primary.api.patch("/v1/topology", { durability, timing: { leaseMs: LEASE_MS } });
      await life.seen("it acknowledges alone", ({ reign }) => reign?.cohort.k === 0);
      await life.startWriting();
      await upgrade(life);
    });

    part(
      "keeps the lease in force: without its member PostgreSQL ends before another primary starts",
      async (life) => {
        const primary = await life.primary();
        const supervisor = life.cluster.supervisorPid(primary);
        // Otherwise a supervisor that runs as the member's user starts the member again.
        rmSync(installed.path);
        await life.cluster.killMemberProcess(primary);
        await life.until("PostgreSQL has ended", async () => life.cluster.postmasterPid(primary) === null);
        expect(life.cluster.supervisorPid(primary)).toBe(supervisor);
        // Said after PostgreSQL has ended: the disk that takes the log must not hold up the stop.
        await life.until(
          "the supervisor says why",
          async () => life.countEvents(primary, "supervisor.lease.ended") === 1,
        );
        await life.successorOf(primary);
      },
    );
  },
  whyNoHistory(LAST_RELEASE),
);
