/** A standby returns after two promotions in one segment, and the primary lacks the file of the timeline in between. */
import { expect } from "bun:test";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

const catalogWrittenAt = (life: ClusterLife, member: LocalMember) =>
  life.sql(member, "SELECT (pg_stat_file(pg_relation_filepath('pg_am'))).change");

/** Stops a standby, switches over and back, and returns the primary's file of the timeline in between. */
async function leaveBehind(life: ClusterLife, away: LocalMember): Promise<string> {
  const primary = await life.primary();
  const [other] = (await life.standbys()).filter(({ name }) => name !== away.name) as [LocalMember];
  await life.sql(primary, "SELECT pg_switch_wal()");
  await life.sql(primary, "CHECKPOINT");
  await life.command("member", "stop", away.name, "--yes");
  await life.command("switchover", other.name, "--yes");
  const name = await life.sql(other, "SELECT pg_walfile_name(pg_current_wal_lsn())");
  await life.command("switchover", primary.name, "--yes");
  return join(primary.dataDirectory, "pg_wal", name);
}

describeLife(
  "a standby that needs the file of a brief timeline",
  () => makeCluster(3),
  (part) => {
    part("follows as it is", async (life) => {
      await life.bringUp();
      const [away] = (await life.standbys()) as [LocalMember];
      const before = await catalogWrittenAt(life, away);
      rmSync(await leaveBehind(life, away));
      await life.command("member", "start", away.name, "--no-wait");
      await life.untilWhole();
      expect(await catalogWrittenAt(life, away)).toBe(before);
    });

    part("is cloned if the primary cannot make the file, and `status` names the cause", async (life) => {
      const [away] = (await life.standbys()) as [LocalMember];
      const before = await catalogWrittenAt(life, away);
      const file = await leaveBehind(life, away);
      // A directory in the place of the incomplete file makes each copy fail.
      mkdirSync(join(file, "..", "xlogtemp.0"));
      rmSync(file);
      await life.command("member", "start", away.name, "--no-wait");
      await life.seen("a warning names the cause", ({ warnings }) =>
        warnings.some(({ hint }) => hint.includes(`${away.name} needs a clone`)),
      );
      await life.untilWhole();
      expect(await catalogWrittenAt(life, away)).not.toBe(before);
    });
  },
);
