/** Old clusters get to this build although hosts are missing, all hosts are lost, or the way leads through the previous release. */
import { afterAll, expect } from "bun:test";
import { readFileSync } from "node:fs";
import { defined } from "../../../src/base/assert.ts";
import { EXIT } from "../../../src/cli/client/exit-code.ts";
import { OLDER_RELEASE_REMEDY } from "../../../src/cluster/feature-level.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { ROWS, recovered, wipe, writeArchived } from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { DROPPED, fillOldCluster, makeOldCluster } from "../../support/releases/old-cluster.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import {
  FIRST_RELEASE,
  LAST_RELEASE,
  nameOf,
  RELEASE_0_4_0,
  RELEASE_0_8_0,
  type Release,
  whyNoHistory,
} from "../../support/releases/releases.ts";
import {
  commandOf,
  migrateAndStart,
  moveMembers,
  runOnHost,
  stopHost,
} from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function describeOld(release: Release, title: string, tell: Parameters<typeof describeLife>[2]): void {
  describeLife(
    `a cluster of release ${release.version} ${title}`,
    () => makeOldCluster(release, installed),
    tell,
    whyNoHistory(release) ?? whyNoPgBouncer(),
  );
}

const allBut = ({ cluster }: ClusterLife, absent: LocalMember) =>
  cluster.members.filter((member) => member !== absent);

/** An empty host takes the member's name and addresses. */
async function replaceHost(life: ClusterLife, lost: LocalMember): Promise<void> {
  await wipe(life, [lost]);
  await life.command("member", "remove", lost.name, "--yes");
  await life.cluster.start(lost);
  await life.cluster.join(lost, await life.primary());
  await life.seen("it streams", ({ members }) =>
    members.some(({ name, state }) => name === lost.name && state === "streaming"),
  );
  await life.untilWhole();
}

for (const release of [FIRST_RELEASE, RELEASE_0_8_0]) {
  describeOld(release, "whose primary's host returns late from a power failure", (part) => {
    let late: LocalMember;

    part("the other two are migrated, and fail over with every acknowledged row", async (life) => {
      await life.bringUp();
      await life.startWriting();
      late = await life.primary();
      for (const member of life.cluster.members) life.cluster.freezeEverything(member);
      for (const member of life.cluster.members) await life.cluster.killEverything(member);
      await migrateAndStart(life, installed, allBut(life, late));
      await life.successorOf(late);
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("it boots with the old release, is refused, and takes no writes", async (life) => {
      installed.replace(releasedBinary(release));
      await life.cluster.start(late);
      await life.until("the others have refused it", async () =>
        allBut(life, late).some((member) =>
          readFileSync(member.logPath, "utf8").includes(OLDER_RELEASE_REMEDY),
        ),
      );
      await life.untilWritesGoOn(200);
      expect((await life.cluster.cluster(late))?.raft.leader ?? null).toBeNull();
      expect(await life.sql(late, "select pg_is_in_recovery()")).not.toBe("f");
      await life.expectNothingLost();
    });

    part("it is migrated while the others run, and becomes a standby", async (life) => {
      await stopHost(life, late);
      await migrateAndStart(life, installed, [late]);
      await life.untilWhole();
      await life.command("switchover", "--to", late.name);
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  });

  describeOld(release, "with asynchronous replication and a host that never returns", (part) => {
    let lost: LocalMember;

    part("the other two are migrated, and keep their primary and every row", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      await primary.api.patch("/v1/topology", {
        durability: { mode: "async", maxLagBytes: 16_777_216 },
        timing: { leaseMs: 20_000 },
      });
      await life.seen("it acknowledges alone", ({ reign }) => reign?.cohort.k === 0);
      await life.startWriting();
      lost = defined((await life.standbys())[0], "there are standbys");
      await life.cluster.killEverything(lost);
      await life.untilWritesGoOn();
      await Promise.all(allBut(life, lost).map((member) => stopHost(life, member)));
      await migrateAndStart(life, installed, allBut(life, lost));
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("a new host replaces the lost one", async (life) => {
      await replaceHost(life, lost);
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  });
}

for (const release of [RELEASE_0_4_0, RELEASE_0_8_0])
  describeOld(release, "that has lost all its hosts", (part) => {
    part(
      "is recovered from its backup by this build, with the token, and with its old drop disabled",
      async (life) => {
        await life.bringUp("orders");
        await fillOldCluster(life, release);
        await life.sql(await life.primary(), "create table ledger (entry int)");
        await writeArchived(life);
        await wipe(life, life.cluster.members);

        installed.replace(testedBinary());
        const host = life.cluster.member("m1");
        await life.cluster.start(host);
        await recovered(life, host, "--confirm");
        await life.seen("it takes writes or waits for standbys", ({ reign }) => reign?.primary === host.name);
        for (const member of allBut(life, host)) {
          await life.cluster.start(member);
          await life.cluster.join(member, host);
        }
        await life.seen("all have joined", ({ members }) => members.length === 3);
        await life.untilWhole();
        expect(await life.sql(host, ROWS)).toBe("1");
        expect(await life.command("token", "list")).toContain("ann");
        expect(await life.sql(host, `create database ${DROPPED}`)).toBe("");
        for (const name of ["later", "still_later"]) await life.command("database", "set", name);
        expect(await life.sql(host, "select 1", DROPPED)).toBe("1");
      },
    );
  });

describeOld(RELEASE_0_8_0, `that rolls through release ${LAST_RELEASE.version}`, (part) => {
  const inTurn = async (life: ClusterLife) => [...(await life.standbys()), await life.primary()];

  part("is refused until that upgrade is finished", async (life) => {
    await life.bringUp();
    await life.startWriting();
    await moveMembers(life, installed, LAST_RELEASE, await inTurn(life));
    const check = async () =>
      (await runOnHost(testedBinary(), await life.primary(), "upgrade", "migrate", "--check")).exitCode;
    expect(await check()).toBe(EXIT.refused);
    await life.seen("all are known to be upgraded", ({ members }) =>
      members.every(({ release }) => release === nameOf(LAST_RELEASE)),
    );
    await commandOf(LAST_RELEASE, life, "upgrade", "finish");
    await life.until("the host needs no migration", async () => (await check()) === 0);
  });

  part("then rolls on to this build, and a new member joins", async (life) => {
    await moveMembers(life, installed, null, await inTurn(life));
    await replaceHost(life, defined((await life.standbys())[0], "there are standbys"));
    await life.command("upgrade", "finish");
    await life.untilWritesGoOn();
    await life.expectNothingLost();
  });
});
