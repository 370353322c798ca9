/** pgBackRest restores into a member's data directory, with the command of docs/backup-and-restore.md. `restore-ledger` has the other way. */
import { expect } from "bun:test";
import { commandOf, PGBACKREST, pgbackrest } from "../support/backup-tools.ts";
import { describeLife } from "../support/cluster-life.ts";

describeLife(
  "pgBackRest",
  PGBACKREST.makeCluster,
  (part) => {
    part("restores by hand, and the whole cluster gets a dropped table back", async (life) => {
      await life.bringUp();
      await life.startWriting();
      await PGBACKREST.setUp(life);
      const former = await life.primary();
      await life.sql(former, "create table orders as select generate_series(1, 1000) as number");
      await PGBACKREST.backUp(life);
      await life.sql(former, "insert into orders values (1001)");
      await life.sql(former, "select pg_create_restore_point('before')");
      await life.sql(former, "drop table orders");
      const wal = await life.sql(former, "select pg_walfile_name(pg_switch_wal())");
      await life.seen("it is archived", ({ archive }) => (archive?.lastWal ?? "") >= wal);
      await life.cluster.killEverything(former);
      await life.successorOf(former);
      await life.sql(await life.primary(), "select pg_switch_wal()");
      await life.seen("the next timeline is archived", ({ archive }) => (archive?.lastWal ?? "") > wal);

      const get = `--recovery-option=restore_command=${commandOf(life)} --pg1-path="$PWD" archive-get %f "%p"`;
      // The kill has left it, which a stop does not.
      Bun.spawnSync(["rm", `${former.dataDirectory}/postmaster.pid`]);
      pgbackrest(life, former, "--delta", "--type=name", "--target=before", get, "restore");
      await life.cluster.start(former);
      await life.until("it is recovered", async () =>
        (await life.command("restore", "status")).includes("ready"),
      );
      await life.command("restore", "adopt", former.name, "--yes");
      expect((await life.untilWhole()).warnings).toEqual([]);
      for (const member of life.cluster.members)
        await life.until(`${member.name} has the table`, async () => {
          return (await life.sql(member, "select count(*) from orders")) === "1001";
        });
      await life.untilWritesGoOn();
    });
  },
  PGBACKREST.refusal,
);
