/** Somebody deletes files in the `pg_wal` of a running primary. It has every row, so it stays, and is made safe again. */

import { expect } from "bun:test";
import { closeSync, openSync, readdirSync, readFileSync, rmSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const HISTORY = /\.history$/;

const walOf = ({ dataDirectory }: LocalMember) => join(dataDirectory, "pg_wal");

function remove(member: LocalMember, pattern: RegExp): void {
  for (const name of readdirSync(walOf(member)).filter((each) => pattern.test(each)))
    rmSync(join(walOf(member), name));
}

const historiesOf = (member: LocalMember) =>
  readdirSync(walOf(member))
    .filter((name) => HISTORY.test(name))
    .toSorted()
    .map((name) => [name, readFileSync(join(walOf(member), name), "utf8")]);

const failoversOf = async (life: ClusterLife): Promise<readonly { loss: string | null }[]> =>
  JSON.parse(await life.command("history", "list", "--output", "json"));

/** Both standbys have replayed a row that is written now. */
async function untilReplicated(life: ClusterLife, n: number): Promise<void> {
  await life.sql(await life.primary(), `INSERT INTO kept VALUES (${n})`);
  for (const standby of await life.standbys())
    await life.until(
      `${standby.name} has the row`,
      async () => (await life.sql(standby, `SELECT count(*) FROM kept WHERE n = ${n}`)) === "1",
    );
  await life.untilWhole();
}

for (const installation of postgresMajors())
  describeLife(
    `files vanish from pg_wal on PostgreSQL ${installation.major}`,
    () => makeCluster(3, installation),
    (part) => {
      part("history files are written again as they were", async (life) => {
        await life.bringUp();
        await life.command("switchover");
        await life.untilWhole();
        const primary = await life.primary();
        await life.sql(primary, "CREATE TABLE kept AS SELECT 0 AS n");
        const [pid, before] = [life.cluster.postmasterPid(primary), historiesOf(primary)];
        expect(before).toHaveLength(2);
        remove(primary, HISTORY);
        await life.until("they are back", async () => Bun.deepEquals(historiesOf(primary), before));
        await untilReplicated(life, 1);
        expect(life.cluster.postmasterPid(primary)).toBe(pid);
        expect(await failoversOf(life)).toHaveLength(1);
      });

      part("after all files are deleted under writers, it stays primary and no row is lost", async (life) => {
        await life.startWriting();
        const primary = await life.primary();
        const pid = life.cluster.postmasterPid(primary);
        // A new session makes the deleted segment anew, while the writers' sessions go on in the old file.
        await deleteSegments(life, primary, "INSERT INTO kept VALUES (2)");
        await untilReplicated(life, 3);
        await life.untilWritesGoOn();
        await life.expectNothingLost();
        expect(life.cluster.postmasterPid(primary)).toBe(pid);
        expect(await failoversOf(life)).toHaveLength(1);
      });

      part("it recovers from a crash afterwards, as do the standbys", async (life) => {
        const { members } = life.cluster;
        await Promise.all(members.map((member) => life.cluster.killEverything(member)));
        await Promise.all(members.map((member) => life.cluster.start(member)));
        await life.untilWhole();
        await life.untilWritesGoOn();
        await life.expectNothingLost();
        expect(await life.sql(await life.primary(), "SELECT count(*) FROM kept")).toBe("4");
      });
    },
  );

describeLife(
  "the primary is lost while its standbys have confirmed WAL that they cannot replay",
  () => makeCluster(3),
  (part) => {
    part("the failover waits for it, or for an operator who accepts the loss", async (life) => {
      const [primary, standbys] = await damageUnreplayed(life);
      // Without its member nothing is cloned from the primary.
      await life.cluster.killMemberProcess(primary);
      for (const standby of standbys) await life.sql(standby, "SELECT pg_wal_replay_resume()");
      await life.seen("both standbys are known not to replay", ({ warnings }) =>
        standbys.every((each) =>
          warnings.some(({ code, text }) => code === "replay-stuck" && text.startsWith(each.name)),
        ),
      );
      await life.cluster.killEverything(primary);
      await life.seen("the failover waits", (seen) => seen.decision?.reason === "confirmed-wal-damaged");
      // A restart makes PostgreSQL take the damage for the end of its WAL.
      await Promise.all(standbys.map((member) => life.cluster.killEverything(member)));
      await Promise.all(standbys.map((member) => life.cluster.start(member)));
      await life.seen("it still waits", (seen) => seen.decision?.reason === "confirmed-wal-damaged");
      const [asked] = standbys as [LocalMember];
      expect((await life.ask(asked, "history", "show", "1")).stdout).not.toMatch(
        new RegExp(
          regex`${wording("no-acknowledged-commit")}|${wording("no-acknowledged-commit-to-logged-table")}`,
          "i",
        ),
      );
      await acceptLoss(life, asked);
      await life.successorOf(primary);
      expect((await failoversOf(life)).map(({ loss }) => loss !== null)).toEqual([true]);
    });
  },
);

describeLife(
  "the primary is lost before its standbys have replayed up to damaged WAL",
  () => makeCluster(3),
  (part) => {
    part("the failover waits all the same, and after it nobody is cloned", async (life) => {
      const [primary, standbys] = await damageUnreplayed(life);
      await deleteSegments(life, primary);
      await life.cluster.killEverything(primary);
      await life.seen("the failover waits", (seen) => seen.decision?.reason === "confirmed-wal-damaged");
      const before = standbys.map(({ dataDirectory }) => statSync(join(dataDirectory, "base")).ino);
      await acceptLoss(life, standbys[0] as LocalMember);
      // This commit needs the other standby, whose damage lies beyond the fork.
      await life.sql(await life.successorOf(primary), "INSERT INTO kept VALUES (-1)");
      expect(standbys.map(({ dataDirectory }) => statSync(join(dataDirectory, "base")).ino)).toEqual(before);
    });
  },
);

describeLife(
  "all hosts lose their power before the standbys have replayed up to damaged WAL",
  () => makeCluster(3),
  (part) => {
    part("the failover waits for the old primary, and no row is lost", async (life) => {
      const [primary, standbys] = await damageUnreplayed(life);
      await deleteSegments(life, primary);
      await Promise.all(life.cluster.members.map((member) => life.cluster.killEverything(member)));
      await Promise.all(standbys.map((member) => life.cluster.start(member)));
      await life.seen("the failover waits", (seen) => seen.decision?.reason === "confirmed-wal-damaged");
      await life.cluster.start(primary);
      await life.untilWhole();
      await untilReplicated(life, -1);
      expect(await life.sql(await life.primary(), "SELECT count(*) FROM kept WHERE n > 0")).toBe("3000");
    });
  },
);

/** Deletes all files of the primary's WAL, runs `statement`, and returns once the primary is repaired. */
async function deleteSegments(life: ClusterLife, primary: LocalMember, statement = "SELECT"): Promise<void> {
  const segment = await life.sql(primary, "SELECT pg_walfile_name(pg_current_wal_lsn())");
  remove(primary, /^0/);
  await life.sql(primary, statement);
  const isSafe = `SELECT redo_wal_file > '${segment}' FROM pg_control_checkpoint()`;
  await life.until("no recovery needs that segment", async () => (await life.sql(primary, isSafe)) === "t");
  // This change is in force only after the others have heard from the repaired primary.
  await life.command("config", "set", "work_mem=5MB");
}

async function acceptLoss(life: ClusterLife, asked: LocalMember): Promise<void> {
  const { lossOffer } = JSON.parse((await life.ask(asked, "explain", "--output", "json")).stdout);
  expect((await life.ask(asked, "failover", "--accept-loss", lossOffer.token)).exitCode).toBe(0);
}

/** All servers get a page of zeros among acknowledged rows, while replay is paused. @returns the primary and the standbys. */
async function damageUnreplayed(life: ClusterLife): Promise<[LocalMember, readonly LocalMember[]]> {
  await life.bringUp();
  const [primary, standbys] = [await life.primary(), await life.standbys()];
  await life.sql(primary, "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n");
  await untilReplicated(life, 0);
  for (const standby of standbys) await life.sql(standby, "SELECT pg_wal_replay_pause()");
  await life.sql(primary, "SELECT FROM pg_switch_wal()");
  await life.sql(primary, "INSERT INTO kept SELECT generate_series(1001, 3000)");
  const [name, lsn] = (
    await life.sql(primary, "SELECT pg_walfile_name(lsn), lsn FROM pg_current_wal_flush_lsn() AS lsn")
  ).split("|") as [string, string];
  for (const standby of standbys) {
    await life.until(
      `${standby.name} has confirmed the rows`,
      async () => (await life.sql(standby, `SELECT pg_last_wal_receive_lsn() >= '${lsn}'`)) === "t",
    );
    zeroSecondPage(join(walOf(standby), name));
  }
  zeroSecondPage(join(walOf(primary), name));
  return [primary, standbys];
}

function zeroSecondPage(path: string): void {
  const file = openSync(path, "r+");
  writeSync(file, Buffer.alloc(8_192), 0, 8_192, 8_192);
  closeSync(file);
}
