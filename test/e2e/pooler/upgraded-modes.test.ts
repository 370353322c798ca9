/** What the migration from release 0.8.0, whose default is transaction pooling, does to the pool mode. */
import { afterAll, expect } from "bun:test";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, modeSeen, untilPooled } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_8_0, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, migrateAndStart, stopHost } from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

const whyNot = whyNoPgBouncer() ?? whyNoHistory(RELEASE_0_8_0);
const m2 = (life: ClusterLife) => life.cluster.member("m2");

function makeOldCluster() {
  installed.replace(releasedBinary(RELEASE_0_8_0));
  const cluster = makeCluster(3, newestPostgres(), undefined, installed.path);
  cluster.addPooler(cluster.member("m2"), nextPort(), pgBouncerProgram());
  return cluster;
}

async function bringUpWithApp(life: ClusterLife): Promise<void> {
  await life.bringUp();
  const primary = await life.primary();
  await life.sql(primary, `CREATE ROLE ${APP.user} LOGIN PASSWORD '${APP.password}'`);
  await life.sql(primary, `CREATE DATABASE ${APP.database} OWNER ${APP.user}`);
}

async function migrate(life: ClusterLife): Promise<void> {
  await Promise.all(life.cluster.members.map((member) => stopHost(life, member)));
  await migrateAndStart(life, installed);
  await life.untilWhole();
}

const isWarned = async (life: ClusterLife) =>
  (await life.now()).warnings.some(({ code }) => code === "pooler-mode-unchosen");

describeLife(
  "a migration with a running pooler whose mode nobody has chosen",
  makeOldCluster,
  (part) => {
    part("leaves the pooler its mode and its warning", async (life) => {
      await bringUpWithApp(life);
      await untilPooled(life, [m2(life)]);
      const exported = await commandOf(RELEASE_0_8_0, life, "spec", "export");
      await migrate(life);
      const pooler = { mode: "transaction", poolSize: 20, maxClients: 1000, pauseTimeout: "2s" };
      expect(Bun.YAML.parse(await life.command("spec", "export"))).toEqual({
        ...(Bun.YAML.parse(exported) as object),
        pooler,
      });
      // This command waits until the pooler has the spec.
      await life.command("pooler", "set", "--max-clients", "500");
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["transaction", true]);
    });

    part("a choice ends the warning", async (life) => {
      await life.command("pooler", "set", "--mode", "session");
      expect([await modeSeen(m2(life)), await isWarned(life)]).toEqual(["session", false]);
    });
  },
  whyNot,
);
