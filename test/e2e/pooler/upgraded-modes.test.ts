/** What a rolling upgrade from the previous release, whose default is transaction pooling, does to the pool mode. */
import { afterAll, expect } from "bun:test";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  modeSeen,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { LAST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import {
  commandOf,
  expectExportWithMode,
  moveMembers,
  stopMember,
} from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

const whyNot = whyNoPgBouncer() ?? whyNoHistory(LAST_RELEASE);
const m2 = (life: ClusterLife) => life.cluster.member("m2");

function makeOldCluster() {
  installed.replace(releasedBinary(LAST_RELEASE));
  return makeCluster(3, newestPostgres(), undefined, installed.path);
}

async function bringUpWithoutPoolers(life: ClusterLife): Promise<void> {
  await life.bringUp();
  const primary = await life.primary();
  await life.sql(primary, `CREATE ROLE ${APP.user} LOGIN PASSWORD '${APP.password}'`);
  await life.sql(primary, `CREATE DATABASE ${APP.database} OWNER ${APP.user}`);
}

async function addPooler(life: ClusterLife): Promise<void> {
  life.cluster.addPooler(m2(life), nextPort(), pgBouncerProgram());
  await stopMember(m2(life));
  await life.cluster.start(m2(life));
  await untilPooled(life, [m2(life)]);
}

async function upgradeMembers(life: ClusterLife): Promise<void> {
  await moveMembers(life, installed, null, [...(await life.standbys()), await life.primary()]);
}

async function finish(life: ClusterLife): Promise<void> {
  await life.until(
    "the upgrade is finished",
    async () => (await life.ask(m2(life), "upgrade", "finish")).exitCode === 0,
  );
  expect(JSON.parse(await life.command("upgrade", "show", "--output", "json"))).toMatchObject({
    featureLevel: 11,
  });
}

const isWarned = async (life: ClusterLife) =>
  (await life.now()).warnings.some(({ code }) => code === "pooler-mode-unchosen");

describeLife(
  "an upgrade with a running pooler whose mode nobody has chosen",
  () => {
    const cluster = makeOldCluster();
    cluster.addPooler(cluster.member("m2"), nextPort(), pgBouncerProgram());
    return cluster;
  },
  (part) => {
    part("finishes as usual, and the pooler keeps its mode, its clients and its warning", async (life) => {
      await bringUpWithoutPoolers(life);
      await untilPooled(life, [m2(life)]);
      const exported = await commandOf(LAST_RELEASE, life, "spec", "export");
      const client = new OpenSession(m2(life));
      expect(await client.ask("SELECT 1")).toBe("1");
      await upgradeMembers(life);
      expect(await life.command("spec", "export")).toBe(exported);
      expect(await modeSeen(m2(life))).toBe("transaction");
      await finish(life);
      expectExportWithMode(await life.command("spec", "export"), exported, "transaction");
      // This command waits until the pooler has the spec.
      await life.command("pooler", "set", "--max-clients", "500");
      expect([await modeSeen(m2(life)), await client.ask("SELECT 2"), await isWarned(life)]).toEqual([
        "transaction",
        "2",
        true,
      ]);
      await client.end();
    });

    part("a choice ends the warning", async (life) => {
      await life.command("pooler", "set", "--mode", "session");
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["session", false]);
    });
  },
  whyNot,
);

describeLife(
  "an upgrade without poolers",
  makeOldCluster,
  (part) => {
    let exported = "";

    part("stores session pooling, although the old export names transaction pooling", async (life) => {
      await bringUpWithoutPoolers(life);
      await commandOf(LAST_RELEASE, life, "pooler", "set", "--pool-size", "30");
      exported = await commandOf(LAST_RELEASE, life, "spec", "export");
      expect(exported).toContain("mode: transaction");
      await upgradeMembers(life);
      await finish(life);
      expect(await life.command("spec", "export")).toBe(
        exported.replace("mode: transaction", "mode: session"),
      );
    });

    part("that export is refused, and a first pooler has session pooling", async (life) => {
      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(file, exported);
      const refused = await life.ask(m2(life), "apply", "-f", file);
      expect(refused).toMatchObject({ exitCode: 3, stderr: expect.stringContaining("isModeChosen: true") });
      await addPooler(life);
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["session", false]);
    });
  },
  whyNot,
);

describeLife(
  "an upgrade that is not finished",
  makeOldCluster,
  (part) => {
    part("gives a first pooler session pooling", async (life) => {
      await bringUpWithoutPoolers(life);
      await upgradeMembers(life);
      await addPooler(life);
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["session", false]);
    });
  },
  whyNot,
);

describeLife(
  "a new cluster whose files choose transaction pooling with first-mode",
  () => {
    const cluster = makePooledCluster(2);
    for (const { configPath } of cluster.members) appendFileSync(configPath, 'first-mode = "transaction"\n');
    return cluster;
  },
  (part) => {
    part("has that mode, without a warning", async (life) => {
      await bringUpPooled(life, "chosen", null);
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["transaction", false]);
    });
  },
  whyNot,
);
