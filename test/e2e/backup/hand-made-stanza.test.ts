/** A stanza and commands that were made by the manual of release 0.4.0 go through the migration, and the stanza is never begun again. */
import { afterAll, expect } from "bun:test";
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import {
  addPgBackRest,
  commandOf as callOf,
  DEBIANS,
  makeOwned,
  PGBACKREST,
  pgbackrest,
} from "../../support/backup/backup-tools.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_4_0 as OLD, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, stopMember } from "../../support/releases/upgrade-steps.ts";
import { runBinary, testedBinary } from "../../support/tested-binary.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

function makeOld() {
  installed.replace(releasedBinary(OLD));
  const cluster = makeCluster(1, DEBIANS, undefined, installed.path);
  addPgBackRest(cluster);
  return cluster;
}

describeLife(
  `a stanza from release ${OLD.version}, with pgBackRest`,
  makeOld,
  (part) => {
    part("is not begun again under an empty mount point after the migration", async (life) => {
      const { cluster } = life;
      const repository = join(cluster.root, "pgbackrest-repo1-path");
      await life.bringUp();
      const member = await life.primary();
      pgbackrest(life, member, "stanza-create");
      const push = `archive_command=${callOf(life)} --pg1-path=${member.dataDirectory} archive-push %p`;
      await commandOf(OLD, life, "config", "set", "archive_mode=on", push, "--restart");
      await cluster.killEverything(member);
      installed.replace(testedBinary());
      expect(
        await runBinary(installed.path, "upgrade", "migrate", "--config", member.configPath),
      ).toMatchObject({ exitCode: 0 });
      await cluster.start(member);
      await life.untilWhole();
      const archiveOne = async () => {
        await life.sql(member, "create table t (); drop table t");
        const wal = await life.sql(member, "select pg_walfile_name(pg_switch_wal() - 1)");
        await life.until(`${wal} is archived`, async () =>
          readdirSync(repository, { recursive: true }).join().includes(wal),
        );
      };
      await archiveOne();

      await stopMember(member);
      renameSync(repository, `${repository}.away`);
      makeOwned(repository);
      await cluster.start(member);
      await life.seen(
        "the member has looked",
        ({ warnings }) =>
          warnings.some(({ code }) => code === "stanza-unusable") || readdirSync(repository).length > 0,
      );
      expect(readdirSync(repository)).toEqual([]);
      renameSync(`${repository}.away`, repository);
      await life.seen("the warning ends", ({ warnings }) =>
        warnings.every(({ code }) => code !== "stanza-unusable"),
      );
    });
  },
  PGBACKREST.refusal ?? whyNoHistory(OLD),
);
