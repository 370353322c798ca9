/** What a DBA looks for: each server's version, lag in time, connections and size, and the transactions in diverged WAL. */
import { expect } from "bun:test";
import type { DivergedWalDocument, MemberDocument } from "../../../src/api/members/member-documents.ts";
import type { UsageDocument } from "../../../src/api/status/host-documents.ts";
import { TEST_WRITE_STATEMENTS } from "../../../src/postgres/probe-query.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

type Listed = MemberDocument & { readonly usage: UsageDocument | null };

async function listed(life: ClusterLife, name: string): Promise<Listed | undefined> {
  const members: Listed[] = JSON.parse(await life.command("member", "list", "--output", "json"));
  return members.find((each) => each.name === name);
}

describeLife(
  "the facts of each member",
  () => makeCluster(3),
  (part) => {
    part("are those of its running server, also while a table is locked", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      await life.sql(primary, "CREATE TABLE notes (note text)");
      const locking = life.sql(primary, "BEGIN; LOCK notes; SELECT pg_sleep(600)").catch(String);
      const holder = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
      await life.until(
        "it is locked",
        async () => (await life.sql(primary, `SELECT count(*) ${holder}`)) === "1",
      );
      for (const member of life.cluster.members) {
        await life.until(
          "it is measured",
          async () => (await listed(life, member.name))?.usage?.sizeBytes != null,
        );
        const { postgresVersion, usage } = (await listed(life, member.name)) ?? {};
        expect(postgresVersion).toBe((await life.sql(member, "SHOW server_version")).split(" ")[0]);
        expect(usage?.maxConnections).toBe(Number(await life.sql(member, "SHOW max_connections")));
        expect(usage?.connections).toBeGreaterThan(0);
        expect(usage?.sizeBytes).toBeGreaterThan(2 ** 24);
        expect(await member.api.get("/patroni")).toMatchObject({
          server_version: Number(await life.sql(member, "SHOW server_version_num")),
        });
      }
      await life.sql(primary, `SELECT pg_terminate_backend(pid) ${holder}`);
      await locking;
    });

    part("the lag in time grows while replay is paused, and is 0 behind an idle primary", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is a standby");
      const lagMs = async () => (await listed(life, standby.name))?.replayLagMs;
      await life.sql(standby, "SELECT pg_wal_replay_pause()");
      await life.sql(await life.primary(), "INSERT INTO notes VALUES ('late')");
      await life.until("it lags", async () => ((await lagMs()) ?? 0) > 2_000);
      await life.sql(standby, "SELECT pg_wal_replay_resume()");
      await life.until("it has caught up", async () => (await lagMs()) === 0);
    });

    part("diverged WAL lists an application's commit, and no test commit", async (life) => {
      const [former, standbys] = [await life.primary(), await life.standbys()];
      for (const standby of standbys) await life.cluster.killEverything(standby);
      const alone = `SET TRANSACTION READ WRITE; ${TEST_WRITE_STATEMENTS.local}`;
      await life.sql(former, `${alone}; ${TEST_WRITE_STATEMENTS.write}`);
      await life.sql(former, `${alone}; INSERT INTO notes VALUES ('lost')`);
      const xid = Number(await life.sql(former, "SELECT xmin FROM notes WHERE note = 'lost'"));
      await life.cluster.killEverything(former);
      await Promise.all(standbys.map((standby) => life.cluster.start(standby)));
      await life.seen(
        "it is replaced",
        ({ reign, isWritable }) => isWritable && reign?.primary !== former.name,
      );
      await life.cluster.start(former);
      await life.untilWhole();
      const forks: DivergedWalDocument[] = JSON.parse(
        await life.command("member", "forks", former.name, "--output", "json"),
      );
      expect(forks).toMatchObject([
        { transactionCount: 1, transactions: [{ transactionId: xid }], problem: null },
      ]);
    });

    part("a member reports its own removal", async (life) => {
      const [gone] = await life.standbys();
      if (gone === undefined) throw new Error("there is a standby");
      const { exitCode, stdout } = await life.ask(gone, "member", "remove", gone.name, "--output", "json");
      expect(exitCode).toBe(0);
      expect(JSON.parse(stdout)).toMatchObject({ status: "succeeded", isErased: true });
      expect(await gone.process?.exited).toBe(77);
      expect((await life.now()).members.map(({ name }) => name)).not.toContain(gone.name);
    });
  },
);
