/** Standbys replay the locks of the primary, and hold them after its crash. Whichever catalog that is, another primary takes writes. */

import { expect } from "bun:test";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { leaveOpen } from "../../support/open-transaction.ts";

/** A login reads these, so a lock on one of them would hide what a lock on any other does. */
const READ_AT_LOGIN = ["pg_authid", "pg_class", "pg_database", "pg_db_role_setting"];

/** The login or the query waits. */
async function isLocked(life: ClusterLife, standby: LocalMember, catalog: string): Promise<boolean> {
  const place = "postgres connect_timeout=2 options=-clock_timeout=100";
  return /timeout/.test(await life.sql(standby, `SELECT FROM pg_catalog.${catalog} LIMIT 0`, place));
}

describeLife(
  "a primary crashes with a catalog locked",
  () => makeCluster(3),
  (part) => {
    part("each shared catalog, and pg_class: nothing is lost, and nobody is cloned", async (life) => {
      await life.bringUp();
      await life.startWriting();
      const listed = await life.sql(
        await life.primary(),
        "SELECT relname FROM pg_class WHERE relisshared AND relkind = 'r' ORDER BY 1",
      );
      const others = listed.split("\n").filter((name) => !READ_AT_LOGIN.includes(name));
      expect(others).toContain("pg_tablespace");
      const clones = () =>
        life.cluster.members.map((each) => life.countEvents(each, "supervisor.clone.started"));
      const clonesBefore = clones();
      for (const catalogs of [...READ_AT_LOGIN.map((name) => [name]), others]) {
        const primary = await life.primary();
        const epoch = (await life.now()).reign?.epoch ?? 0;
        const standbys = await life.standbys();
        await life.untilWritesGoOn();
        // The switch sends the lock to the standbys, whatever the lock does to other sessions.
        await leaveOpen(life, primary, `LOCK TABLE ${catalogs}; DO $$ BEGIN PERFORM pg_switch_wal(); END $$`);
        for (const standby of standbys) {
          for (const catalog of catalogs)
            await life.until(`${standby.name} has the lock on ${catalog}`, () =>
              isLocked(life, standby, catalog),
            );
          if (catalogs === others) expect(await life.sql(standby, "SELECT 1")).toBe("1");
        }
        life.cluster.killPostmaster(primary);
        await life.seen(
          `writes go on after ${catalogs}`,
          (seen) => (seen.reign?.epoch ?? 0) > epoch && seen.isWritable,
        );
        await life.untilWhole();
      }
      await life.untilWritesGoOn();
      await life.expectNothingLost();
      expect(clones()).toEqual(clonesBefore);
    });

    part(
      "a standby whose replay a report holds up behind the lock is restarted when commits need it",
      async (life) => {
        await life.command("config", "set", "max_standby_streaming_delay=-1");
        const primary = await life.primary();
        const [held] = (await life.standbys()) as [LocalMember];
        await life.sql(primary, "CREATE TABLE reported (a int)");
        await life.until("the table is there", async () => (await life.sql(held, "TABLE reported")) === "");
        await leaveOpen(life, held, "LOCK TABLE reported IN ACCESS SHARE MODE");
        await leaveOpen(
          life,
          primary,
          "LOCK TABLE pg_authid, reported; DO $$ BEGIN PERFORM pg_switch_wal(); END $$",
        );
        await life.until(`${held.name} has the lock`, () => isLocked(life, held, "pg_authid"));
        await life.cluster.killEverything(primary);
        await life.successorOf(primary);
        await life.untilWritesGoOn();
        await life.expectNothingLost();
      },
    );
  },
);
