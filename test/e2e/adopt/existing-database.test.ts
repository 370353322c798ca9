/** A database that ran before guacamole came, laid out as Debian does: taken over with its data, settings, rules and standby. */
import { expect } from "bun:test";
import { appendFileSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { ReleaseResult } from "../../../src/cli/adopt/released.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  configDirectoryOf,
  runAs,
  startOldPrimary,
  startOldStandby,
} from "../../support/adopt/old-servers.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const RULES =
  "local all all trust\nhost replication all 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 trust\nhost sales app 10.9.0.0/16 scram-sha-256\n";

/** One setting stands on the command line only. */
const OLD = {
  settings: ["work_mem = 7MB", "app.motto = 'it''s ours'"],
  options: "-c maintenance_work_mem=77MB",
};

describeLife(
  "a database that ran before guacamole",
  () => makeCluster(3),
  (part) => {
    part("is shown with what a takeover keeps and changes, and runs on untouched", async (life) => {
      const member = life.cluster.member("m1");
      startOldPrimary(life, member, RULES, OLD);
      for (const statement of ["ALTER SYSTEM SET random_page_cost = 1.5", "SELECT pg_reload_conf()"])
        await life.sql(member, statement);
      startOldStandby(life, member, life.cluster.member("m2"));
      await life.sql(member, "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS id");
      const postmaster = life.cluster.postmasterPid(member);
      await life.form("orders");

      const examined = await guacamole("doctor", "--config", member.configPath);
      expect(examined.stdout).toMatch(regex`${wording("its-server-runs")}.*\n.*'guacamole adopt'`);
      const refused = await life.ask(member, "init", "--primary", "m1");
      expect(refused.exitCode).toBe(3);
      expect(refused.stderr).toContain("guacamole adopt");
      const look = async () => {
        const shown = await life.ask(
          member,
          "adopt",
          "m1",
          "--durability",
          "quorum",
          "--dry-run",
          "--output",
          "json",
        );
        expect(shown).toMatchObject({ exitCode: 0 });
        return JSON.parse(shown.stdout) as ExistingServerDocument;
      };
      await life.until("the members have said what is there", async () => (await look()).others.length === 2);
      const server = await look();
      expect(server.others).toEqual([wording("its-standby-is-taken-over", "m2"), wording("gets-copy", "m3")]);
      expect(server.obstacles).toEqual([]);
      expect(server.kept).toContainEqual({ name: "work_mem", value: "7MB" });
      expect(server.kept).toContainEqual({ name: "maintenance_work_mem", value: "77MB" });
      expect(server.replaced.map(({ name }) => name)).toContain("unix_socket_directories");
      const unconfirmed = await life.ask(member, "adopt", "m1", "--durability", "quorum");
      expect(unconfirmed).toMatchObject({ exitCode: 2 });
      expect(life.cluster.postmasterPid(member)).toBe(postmaster);
    });

    part(
      "becomes the cluster's with its data, settings, rules and standby, though that one's host dies meanwhile",
      async (life) => {
        const member = life.cluster.member("m1");
        const adopted = await life.ask(member, "adopt", "m1", "--durability", "quorum", "--yes");
        expect(adopted).toMatchObject({ exitCode: 0 });
        expect(adopted.stdout).toContain(wording("postgresql-on-is-cluster-primary", "m1"));
        const standby = life.cluster.member("m2");
        await life.cluster.killEverything(standby);
        await life.cluster.start(standby);
        const seen = await life.untilWhole();
        expect(seen.reign?.primary).toBe("m1");
        const clones = (name: string) =>
          life.countEvents(life.cluster.member(name), "supervisor.clone.started");
        expect({ m2: clones("m2"), m3: clones("m3") }).toEqual({ m2: 0, m3: 1 });
        for (const each of life.cluster.members) {
          expect(await life.sql(each, "SELECT count(*) FROM kept")).toBe("1000");
          const settings = "current_setting('work_mem'), current_setting('maintenance_work_mem')";
          expect(await life.sql(each, `SELECT ${settings}, current_setting('app.motto')`)).toBe(
            "7MB|77MB|it's ours",
          );
          expect(await life.sql(each, "SHOW random_page_cost")).toBe("1.5");
        }
        const rules = await life.ask(member, "hba", "show");
        expect(rules.stdout).toContain("10.9.0.0/16");
      },
    );

    part("waits for no restart by what its old file says of guacamole's own settings", async (life) => {
      const member = life.cluster.member("m1");
      appendFileSync(
        join(member.dataDirectory, "postgresql.conf"),
        "port = 1\nmax_files_per_process = 1234\n",
      );
      expect((await life.ask(member, "member", "reload", "m1")).exitCode).toBe(0);
      const seen = await life.seen("max_files_per_process waits for a restart", ({ members }) =>
        members.some(({ pendingRestart }) => pendingRestart.includes("max_files_per_process")),
      );
      expect(seen.members.find(({ name }) => name === "m1")?.pendingRestart).toEqual([
        "max_files_per_process",
      ]);
    });

    part("fails over like any other", async (life) => {
      await life.startWriting();
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is a standby");
      expect(await life.sql(standby, "SELECT count(*) FROM kept")).toBe("1000");
      rmSync(configDirectoryOf(primary), { recursive: true, force: true });
    });

    part("is let go as a plain PostgreSQL, with its settings and its standbys", async (life) => {
      const primary = await life.primary();
      await life.command("topology", "set", "--member-slots", "yes");
      const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'guacamole%'";
      await life.until("WAL is kept for its standbys", async () => (await life.sql(primary, slots)) === "2");
      const release = (member: LocalMember) =>
        guacamole("release", "--config", member.configPath, "--yes", "--output", "json");
      expect((await release(primary)).stderr).toContain(wording("stop-it-first"));
      await life.cluster.killMemberProcess(primary);
      expect((await release(primary)).stderr).toContain("guacamole pause");
      await life.cluster.start(primary);
      expect(await life.ask(primary, "pause", "--reason", "no more guacamole")).toMatchObject({
        exitCode: 0,
      });
      await life.untilWhole();
      for (const member of life.cluster.members) await life.cluster.killMemberProcess(member);

      const standbys = life.cluster.members.filter((member) => member !== primary);
      for (const member of [...standbys, primary]) {
        const released = await release(member);
        expect(released).toMatchObject({ exitCode: 0 });
        const { startCommand, isStandby } = JSON.parse(released.stdout) as ReleaseResult;
        expect(isStandby).toBe(member !== primary);
        const [, ...options] = startCommand.split(" ");
        runAs(life, "pg_ctl", ...options, "-w");
      }
      const streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
      await life.until("its standbys stream", async () => (await life.sql(primary, streaming)) === "2");
      expect(
        await life.sql(primary, "INSERT INTO kept VALUES (1001) RETURNING current_setting('work_mem')"),
      ).toBe("7MB");
      expect(readFileSync(join(primary.dataDirectory, "pg_hba.conf"), "utf8")).toContain("10.9.0.0/16");
      expect(await life.sql(primary, slots)).toBe("0");
      expect(
        await life.sql(primary, "SELECT name FROM pg_file_settings GROUP BY 1 HAVING count(*) > 1"),
      ).toBe("");
      expect((await release(primary)).stderr).toContain(wording("it-is-released-already"));
      for (const { dataDirectory } of life.cluster.members)
        runAs(life, "pg_ctl", "-D", dataDirectory, "stop");
    });
  },
);
