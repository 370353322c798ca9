/**
 * WAL that the primary has no more: by default it keeps half a gigabyte of what its standbys have had, here nothing, so that a few
 * megabytes are enough.
 */

import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

/** Several segments. */
const FILL = "insert into filling select repeat('x', 1000) from generate_series(1, 40000)";

describeLife(
  "WAL that is gone from the primary",
  () => makeCluster(3),
  (part) => {
    part(
      "is not that of a stopped member, also after a switchover and a restart of guacamole",
      async (life) => {
        await life.bringUp();
        await life.startWriting();
        const primary = await life.primary();
        expect(await life.ask(primary, "config", "set", "wal_keep_size=0")).toMatchObject({ exitCode: 0 });
        await life.sql(primary, "create table filling (line text)");
        const [away, next] = await life.standbys();
        if (away === undefined || next === undefined) throw new Error("there are no two standbys");
        const clones = life.countEvents(away, "supervisor.clone.started");
        await life.command("member", "stop", away.name);
        for (const member of [primary, next]) await untilKeeps(life, member, (size) => size !== "0");
        // It is in force, although the servers keep more.
        await life.command("config", "set", "wal_keep_size=1MB");
        expect(await life.command("config", "show", "wal_keep_size")).not.toContain("GB");
        await life.sql(primary, FILL);
        await life.command("switchover", next.name);
        await life.cluster.killMemberProcess(next);
        await life.cluster.start(next);
        for (const sql of ["checkpoint", "select pg_switch_wal()", "checkpoint"]) await life.sql(next, sql);
        await life.command("member", "start", away.name);
        await life.untilWhole();
        expect(life.countEvents(away, "supervisor.clone.started")).toBe(clones);
      },
    );

    part("is not left to a value of ALTER SYSTEM, which stays as it was set", async (life) => {
      const primary = await life.primary();
      const alter = async (what: string) => {
        for (const sql of [`alter system ${what}`, "select pg_reload_conf()"]) await life.sql(primary, sql);
      };
      await life.command("config", "reset", "wal_keep_size");
      await alter("set wal_keep_size = '3MB'");
      const [away] = await life.standbys();
      if (away === undefined) throw new Error("there is no standby");
      await life.command("member", "stop", away.name);
      await untilKeeps(life, primary, (size) => size !== "3MB");
      await alter("set work_mem = '5MB'");
      expect(await life.command("config", "show", "wal_keep_size")).toMatch(/3MB +alter-system/);
      await life.command("member", "start", away.name);
      await life.untilWhole();
      await life.command("topology", "set", "--member-slots", "no");
      await untilKeeps(life, primary, (size) => size === "3MB");
      await alter("reset wal_keep_size");
      await untilKeeps(life, primary, (size) => size === "512MB");
      expect(await life.sql(primary, "show work_mem")).toBe("5MB");
    });

    part("is all that the parameters do not keep, with --member-slots no", async (life) => {
      await life.command("config", "set", "wal_keep_size=0");
      await life.command("topology", "set", "--member-slots", "no");
      for (const member of life.cluster.members) await untilKeeps(life, member, (size) => size === "0");
    });

    part("from before a fork is not needed to rewind a standby", async (life) => {
      const former = await life.primary();
      const clones = life.countEvents(former, "supervisor.clone.started");
      await life.ledger.stop();
      const redo = await slowCheckpoint(life, former);
      for (const standby of await life.standbys()) await life.cluster.killEverything(standby);
      const answer = life.sql(former, "insert into filling values ('acknowledged by nobody')");
      await life.until("the row is flushed, and waits for a standby", async () => {
        const waiting =
          "select count(*) from pg_stat_activity where wait_event = 'SyncRep' and query like '%nobody%'";
        return (await life.sql(former, waiting)) === "1";
      });
      await life.cluster.killEverything(former);
      expect(await answer).toContain("server closed the connection unexpectedly");

      const others = life.cluster.members.filter((member) => member !== former);
      await Promise.all(others.map((member) => life.cluster.start(member)));
      const successor = await life.successorOf(former);
      await untilGone(life, successor, redo);
      await life.cluster.start(former);
      await life.untilWhole();
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(1);
      expect(life.countEvents(former, "supervisor.rewind.wal-put-back")).toBe(1);
      expect(life.countEvents(former, "supervisor.clone.started")).toBe(clones);
      await life.expectNothingLost();
    });

    part("while a standby was away makes the standby clone itself again", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is no standby");
      const clones = life.countEvents(standby, "supervisor.clone.started");
      const primary = await life.primary();
      const at = await life.sql(standby, "select pg_last_wal_replay_lsn()");
      await life.cluster.killEverything(standby);
      await life.sql(primary, FILL);
      await untilGone(life, primary, at);
      await life.cluster.start(standby);
      await life.until("it is built anew", async () => {
        return life.countEvents(standby, "supervisor.clone.started") === clones + 1;
      });
      await life.untilWhole();
      expect(readFileSync(standby.logPath, "utf8")).toContain(wording("which-primary-no-longer-has"));
      await life.until("it has the rows that it missed", async () => {
        return (await life.sql(standby, "select count(*) > 80000 from filling")) === "t";
      });
      await life.expectNothingLost();
    });
  },
);

async function untilKeeps(
  life: ClusterLife,
  member: LocalMember,
  isRight: (size: string) => boolean,
): Promise<void> {
  await life.until(`${member.name} has its wal_keep_size`, async () =>
    isRight(await life.sql(member, "show wal_keep_size")),
  );
}

/**
 * Writes go on while the checkpoint is made: recovery from it begins segments before its record. (PostgreSQL's own pg_rewind keeps
 * what follows the record.) @returns where recovery begins.
 */
async function slowCheckpoint(life: ClusterLife, primary: LocalMember): Promise<string> {
  await life.sql(primary, FILL);
  // A backup begins with a checkpoint that is spread over minutes, until the target for its completion is lowered.
  const checkpoint = life.sql(primary, "select pg_backup_start('slow', fast => false)");
  await life.until("the checkpoint has begun", async () => {
    const pausing = "select count(*) from pg_stat_activity where wait_event = 'CheckpointWriteDelay'";
    return (await life.sql(primary, pausing)) === "1";
  });
  await life.sql(primary, FILL);
  await life.command("config", "set", "checkpoint_completion_target=0");
  await checkpoint;
  const isLong = "select checkpoint_lsn - redo_lsn > 3 * (4 << 20) from pg_control_checkpoint()";
  expect(await life.sql(primary, isLong)).toBe("t");
  return life.sql(primary, "select redo_lsn from pg_control_checkpoint()");
}

/** A checkpoint ends what nobody needs that it knows of; the first of a reign comes by itself. */
async function untilGone(life: ClusterLife, primary: LocalMember, lsn: string): Promise<void> {
  await life.until(`${primary.name} has given up the WAL at ${lsn}`, async () => {
    await life.sql(primary, "checkpoint");
    const gone = `select min(substr(name, 9)) > substr(pg_walfile_name('${lsn}'), 9) from pg_ls_waldir() where length(name) = 24`;
    return (await life.sql(primary, gone)) === "t";
  });
}
