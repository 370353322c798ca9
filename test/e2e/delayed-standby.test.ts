/** Somebody drops a table. A standby that replays late still has it, through a failover, too. */
import { expect } from "bun:test";
import { chownSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { logsOf } from "../../src/demo/failure-logs.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { describeLife, makeCluster } from "../support/cluster-life.ts";

describeLife(
  "a delayed standby",
  () => makeCluster(3),
  (part) => {
    let late: LocalMember;

    part("needs the archive, and is no standby that a commit waits for", async (life) => {
      await life.bringUp();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is a standby");
      late = standby;
      const early = await life.ask(late, "topology", "set", "--apply-delay", `${late.name}=1h`);
      expect(early.stderr).toContain("set archive_command and restore_command first");

      const archive = join(life.cluster.root, "archive");
      mkdirSync(archive);
      const { uid, gid } = postgresUser();
      chownSync(archive, uid, gid);
      const commands = [`archive_command=cp %p ${archive}/%f`, `restore_command=cp ${archive}/%f %p`];
      await life.command("config", "set", "archive_mode=on", ...commands, "--restart");
      await life.untilWhole();
      await life.startWriting();
      // The last restart may have made it primary.
      late = (await life.standbys())[0] ?? late;
      await life.command("topology", "set", "--apply-delay", `${late.name}=1h`);
      const { members } = await life.seen("it replays late", (seen) =>
        seen.members.some(({ name, reason }) => name === late.name && reason === "delayed"),
      );
      expect(members.find(({ name }) => name === late.name)).toMatchObject({
        isInCohort: false,
        detail: "1h late",
      });
      await life.untilWritesGoOn();
    });

    part(
      "is not cloned if its host restarts after somebody named a moment that it has passed",
      async (life) => {
        const clones = life.countEvents(late, "supervisor.clone.started");
        await life.command("member", "replay", late.name, "--until", "2020-01-01 00:00");
        // A clean stop records how far the replay has come.
        await life.command("member", "stop", late.name);
        await life.cluster.killEverything(late);
        await life.cluster.start(late);
        await life.command("member", "start", late.name);
        await life.until("it answers", async () => (await life.sql(late, "select 1")) === "1");
        await life.command("member", "replay", late.name, "--continue");
        await life.seen("it replays on, late", (seen) =>
          seen.members.some(({ name, detail }) => name === late.name && detail === "1h late"),
        );
        const logs = logsOf(late).map((path) => readFileSync(path, "utf8"));
        expect(logs.join("")).toContain("stop point is before consistent recovery point");
        expect(life.countEvents(late, "supervisor.clone.started")).toBe(clones);
      },
    );

    part(
      "goes to the moment before a table was dropped, and stays there through a failover",
      async (life) => {
        const primary = await life.primary();
        await life.sql(primary, "create table orders as select generate_series(1, 1000) as number");
        const moment = await life.sql(primary, "select now() at time zone 'UTC'");
        await life.sql(primary, "select pg_sleep(0.1)");
        await life.sql(primary, "drop table orders");
        await life.sql(primary, "select pg_switch_wal()");
        expect(await life.sql(late, "select to_regclass('orders')")).toBe("");
        await life.command("member", "replay", late.name, "--until", moment);
        const isThere = async () => (await life.sql(late, "select to_regclass('orders')")) === "orders";
        await life.until("the table is there", () => isThere().catch(() => false));

        await life.cluster.killEverything(primary);
        // No commit waits for the delayed one, so writes go on when the host is back.
        await life.seen("another one is primary", ({ reign }) => reign?.primary !== primary.name);
        await life.cluster.start(primary);
        expect((await life.successorOf(primary)).name).not.toBe(late.name);
        await life.untilWritesGoOn();
        expect(await life.sql(late, "select count(*) from orders")).toBe("1000");
      },
    );

    part("follows the primary again when its delay ends", async (life) => {
      await life.command("member", "replay", late.name, "--continue");
      await life.seen("it replays on, late", (seen) =>
        seen.members.some(({ name, detail }) => name === late.name && detail === "1h late"),
      );
      await life.command("topology", "set", "--apply-delay", `${late.name}=0`);
      await life.untilWhole();
      expect(await life.sql(late, "select to_regclass('orders')")).toBe("");
      await life.expectNothingLost();
    });
  },
);
