/**
 * A cluster of each earlier release goes over to this build, member by member and under a writer, as an operator does it: the binary is
 * replaced, and the member started again. PostgreSQL never is, and what looks after it is of this build afterwards. Until the upgrade
 * is finished, the same steps lead back.
 */
import { afterAll, describe, expect } from "bun:test";
import { rmSync } from "node:fs";
import type { HostDocument } from "../../../src/api/status/host-documents.ts";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { listenErrorOf } from "../../../src/host/try-port.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { InstalledBinary, testedRelease } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import {
  chosenReleases,
  FIRST_RELEASE,
  nameOf,
  RELEASE_0_4_0,
  RELEASES,
  type Release,
  whyNoHistory,
} from "../../support/releases/releases.ts";
import { commandOf, finishUpgrade, postmastersOf, stopMember } from "../../support/releases/upgrade-steps.ts";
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

/** The first release cannot share it with the supervisor. */
function isApiPortFree({ host, apiPort }: LocalMember): boolean {
  return listenErrorOf({ host: host.address, port: apiPort }) === null;
}

/** The way back is the same way. */
async function goBack(life: ClusterLife, release: Release): Promise<void> {
  const postmasters = postmastersOf(life);
  const primary = await life.primary();
  const standbys = await life.standbys();
  const needsPort = release === FIRST_RELEASE;
  installed.replace(releasedBinary(release));
  for (const member of [...standbys, primary]) {
    if (needsPort && member === standbys.at(-1)) {
      await life.cluster.killMemberProcess(member);
      await life.until("the supervisor of a killed member frees the port", async () => isApiPortFree(member));
    } else {
      await stopMember(member);
      if (needsPort) expect(isApiPortFree(member)).toBe(true);
    }
    await life.cluster.start(member);
    if (!needsPort) await life.untilOfRelease(member, nameOf(release));
    await life.untilWhole();
  }
  await life.untilWritesGoOn();
  expect(postmastersOf(life)).toEqual(postmasters);
}

/** The standbys first. @returns the primary. */
async function upgrade(life: ClusterLife, from: Release): Promise<LocalMember> {
  const release = await testedRelease();
  const primary = await life.primary();
  const postmasters = postmastersOf(life);
  expect(postmasters).not.toContain(null);
  installed.replace(testedBinary());
  for (const member of [...(await life.standbys()), primary]) {
    await stopMember(member);
    await life.cluster.start(member);
    await life.untilOfRelease(member, release);
    await life.untilWhole();
    if (member === primary) continue;
    const { stdout } = await life.ask(member, "status");
    expect(stdout).toContain(wording("members-run-different-releases"));
    await life.until(
      "it hears the members of the old release, which report their links from 0.4.0 on",
      async () => {
        const hosts = await member.api.get<HostDocument[]>("/v1/hosts");
        const old = hosts.find((each) => each.member === primary.name);
        const isUnderstood =
          from.featureLevel < RELEASE_0_4_0.featureLevel
            ? old?.problem?.includes(wording("it-runs-release-before"))
            : old?.links.length === 2;
        const links = hosts.find((each) => each.member === member.name)?.links ?? [];
        return isUnderstood === true && links.filter(({ isHeard }) => isHeard).length === 2;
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

describe.each(chosenReleases(RELEASES))("an upgrade from release $version", (release) => {
  let exported = "";

  describeLife(
    "with quorum durability",
    () => makeOldCluster(release),
    (part) => {
      part("restarts no PostgreSQL and replaces each supervisor", async (life) => {
        await life.bringUp();
        await life.startWriting();
        exported = await commandOf(release, life, "spec", "export");
        const supervisors = supervisorsOf(life);
        await upgrade(life, release);
        expect(await life.command("spec", "export")).toBe(exported);
        for (const pid of supervisorsOf(life)) expect(supervisors).not.toContain(pid);
      });

      part("can be reverted and repeated", async (life) => {
        await goBack(life, release);
        const primary = await life.primary();
        expect((await life.ask(primary, "member", "list")).stdout).toContain(release.version);
        await upgrade(life, release);
      });

      part("is finished by an operator; then the old release refuses to start", async (life) => {
        const [standby] = await life.standbys();
        if (standby === undefined) throw new Error("there are standbys");
        await finishUpgrade(life, installed, release, standby);
        expect(await life.command("spec", "export")).toBe(exported);
        await life.expectNothingLost();
      });
    },
    whyNoHistory(release),
  );
});

// The first release is the hardest case under a lease, because its supervisor cannot hand over.
describe.each(chosenReleases(RELEASES, FIRST_RELEASE))("an upgrade from release $version", (release) => {
  describeLife(
    "with a primary under a lease",
    () => makeOldCluster(release),
    (part) => {
      part("restarts no PostgreSQL and replaces each supervisor", async (life) => {
        await life.bringUp();
        const primary = await life.primary();
        const durability = { mode: "async", maxLagBytes: 16_777_216 };
        await primary.api.patch("/v1/topology", { durability, timing: { leaseMs: LEASE_MS } });
        await life.seen("it acknowledges alone", ({ reign }) => reign?.cohort.k === 0);
        await life.startWriting();
        await upgrade(life, release);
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
    whyNoHistory(release),
  );
});
