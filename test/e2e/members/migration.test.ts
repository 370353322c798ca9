/**
 * A cluster of each release before the previous one is stopped, migrated and started on this build, under a writer. Until the operator
 * asks for that, this build changes nothing.
 */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import { EXIT } from "../../../src/cli/client/exit-code.ts";
import { FEATURE_LEVEL, OLDER_RELEASE_REMEDY } from "../../../src/cluster/feature-level.ts";
import { writeArchived } from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { untilPooled } from "../../support/pooler/pooled-life.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import {
  DROPPED,
  expectOldExportHolds,
  fillOldCluster,
  hasBackups,
  hasPoolers,
  makeOldCluster,
} from "../../support/releases/old-cluster.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { chosenReleases, MIGRATED_RELEASES, whyNoHistory } from "../../support/releases/releases.ts";
import { hashesOfFiles } from "../../support/releases/stopped-cluster.ts";
import {
  commandOf,
  migrateAndStart,
  runOnHost,
  stopHost,
  stopMember,
} from "../../support/releases/upgrade-steps.ts";
import { guacamole, testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

const firstStandby = async (life: ClusterLife) => defined((await life.standbys())[0], "there are standbys");

for (const release of chosenReleases(MIGRATED_RELEASES, MIGRATED_RELEASES.at(-1)))
  describeLife(
    `the migration of a cluster of release ${release.version}`,
    () => makeOldCluster(release, installed),
    (part) => {
      let token = "";
      let exported = "";

      part("begins with roles, databases, a rule, a token, and what else the release has", async (life) => {
        await life.bringUp("orders");
        token = await fillOldCluster(life, release);
        await life.sql(await life.primary(), "create table ledger (entry int)");
        await life.startWriting();
      });

      part(
        "on one host of the running cluster this build changes no byte, and the old release comes back",
        async (life) => {
          const standby = await firstStandby(life);
          const postmaster = life.cluster.postmasterPid(standby);
          await stopMember(standby);
          installed.replace(testedBinary());
          const directory = join(standby.directory, "member");
          const before = hashesOfFiles(directory);
          const stderr = expect.stringContaining(OLDER_RELEASE_REMEDY);
          expect(await runOnHost(installed.path, standby, "run")).toMatchObject({
            exitCode: EXIT.failed,
            stderr,
          });
          expect(await runOnHost(installed.path, standby, "upgrade", "migrate", "--check")).toMatchObject({
            exitCode: EXIT.refused,
            stderr,
          });
          const refused = await runOnHost(installed.path, standby, "upgrade", "migrate");
          expect(refused.exitCode).not.toBe(0);
          for (const { name } of life.cluster.members.filter((member) => member !== standby))
            expect(refused.stderr).toContain(name);
          expect(hashesOfFiles(directory)).toEqual(before);

          installed.replace(releasedBinary(release));
          await life.cluster.start(standby);
          await life.untilWhole();
          expect(life.cluster.postmasterPid(standby)).toBe(postmaster);
          await life.untilWritesGoOn();
        },
      );

      part(
        "all hosts stop, one of them early, and are migrated once their supervisors have ended",
        async (life) => {
          const { cluster } = life;
          const behind = await firstStandby(life);
          await cluster.killEverything(behind);
          await commandOf(release, life, "database", "set", "missed");
          exported = await commandOf(release, life, "spec", "export");
          await life.untilWritesGoOn();
          const primary = await life.primary();
          const others = cluster.members.filter((member) => member !== behind);
          await Promise.all(others.map(stopMember));

          const refused = await runOnHost(testedBinary(), primary, "upgrade", "migrate");
          expect(refused.exitCode).not.toBe(0);
          expect(refused.stderr).toContain(`kill ${cluster.supervisorPid(primary)}`);
          for (const member of others) await stopHost(life, member);
          await migrateAndStart(life, installed);
          await life.untilWhole();
          await life.untilWritesGoOn();
          await life.expectNothingLost();
          expect(JSON.parse(await life.command("upgrade", "show", "-o", "json"))).toMatchObject({
            featureLevel: FEATURE_LEVEL,
          });
        },
      );

      part("the spec, the token and the poolers work as before, and a switchover succeeds", async (life) => {
        await expectOldExportHolds(life, exported);
        const { host, apiPort, directory } = await life.primary();
        const remote = [
          "--endpoint",
          `${host.address}:${apiPort}`,
          "--ca",
          join(directory, "member/tls/ca.crt"),
        ];
        expect(await guacamole("member", "list", ...remote, "--token", token)).toMatchObject({ exitCode: 0 });
        await life.command("switchover");
        await life.untilWhole();
        if (hasPoolers(release)) await untilPooled(life);
        await life.untilWritesGoOn();
        await life.expectNothingLost();
      });

      part("the old drop of a database spares a new database of that name", async (life) => {
        const primary = await life.primary();
        expect(await life.sql(primary, `create database ${DROPPED}`)).toBe("");
        // Each of these waits until the primary has gone through all declarations.
        for (const name of ["later", "still_later"]) await life.command("database", "set", name);
        expect(await life.sql(primary, "select 1", DROPPED)).toBe("1");
      });

      part("the old release refuses to start with the migrated store", async (life) => {
        const standby = await firstStandby(life);
        await stopHost(life, standby);
        const old = await runOnHost(releasedBinary(release), standby, "run");
        expect(old.exitCode).not.toBe(0);
        expect(old.stderr).toContain(`feature level ${FEATURE_LEVEL}`);
        await life.cluster.start(standby);
        await life.untilWhole();
      });

      if (hasBackups(release))
        part("the old release's backup is restored, with every acknowledged row", async (life) => {
          await life.ledger.stop();
          await writeArchived(life);
          const { backups } = JSON.parse(
            await life.command("backup", "list", "-o", "json"),
          ) as BackupsDocument;
          const { reign } = await life.now();
          await life.command("restore", "begin", "--latest", "--from", backups[0]?.path ?? "", "--yes");
          expect((await life.untilWhole()).reign?.epoch).toBeGreaterThan(reign?.epoch ?? 0);
          await life.expectNothingLost();
        });
    },
    whyNoHistory(release) ?? (hasPoolers(release) ? whyNoPgBouncer() : null),
  );
