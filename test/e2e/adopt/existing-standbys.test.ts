/** Standbys that were set up by hand stay asynchronous if the operator says so, and go on following each other, or late. */
import { expect } from "bun:test";
import { dirname } from "node:path";
import { PlainServers } from "../../support/adopt/plain-servers.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

describeLife(
  "a primary with a cascade and a delayed standby",
  () => makeCluster(4),
  (part) => {
    part("is taken over with both, and no commit waits", async (life) => {
      const named = (name: string) => life.cluster.member(name);
      const [m1, m2, m3, m4] = [named("m1"), named("m2"), named("m3"), named("m4")];
      const plain = new PlainServers(life);
      const archive = dirname(m1.dataDirectory);
      plain.initdb(m1);
      plain.write(m1, "postgresql.conf", "archive_mode = on", `archive_command = 'cp %p ${archive}/%f'`);
      plain.start(m1);
      plain.copy(m1, m2);
      plain.start(m2);
      plain.copy(m1, m4);
      plain.write(
        m4,
        "postgresql.conf",
        "recovery_min_apply_delay = 1h",
        `restore_command = 'cp ${archive}/%f %p'`,
      );
      plain.start(m4);
      plain.copy(m2, m3);
      plain.start(m3);
      plain.sql(m1, "CREATE TABLE recent AS SELECT 1 AS id");
      await life.form("orders");
      await life.until("the plan has the cascade", async () =>
        (await plain.plan(3, "async")).warnings.join().includes(wording("goes-on-following", "m3", "m2")),
      );
      expect((await plain.plan(3, "async")).warnings.join()).toMatch(
        regex`${wording("durability-is", "async")}.*${wording("goes-on-replaying-late", "m4", "1h")}`,
      );

      const postmaster = life.cluster.postmasterPid(m1);
      expect(await life.ask(m1, "adopt", "m1", "--dry-run")).toMatchObject({
        exitCode: 3,
        stdout: expect.stringContaining("'--durability async'"),
      });
      const refused = await life.ask(m1, "adopt", "m1", "--yes");
      expect(refused.exitCode).toBe(3);
      expect(refused.stderr).toMatch(/^ {2}'--durability quorum' .*\n {2}'--durability async' .*$/m);
      expect((await life.ask(m1, "adopt", "m1", "--yes", "--output", "json")).stderr).toContain(
        "--durability",
      );
      await expect(
        m1.api.post("/v1/cluster/initialize", { method: "existing", primary: "m1" }),
      ).rejects.toThrow("'--durability async'");
      expect(life.cluster.postmasterPid(m1)).toBe(postmaster);

      expect(await life.ask(m1, "adopt", "m1", "--yes", "--durability", "async")).toMatchObject({
        exitCode: 0,
      });
      expect(await m1.api.get("/v1/topology")).toMatchObject({
        durability: { mode: "async" },
        members: [{}, {}, { configuredUpstream: "m2" }, { delay: { ms: 3_600_000 } }],
      });
      expect(plain.sql(m1, "SHOW synchronous_standby_names")).toBe("");
      await life.until(
        "m3 follows m2",
        async () => plain.sql(m2, "SELECT application_name FROM pg_stat_replication") === "guacamole:m3",
      );
      expect(plain.sql(m4, "SELECT to_regclass('recent') IS NULL")).toBe("t");
      for (const member of [m2, m3, m4]) expect(life.countEvents(member, "supervisor.clone.started")).toBe(0);
    });
  },
);
