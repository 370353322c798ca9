/**
 * Each earlier release rotates passwords and exports its spec. Neither the upgrade nor that release's files may
 * lock anybody out whom no operator has locked, or let an ended password in again.
 */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RolesDocument } from "../../../src/api/roles/role-documents.ts";
import { SCRAM_ITERATIONS, scramVerifier } from "../../../src/base/scram.ts";
import { OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { LocalCluster } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import {
  chosenReleases,
  RELEASE_0_5_0,
  RELEASE_0_8_0,
  RELEASES,
  type Release,
  whyNoHistory,
} from "../../support/releases/releases.ts";
import { commandOf, migrateAndStart, moveMembers, stopHost } from "../../support/releases/upgrade-steps.ts";
import { bareEnvironment, testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

/** The roles of the operator's file, with their fields besides the password. */
const ROLES = {
  plain: { login: true },
  overlapping: { login: true },
  ended: { login: true },
  twice: { login: true },
  expiring: { login: true, validUntil: "2090-01-01T00:00:00Z" },
  unmarked: {},
  forgotten: { login: true },
  locked: { login: true },
};

/** The logins that work throughout. */
const OPEN = [
  ...["plain", "overlapping", "overlapping_a", "ended_a", "twice_a", "twice_b"],
  ...["expiring", "expiring_a", "unmarked_a", "forgotten", "forgotten_a"],
];

/** Releases before 0.8.0 let these logins in although an operator has locked their role. */
const LOCKED = ["locked_a"];

/** The logins that work once a file has lifted that lock during the overlap. */
const UNLOCKED = [...OPEN, ...LOCKED, "locked"];

function makeOldCluster(release: Release): LocalCluster {
  installed.replace(releasedBinary(release));
  return makeCluster(1, newestPostgres(), undefined, installed.path);
}

function writeFile({ cluster }: ClusterLife, name: string, text: string): string {
  const path = join(cluster.root, name);
  writeFileSync(path, text);
  return path;
}

/** Returns a role's first password as a spec file has it. Password files came with 0.5.0. */
async function passwordInFile(life: ClusterLife, { featureLevel }: Release, role: string) {
  const password = `first-of-${role}`;
  return featureLevel < RELEASE_0_5_0.featureLevel
    ? await scramVerifier(password, crypto.getRandomValues(new Uint8Array(16)), SCRAM_ITERATIONS)
    : { file: writeFile(life, `${role}.secret`, password) };
}

for (const release of chosenReleases(RELEASES)) {
  const passwords = new Map(Object.keys(ROLES).map((name) => [name, `first-of-${name}`]));
  const files = { original: "", exported: "" };
  const isRolled = release.featureLevel >= OLDEST_LEVEL;
  // Later releases refuse to forget a rotation whose logins still work.
  const canForget = release.featureLevel <= RELEASE_0_8_0.featureLevel;

  async function rotate(life: ClusterLife, role: string, overlapSeconds: number): Promise<void> {
    const password = `password-${crypto.randomUUID()}`;
    const { api } = await life.primary();
    const { login } = await api.post<{ readonly login: string }>(`/v1/access/roles/${role}/rotation`, {
      password,
      overlapSeconds,
    });
    passwords.set(login, password);
    await untilInForce(life);
  }

  async function expectOpen(life: ClusterLife, expected: readonly string[]): Promise<void> {
    await untilInForce(life);
    const { postgresPort } = await life.primary();
    const psql = join(life.binDirectory, "psql");
    const open = [...passwords].flatMap(([user, password]) => {
      const conninfo = `host=127.0.0.1 port=${postgresPort} user=${user} dbname=postgres`;
      const env = { ...bareEnvironment(), PGPASSWORD: password };
      return Bun.spawnSync([psql, "-Xwc", "SELECT", conninfo], { env }).success ? [user] : [];
    });
    expect(open.toSorted()).toEqual(expected.toSorted());
  }

  describeLife(
    `the roles of release ${release.version}`,
    () => makeOldCluster(release),
    (part) => {
      part("are declared, rotated and exported by that release", async (life) => {
        await life.bringUp();
        const roles = await Promise.all(
          Object.entries(ROLES).map(async ([name, fields]) => [
            name,
            { ...fields, password: await passwordInFile(life, release, name) },
          ]),
        );
        const spec = { declared: { roles: Object.fromEntries(roles) } };
        files.original = writeFile(life, "original.yaml", Bun.YAML.stringify(spec, null, 2));
        await commandOf(release, life, "apply", "-f", files.original);
        await untilInForce(life);
        for (const role of ["ended", "twice"]) await rotate(life, role, 0);
        for (const role of ["overlapping", "twice", "expiring", "unmarked", "forgotten", "locked"])
          await rotate(life, role, 86_400);
        if (canForget) await commandOf(release, life, "role", "overlap", "forgotten", "--forget");
        await commandOf(release, life, "role", "set", "locked", "--no-login");
        files.exported = writeFile(life, "exported.yaml", await commandOf(release, life, "spec", "export"));
        await expectOpen(
          life,
          release.featureLevel < RELEASE_0_8_0.featureLevel ? [...OPEN, ...LOCKED] : OPEN,
        );
      });

      part("log in as before after the upgrade, unless an operator has locked them", async (life) => {
        if (isRolled) await moveMembers(life, installed, null, life.cluster.members);
        else {
          await stopHost(life, life.cluster.member("m1"));
          await migrateAndStart(life, installed);
          await life.untilWhole();
        }
        await expectOpen(life, OPEN);
      });

      part(
        "stay as they are under the exported file, before and after the upgrade is finished",
        async (life) => {
          await life.command("apply", "-f", files.exported);
          await expectOpen(life, OPEN);
          if (!isRolled) return;
          await life.command("upgrade", "finish");
          await life.command("apply", "-f", files.exported);
          await expectOpen(life, OPEN);
        },
      );

      part("keep their rotations under the original file, which lifts the lock", async (life) => {
        await life.command("apply", "-f", files.original);
        await expectOpen(life, UNLOCKED);
      });

      if (!canForget) return;
      part("get a password without an expiry after a forgotten rotation", async (life) => {
        await rotate(life, "forgotten", 86_400);
        await expectOpen(life, UNLOCKED);
        const expiry =
          "SELECT coalesce(rolvaliduntil, 'infinity') FROM pg_roles WHERE rolname = 'forgotten_a'";
        expect(await life.sql(await life.primary(), expiry)).toBe("infinity");
      });
    },
    whyNoHistory(release),
  );
}

async function untilInForce(life: ClusterLife): Promise<void> {
  const { api } = await life.primary();
  await life.until("all roles are in force", async () =>
    (await api.get<RolesDocument>("/v1/access/roles")).roles.every(({ state }) => state === "in-force"),
  );
}
