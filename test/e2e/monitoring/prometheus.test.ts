/** A real Prometheus with the printed rules watches a real cluster through a failover, a full disk and a lost majority. */
import { afterAll, expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeOwned } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife, socketOf } from "../../support/cluster-life.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";
import { Prometheus, prometheusRefusal } from "../../support/monitoring/prometheus.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { makePooledCluster } from "../../support/pooler/pooled-life.ts";
import { guacamole } from "../../support/tested-binary.ts";

let prometheus: Prometheus;
afterAll(() => prometheus?.remove());

/** The highest value of a series that any member reports; NaN without one. */
async function highest(series: string): Promise<number> {
  const [found] = await prometheus.query(`max(${series})`);
  return Number(found?.value?.[1]);
}

const untilTrue = (life: ClusterLife, query: string) =>
  life.until(query, async () => (await prometheus.query(query)).length > 0);

async function untilFiring(life: ClusterLife, alert: string): Promise<readonly string[]> {
  await life.until(`${alert} fires`, async () => (await prometheus.firing()).includes(alert));
  return prometheus.firing();
}

const backupsOf = (life: ClusterLife, name: string) => join(life.cluster.root, `backups-${name}`);

describeLife(
  "a cluster that Prometheus watches",
  // Two panels of the dashboard are about poolers.
  () => makePooledCluster(3),
  (part) => {
    part("has metrics that promtool accepts, and no alert while it is healthy", async (life) => {
      const m2 = life.cluster.member("m2");
      makeOwned(backupsOf(life, "m2"));
      for (const { name, configPath } of life.cluster.members) {
        const keys = `[postgres]\nbackup-dir = "${backupsOf(life, name)}"\n`;
        writeFileSync(configPath, readFileSync(configPath, "utf8").replace("[postgres]\n", keys));
      }
      await life.bringUp("orders");
      await life.command("pooler", "set", "--mode", "transaction", "--no-wait");
      await life.command("config", "set", "archive_mode=on", "archive_command=true", "--restart");
      await life.command("slot", "add", "barman");
      await life.command("backup", "create", "--member", "m2");
      await life.startWritingSlowly();
      const made = await life.command(
        "token",
        "create",
        "prometheus",
        "--scope",
        "health",
        "--output",
        "json",
      );
      const { members } = await life.seen("all are seen", () => true);
      prometheus = new Prometheus({
        targets: members.map(({ apiAddress }) => apiAddress),
        token: JSON.parse(made).token,
        authority: await life.command("certificates", "ca"),
        rules: (await guacamole("monitoring", "rules")).stdout,
      });
      await life.until("Prometheus is ready", () => prometheus.isReady());
      await untilTrue(life, "count(guacamole_failover_possible == 1) == 3");
      await untilTrue(life, "time() - guacamole_backup_last_success_seconds < 3600");
      await untilTrue(life, "count(guacamole:believed) == 3 unless on () ALERTS");

      const text = await (await fetch("http://localhost/metrics", { unix: socketOf(m2) })).text();
      const own = text.replaceAll(/^(# \w+ )?patroni_.*\n/gm, "");
      const checked = Bun.spawnSync(["promtool", "check", "metrics"], { stdin: Buffer.from(own) });
      expect([checked.exitCode, `${checked.stdout}${checked.stderr}`]).toEqual([0, ""]);
    });

    part("shows the lag of a standby whose replay is paused, and the WAL of a slot", async (life) => {
      const [late, other] = await life.standbys();
      if (late === undefined || other === undefined) throw new Error("there are two standbys");
      const lagOf = ({ name }: typeof late) => `guacamole_standby_replay_lag_seconds{member="${name}"}`;
      await life.sql(late, "SELECT pg_wal_replay_pause()");
      await untilTrue(life, `min(${lagOf(late)}) > 5 + max(${lagOf(other)})`);
      await life.sql(late, "SELECT pg_wal_replay_resume()");
      await untilTrue(life, `max(${lagOf(late)}) <= 1`);

      const primary = await life.primary();
      await life.sql(primary, "SELECT pg_create_physical_replication_slot('forgotten', true)");
      await life.sql(primary, "CREATE TABLE filler AS SELECT generate_series(1, 100000)");
      const kept = `guacamole_slot_kept_bytes{member="${primary.name}",slot="forgotten"}`;
      await untilTrue(life, `${kept} > 1e6`);
      const truth = await life.sql(
        primary,
        "SELECT pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots WHERE slot_name = 'forgotten'",
      );
      expect(await highest(kept)).toBeLessThanOrEqual(Number(truth));
      await life.sql(primary, "SELECT pg_drop_replication_slot('forgotten')");
    });

    part("says that no failover is possible while it is paused", async (life) => {
      await life.command("pause", "--reason", "a drill");
      await untilTrue(life, "max(guacamole_failover_possible) == 0");
      await life.command("resume");
      await untilTrue(life, "min(guacamole_failover_possible) == 1");
    });

    part("says so, too, while replay hangs on a standby", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there are standbys");
      const pid = Number(
        await life.sql(standby, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"),
      );
      process.kill(pid, "SIGSTOP");
      try {
        await untilTrue(life, 'max(guacamole_warning{code="replay-stuck"}) == 1');
        await untilTrue(life, "max(guacamole_failover_possible) == 0");
      } finally {
        process.kill(pid, "SIGCONT");
      }
      await untilTrue(life, "min(guacamole_failover_possible) == 1");
    });

    part("fires one alert for a killed primary", async (life) => {
      expect(await prometheus.queryRange('ALERTS{alertname="GuacamoleFailover"}')).toEqual([]);
      const former = await life.primary();
      const [pid] = readFileSync(join(former.dataDirectory, "postmaster.pid"), "utf8").split("\n");
      process.kill(Number(pid), "SIGKILL");
      const firing = await untilFiring(life, "GuacamoleFailover");
      expect(firing.filter((alert) => alert === "GuacamoleFailover")).toHaveLength(1);
      await life.untilWhole();
    });

    part("names the member of a full disk, until there is room", async (life) => {
      const disk = TinyDisk.mount(backupsOf(life, "m3"), 16);
      try {
        disk.fill();
        const firing = await untilFiring(life, "GuacamoleDiskFull m3");
        expect(firing.filter((alert) => alert.includes("DiskFull"))).toEqual(["GuacamoleDiskFull m3"]);
        expect(await highest('guacamole_disk_free_bytes{member="m3",holds="backups"}')).toBe(0);
        disk.free();
        await life.until(
          "it ends",
          async () => !(await prometheus.firing()).includes("GuacamoleDiskFull m3"),
        );
      } finally {
        disk.unmount();
      }
      await life.expectNothingLost();
    });

    part("has data for each panel of the dashboard", async (life) => {
      const { clusterId } = await life.seen("it is seen", () => true);
      const { panels } = JSON.parse((await guacamole("monitoring", "dashboard")).stdout);
      const variables = { $cluster_id: clusterId, $__rate_interval: "20s", $__interval: "2s" };
      expect(panels.length).toBeGreaterThan(10);
      for (const { title, targets } of panels) {
        const [{ expr, instant }] = targets;
        const query = expr.replaceAll(/\$\w+/g, (name: keyof typeof variables) => variables[name]);
        const found = await (instant ? prometheus.query(query) : prometheus.queryRange(query));
        expect([title, instant ? found.length : Math.min(1, found.length)]).toEqual([title, 1]);
      }
    });

    part("fires once for a lost majority", async (life) => {
      for (const member of await life.standbys()) await life.cluster.killEverything(member);
      await untilFiring(life, "GuacamoleNotWritable");
      const firing = await untilFiring(life, "GuacamoleMajorityLost");
      expect(firing).toEqual([...new Set(firing)]);
    });
  },
  prometheusRefusal() ?? mountRefusal() ?? whyNoPgBouncer(),
);
