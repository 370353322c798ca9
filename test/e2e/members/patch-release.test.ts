/**
 * A cluster under a writer goes from the previous release straight to a patch, and then between that patch and the first release of its
 * line, in any order, before and after the upgrade is finished.
 */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { UpgradeDocument } from "../../../src/api/members/upgrade-routes.ts";
import { defined } from "../../../src/base/assert.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { buildReleaseLine, type ReleaseLine } from "../../support/releases/release-line.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { LAST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import { moveMembersTo } from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-patch-"));
const installed = new InstalledBinary(testedBinary());
let line: ReleaseLine;
afterAll(() => {
  installed.remove();
  rmSync(directory, { recursive: true });
});

const move = (life: ClusterLife, binary: string, ...members: readonly LocalMember[]) =>
  moveMembersTo(life, installed, binary, members, async () => {
    await life.untilWhole();
    await life.untilWritesGoOn();
  });

async function rolesOf(life: ClusterLife) {
  const [one, other] = await life.standbys();
  const why = "there are two standbys";
  return { primary: await life.primary(), one: defined(one, why), other: defined(other, why) };
}

async function upgradeOf(life: ClusterLife): Promise<UpgradeDocument> {
  return JSON.parse(await life.command("upgrade", "show", "--output", "json")) as UpgradeDocument;
}

/** Kills the primary's host, and brings it back with this binary. */
async function failOver(life: ClusterLife, binary: string): Promise<void> {
  const primary = await life.primary();
  await life.cluster.killEverything(primary);
  await life.successorOf(primary);
  await life.untilWritesGoOn();
  installed.replace(binary);
  await life.cluster.start(primary);
  await life.untilWhole();
  await life.expectNothingLost();
}

describeLife(
  "a patch release",
  () => {
    line = buildReleaseLine(directory);
    installed.replace(releasedBinary(LAST_RELEASE));
    return makeCluster(3, newestPostgres(), undefined, installed.path);
  },
  (part) => {
    part(`is reached straight from release ${LAST_RELEASE.version}`, async (life) => {
      await life.bringUp();
      await life.startWriting();
      const { primary, one, other } = await rolesOf(life);
      await move(life, line.patch, one, other, primary);
    });

    part("is taken back without moving the deadline for a downgrade", async (life) => {
      const { finishesAt } = await upgradeOf(life);
      expect(finishesAt).not.toBeNull();
      // The primary was upgraded last, so the deadline is counted from its start.
      await move(life, line.first, await life.primary());
      expect(await upgradeOf(life)).toMatchObject({ finishesAt, featureLevel: LAST_RELEASE.featureLevel });
    });

    part("lets the upgrade be finished while it runs on only some members", async (life) => {
      await life.command("upgrade", "finish");
      const { members, ...upgrade } = await upgradeOf(life);
      expect(upgrade).toEqual({ featureLevel: FEATURE_LEVEL, finishesAt: null });
      expect(new Set(members.map(({ release }) => release?.split(" ")[0])).size).toBe(2);
      await life.untilWhole();
      await life.untilNoWarning(/^(?!releases-differ)/);
    });

    part("takes over from a primary of the first release, and is taken back everywhere", async (life) => {
      const { primary, one, other } = await rolesOf(life);
      await move(life, line.first, primary);
      await move(life, line.patch, one, other);
      await failOver(life, line.first);
      await move(life, line.first, other, one);
      await life.untilNoWarning();
    });

    part("is installed on the primary first, and hands over to the first release", async (life) => {
      const { primary, one, other } = await rolesOf(life);
      await move(life, line.patch, primary);
      await life.command("config", "set", "work_mem=9MB");
      await failOver(life, line.patch);
      await move(life, line.patch, one, other);
      await life.untilNoWarning();
      for (const member of life.cluster.members) expect(await life.sql(member, "SHOW work_mem")).toBe("9MB");
    });

    part("has left the feature level alone, and lost no commit", async (life) => {
      expect(await upgradeOf(life)).toMatchObject({ featureLevel: FEATURE_LEVEL, finishesAt: null });
      const { members } = await life.now();
      expect(members.map(({ holdsCancels }) => holdsCancels)).toEqual([true, true, true]);
      await life.expectNothingLost();
    });
  },
  whyNoHistory(LAST_RELEASE),
);
