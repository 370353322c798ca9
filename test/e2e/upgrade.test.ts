/**
 * A cluster of the first release goes over to this build, member by member and under a writer, as an operator does it: the binary is
 * replaced, and the member started again. PostgreSQL never is, and what looks after it is of this build afterwards. Until the upgrade
 * is finished, the same steps lead back.
 */
import { afterAll, describe, expect } from "bun:test";
import { FEATURE_LEVEL } from "../../src/cluster/feature-level.ts";
import type { LocalCluster, LocalMember } from "../../src/demo/local-cluster.ts";
import { tryPort } from "../../src/main/try-port.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../support/cluster-life.ts";
import { InstalledBinary, testedRelease } from "../support/installed-binary.ts";
import { FIRST_RELEASE, releasedBinary, whyNoHistory } from "../support/released-binary.ts";
import { bareEnvironment, testedBinary } from "../support/tested-binary.ts";

/** A member is started again within it, on a busy machine too. */
const LEASE_MS = 20_000;

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOldCluster(): LocalCluster {
  installed.replace(releasedBinary(FIRST_RELEASE));
  return makeCluster(3, newestPostgres(), undefined, installed.path);
}

function supervisorsOf({ cluster }: ClusterLife): readonly (number | null)[] {
  return cluster.members.map((member) => cluster.supervisorPid(member));
}

async function stop(member: LocalMember): Promise<void> {
  member.process?.kill("SIGTERM");
  await member.process?.exited;
}

/** The first release cannot share it with the supervisor. */
function isApiPortFree({ host, apiPort }: LocalMember): boolean {
  return tryPort({ host: host.address, port: apiPort }) === null;
}

/** The way back is the same way. */
async function goBack(life: ClusterLife): Promise<void> {
  const postmasters = life.cluster.members.map((member) => life.cluster.postmasterPid(member));
  const primary = await life.primary();
  const standbys = await life.standbys();
  installed.replace(releasedBinary(FIRST_RELEASE));
  for (const member of [...standbys, primary]) {
    if (member === standbys.at(-1)) {
      await life.cluster.killMemberProcess(member);
      await life.until("the supervisor of a killed member frees the port", async () => isApiPortFree(member));
    } else {
      await stop(member);
      expect(isApiPortFree(member)).toBe(true);
    }
    await life.cluster.start(member);
    await life.untilWhole();
  }
  await life.untilWritesGoOn();
  expect(life.cluster.members.map((member) => life.cluster.postmasterPid(member))).toEqual(postmasters);
}

/** The standbys first. @returns the primary. */
async function upgrade(life: ClusterLife): Promise<LocalMember> {
  const release = await testedRelease();
  const primary = await life.primary();
  const postmasters = life.cluster.members.map((member) => life.cluster.postmasterPid(member));
  expect(postmasters).not.toContain(null);
  installed.replace(testedBinary());
  for (const member of [...(await life.standbys()), primary]) {
    await stop(member);
    await life.cluster.start(member);
    await life.untilOfRelease(member, release);
    await life.untilWhole();
    if (member === primary) continue;
    const { stdout } = await life.ask(member, "status");
    expect(stdout).toContain("Members run different releases: ");
  }
  await life.seen("nobody is warned any more", ({ warnings }) => warnings.length === 0);
  await life.untilWritesGoOn();

  expect(life.cluster.members.map((member) => life.cluster.postmasterPid(member))).toEqual(postmasters);
  const { reign, failoverCount } = await life.now();
  expect(reign).toMatchObject({ epoch: 1, primary: primary.name });
  expect(failoverCount).toBe(0);
  await life.expectNothingLost();
  return primary;
}

const noHistory = whyNoHistory(FIRST_RELEASE);

describe("an upgrade from the first release", () => {
  describeLife(
    "with quorum durability",
    makeOldCluster,
    (part) => {
      part("restarts no PostgreSQL and replaces each supervisor", async (life) => {
        await life.bringUp();
        await life.startWriting();
        const supervisors = supervisorsOf(life);
        await upgrade(life);
        for (const pid of supervisorsOf(life)) expect(supervisors).not.toContain(pid);
      });

      part("can be reverted and repeated", async (life) => {
        await goBack(life);
        const primary = await life.primary();
        expect((await life.ask(primary, "member", "list")).stdout).toContain("0.2.0");
        await upgrade(life);
      });

      part("is finished by an operator; then the first release refuses to start", async (life) => {
        const [standby] = await life.standbys();
        if (standby === undefined) throw new Error("there are standbys");
        expect((await life.ask(standby, "status")).stdout).toContain("a downgrade is possible until");
        const finished = await life.ask(standby, "upgrade", "finish", "--output", "json");
        expect(JSON.parse(finished.stdout)).toMatchObject({ featureLevel: FEATURE_LEVEL, finishesAt: null });
        await life.untilWhole();
        installed.replace(releasedBinary(FIRST_RELEASE));
        await stop(standby);
        const old = Bun.spawn(
          [...standby.host.enter, installed.path, "run", "--config", standby.configPath],
          {
            env: bareEnvironment(),
            stdout: "ignore",
            stderr: "pipe",
          },
        );
        expect(await old.stderr.text()).toContain(`has agreed on feature level ${FEATURE_LEVEL}`);
        expect(await old.exited).not.toBe(0);
        installed.replace(testedBinary());
        await life.cluster.start(standby);
        await life.untilWhole();
        await life.expectNothingLost();
      });
    },
    noHistory,
  );

  describeLife(
    "with a primary under a lease",
    makeOldCluster,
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
          installed.remove();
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
    noHistory,
  );
});
