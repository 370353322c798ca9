/**
 * A standby is cloned only if nothing else helps: for damaged data, but not for a fault of its host, and not for the file of a timeline between two
 * promotions in one segment.
 */
import { expect } from "bun:test";
import { mkdirSync, renameSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

const CLONES = "supervisor.clone.started";
const LOG_SETTINGS = "SELECT current_setting('lc_messages'), current_setting('log_destination')";
const ENDS = "supervisor.postmaster.exited";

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
  "standbys that cannot go on",
  () => makeCluster(3),
  (part) => {
    part(
      "keep their data while each start fails for a missing directory, and commits go on",
      async (life) => {
        await life.bringUp();
        // With these settings PostgreSQL says nothing that guacamole could read.
        await life.command("config", "set", "lc_messages=C.UTF-8", "log_destination=");
        await life.startWriting();
        const standbys = await life.standbys();
        const counts = (event: string) => standbys.map((each) => life.countEvents(each, event));
        const [clones, ends] = [counts(CLONES), counts(ENDS)];
        const move = (from: string, to: string) => {
          for (const { dataDirectory } of standbys)
            renameSync(join(dataDirectory, from), join(dataDirectory, to));
        };
        move("pg_twophase", "away");
        for (const standby of standbys) life.cluster.killPostmaster(standby);
        await life.until("each has failed a dozen times", async () =>
          counts(ENDS).every((count, index) => count > (ends[index] ?? 0) + 12),
        );
        const { warnings } = await life.seen("both are named", (seen) =>
          standbys.every(({ name }) =>
            seen.warnings.some(({ code, text }) => code === "start-refused" && text.startsWith(name)),
          ),
        );
        expect(warnings.find(({ code }) => code === "start-refused")?.text).toContain("pg_twophase");
        move("away", "pg_twophase");
        await life.untilWhole();
        await life.untilWritesGoOn();
        await life.expectNothingLost();
        for (const standby of standbys)
          await life.until(
            "it has the operator's settings again",
            async () => (await life.sql(standby, LOG_SETTINGS)) === "C.UTF-8|",
          );
        expect(counts(CLONES)).toEqual(clones);
      },
    );

    part("are cloned if PostgreSQL names damaged data", async (life) => {
      const [standby] = (await life.standbys()) as [LocalMember];
      const clones = life.countEvents(standby, CLONES);
      await life.command("member", "stop", standby.name);
      truncateSync(join(standby.dataDirectory, "pg_logical", "replorigin_checkpoint"), 2);
      const started = life.ask(standby, "member", "start", standby.name);
      await life.until("it is cloned", async () => life.countEvents(standby, CLONES) > clones);
      await started;
      await life.untilWhole();
      await life.expectNothingLost();
      await life.ledger.stop();
      await life.command("config", "reset", "lc_messages", "log_destination");
    });

    part("follow as they are if the primary lacks the file of a brief timeline", async (life) => {
      const [away] = (await life.standbys()) as [LocalMember];
      const before = await catalogWrittenAt(life, away);
      rmSync(await leaveBehind(life, away));
      await life.command("member", "start", away.name, "--no-wait");
      await life.untilWhole();
      expect(await catalogWrittenAt(life, away)).toBe(before);
    });

    part("are cloned if the primary cannot make that file, and `status` names the cause", async (life) => {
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
