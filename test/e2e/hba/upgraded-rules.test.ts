/** An upgrade locks out no client that release 0.8.0 has admitted without TLS. */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_8_0, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, migrateAndStart, stopHost } from "../../support/releases/upgrade-steps.ts";
import { guacamole, testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOldCluster() {
  installed.replace(releasedBinary(RELEASE_0_8_0));
  const cluster = makeCluster(2, newestPostgres(), undefined, installed.path);
  cluster.addPooler(cluster.member("m1"), nextPort(), pgBouncerProgram());
  return cluster;
}

/** Returns what PostgreSQL and the pooler answer to a client on their own host that uses no TLS. */
function plainAnswers(life: ClusterLife): Promise<readonly string[]> {
  const m1 = life.cluster.member("m1");
  return Promise.all(
    [m1.postgresPort, m1.poolerPort].map(async (port) => {
      const more = `port=${port} sslmode=disable`;
      const { stdout, stderr } = await through(life, m1, "SELECT 'in'", { more });
      return `${stdout}${stderr}`;
    }),
  );
}

describeLife(
  `a cluster that release ${RELEASE_0_8_0.version} has formed with --require-tls`,
  makeOldCluster,
  (part) => {
    let [rules, exported] = ["", ""];

    async function expectRulesKept(life: ClusterLife): Promise<void> {
      expect(await life.command("hba", "show", "--text")).toBe(rules);
      expect(await plainAnswers(life)).toEqual(["in", "in"]);
    }

    part("keeps its rule for samehost through the migration", async (life) => {
      const m1 = life.cluster.member("m1");
      await life.bringUp("orders", { requireTls: true });
      await life.sql(await life.primary(), `CREATE ROLE ${APP.user} LOGIN PASSWORD '${APP.password}'`);
      await life.sql(await life.primary(), `CREATE DATABASE ${APP.database} OWNER ${APP.user}`);
      await untilPooled(life, [m1]);
      rules = await commandOf(RELEASE_0_8_0, life, "hba", "show", "--text");
      exported = await commandOf(RELEASE_0_8_0, life, "spec", "export");
      expect(rules).toContain("samehost");

      await Promise.all(life.cluster.members.map((member) => stopHost(life, member)));
      await migrateAndStart(life, installed);
      await life.untilWhole();
      await untilPooled(life, [m1]);
      await expectRulesKept(life);
    });

    part("keeps it through an edit, a reset and the export of that release", async (life) => {
      const file = join(life.cluster.root, "spec.yaml");
      writeFileSync(file, exported);
      for (const undo of [
        ["hba", "reset"],
        ["apply", "-f", file],
      ]) {
        await life.command("hba", "add", "host", "all", "nobody", "all", "reject");
        expect(await plainAnswers(life)).toEqual(["in", "in"]);
        await life.command(...undo);
        await expectRulesKept(life);
      }
    });

    part("requires TLS of all clients after the command that doctor prints", async (life) => {
      const { configPath } = life.cluster.member("m1");
      const tlsFinding = async () => {
        const { stdout } = await guacamole("doctor", "--config", configPath, "--output", "json");
        return (JSON.parse(stdout) as HostFinding[]).find(({ code }) => code === "tls");
      };
      const command = defined((await tlsFinding())?.command, "doctor names the rule");
      await life.command(...command.split(" ").slice(1));
      expect(await plainAnswers(life)).toEqual([
        expect.stringContaining("no encryption"),
        expect.stringContaining("SSL required"),
      ]);
      await untilPooled(life, [life.cluster.member("m1")]);
      expect(await tlsFinding()).toBeUndefined();
    });
  },
  whyNoPgBouncer() ?? whyNoHistory(RELEASE_0_8_0),
);
