/** A role that the rules reject stays out, whatever happens to their test. The clusters have WAL segments of 64 MB. */
import { afterAll, expect } from "bun:test";
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { configDirectoryOf, runAs, startOldPrimary } from "../../support/adopt/old-servers.ts";
import {
  type ClusterLife,
  describeLife,
  makeCluster,
  newestPostgres,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_6_0, whyNoHistory } from "../../support/releases/releases.ts";
import { migrateAndStart, stopHost } from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const RULES = "host all former all reject\nhost all all 127.0.0.1/32 scram-sha-256\n";
const ROLES = "CREATE ROLE app LOGIN PASSWORD 'trial'; CREATE ROLE former LOGIN PASSWORD 'trial'";

/** The roles that can log in over TCP. */
function admittedOn(life: ClusterLife, { postgresPort }: LocalMember): string {
  const logsIn = (user: string) => {
    const place = `host=127.0.0.1 port=${postgresPort} user=${user} password=trial dbname=postgres`;
    try {
      return runAs(life, "psql", "-XAtqwc", "SELECT 1", place) === "1";
    } catch (error) {
      if (!/FATAL/.test(String(error))) throw error;
      return false;
    }
  };
  return ["app", "former"].filter(logsIn).join();
}

async function untilAllAdmit(life: ClusterLife, roles: string): Promise<void> {
  await life.until(`every member admits ${roles}`, async () =>
    life.cluster.members.every((member) => admittedOn(life, member) === roles),
  );
}

/** Runs a command while there is no primary yet. */
async function succeedOnFirst(life: ClusterLife, ...args: string[]): Promise<void> {
  expect(await life.ask(life.cluster.member("m1"), ...args)).toMatchObject({ exitCode: 0 });
}

async function initializeWithRules(life: ClusterLife): Promise<void> {
  await life.form();
  const file = join(life.cluster.root, "spec.yaml");
  const rules = [
    { type: "host", databases: ["all"], users: ["former"], address: "all", method: "reject" },
    { type: "host", databases: ["all"], users: ["all"], address: "all", method: "scram-sha-256" },
  ];
  // The second member misses this test of the rules, so it has to test them with the cluster's data.
  const late = life.cluster.member("m2");
  await life.cluster.killEverything(late);
  writeFileSync(file, JSON.stringify({ access: { rules } }), { mode: 0o644 });
  await succeedOnFirst(life, "apply", "--file", file);
  await life.cluster.start(late);
  await life.seen("all answer", ({ members }) => members.every(({ state }) => state === "empty"));
  await succeedOnFirst(life, "init", "--wal-segment-mb", "64");
  await life.untilWhole();
  await life.sql(await life.primary(), ROLES);
}

describeLife(
  "a takeover",
  () => makeCluster(1),
  (part) => {
    part("stops nothing while PostgreSQL rejects a rule", async (life) => {
      const member = life.cluster.member("m1");
      startOldPrimary(life, member, `local all all trust\n${RULES}`, { initdbOptions: ["--wal-segsize=64"] });
      await life.sql(member, ROLES);
      await life.form();
      await life.seen("the server is found", ({ members }) => members[0]?.state === "foreign-data");
      const file = join(configDirectoryOf(member), "pg_hba.conf");
      const [good, pid] = [readFileSync(file), life.cluster.postmasterPid(member)];
      appendFileSync(file, "host all all all ldap ldapserver=127.0.0.1\n");
      const refused = await life.ask(member, "adopt", "m1", "--yes");
      expect([refused.exitCode, life.cluster.postmasterPid(member)]).toEqual([3, pid]);
      expect(refused.stderr).toMatch(/ldapbasedn|not supported by this build/);
      writeFileSync(file, good);
    });

    part("keeps the rules", async (life) => {
      await succeedOnFirst(life, "adopt", "m1", "--yes");
      expect(admittedOn(life, life.cluster.member("m1"))).toBe("app");
    });

    part("they outlast the loss of the supervisor's record", async (life) => {
      const member = life.cluster.member("m1");
      const pid = life.cluster.supervisorPid(member) ?? expect.unreachable();
      rmSync(join(stateDirectoryOf(member), "access.json"));
      process.kill(pid, "SIGKILL");
      await life.until("a new supervisor has checked the rules", async () => {
        expect(admittedOn(life, member)).toBe("app");
        return Bun.file(join(stateDirectoryOf(member), "access.json")).exists();
      });
      expect(admittedOn(life, member)).toBe("app");
    });
  },
);

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOld() {
  installed.replace(releasedBinary(RELEASE_0_6_0));
  return makeCluster(3, newestPostgres(), undefined, installed.path);
}

describeLife(
  "a cluster of release 0.6.0, in which a member has fallen back to the default rules",
  makeOld,
  (part) => {
    part("gets its own rules by the upgrade", async (life) => {
      await initializeWithRules(life);
      const open = life.cluster.member("m2");
      await life.until("the fault shows", async () => admittedOn(life, open) === "app,former");
      for (const member of life.cluster.members) await stopHost(life, member);
      await migrateAndStart(life, installed);
      await life.untilWhole();
      await untilAllAdmit(life, "app");
      await life.seen("no warning is left", ({ warnings }) =>
        warnings.every(({ code }) => code !== "rules-not-in-force"),
      );
    });
  },
  whyNoHistory(RELEASE_0_6_0),
);
