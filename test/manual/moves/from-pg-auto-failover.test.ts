/** A formation of pg_auto_failover from Debian's packages, with its monitor on a fourth host, is taken over as docs/reference/adoption.md has it. */
import { expect } from "bun:test";
import { LOGIN } from "../../support/cluster-story.ts";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { BIN, formCluster, planOf, startApplication, TAKE_IT_OVER } from "../runner/former-servers.ts";
import { dataInodes, expectSound, failOver, threeOf, untilEachSays } from "../runner/looks.ts";
import { describeManual } from "../runner/manual-hosts.ts";
import { Page, succeed } from "../runner/page.ts";

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");
const AS_OWNER = { user: "postgres" };

/** As its own manual has it, with the unit that it writes. */
async function create(host: DebianHost, data: string, what: string): Promise<void> {
  const options = `--pgdata ${data} --pgctl ${BIN}/pg_ctl --pgport 5432 --hostname ${host.address} --auth trust --ssl-self-signed`;
  await succeed(host, `pg_autoctl create ${what} ${options}`, AS_OWNER);
  const unit = await succeed(host, `pg_autoctl -q show systemd --pgdata ${data}`, AS_OWNER);
  host.write("/etc/systemd/system/pgautofailover.service", unit);
  await host.succeed("systemctl", "enable", "--now", "pgautofailover");
}

describeManual(import.meta.path, {}, (part) => {
  part("the formation runs, and guacamole's cluster is formed", async (story) => {
    const { m1 } = threeOf(story);
    const [monitor] = await Promise.all([story.addHost("monitor"), story.boot()]);
    await Promise.all([monitor, ...story.hosts].map((host) => host.install("postgresql-15-auto-failover")));
    await create(monitor, "/var/lib/postgresql/15/monitor", "monitor");
    const states = "SELECT string_agg(reportedstate::text, ' ' ORDER BY nodeid) FROM pgautofailover.node";
    const onMonitor = { hosts: [monitor], database: "pg_auto_failover" };
    await untilEachSays(story, states, "", onMonitor);
    const wanted = ["single", "primary secondary", "primary secondary secondary"];
    for (const [at, host] of story.hosts.entries()) {
      const uri = `postgres://autoctl_node@${monitor.address}/pg_auto_failover?sslmode=require`;
      await create(host, story.dataDirectory, `postgres --name ${host.name} --monitor '${uri}'`);
      await untilEachSays(story, states, wanted[at] ?? "", onMonitor);
      if (host !== m1) continue;
      const rule = `host ${LOGIN.database} all 10.0.0.0/8 scram-sha-256`;
      await succeed(m1, `echo '${rule}' >> ${story.dataDirectory}/pg_hba.conf`);
      await untilEachSays(story, "SELECT pg_reload_conf()", "t", { hosts: [m1] });
    }
    await startApplication(story, m1);
    await story.startGuacamole();
    await formCluster(story);
    expect(await page.run("plan", m1)).toContain("pgautofailover.service");
    await page.run("adopt", m1, { exitCode: 3 });
  });

  part("it is taken over with its standbys as they are, and commits still wait for one", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    const inodes = await dataInodes(story);
    await page.run("stop-pg-autoctl", story.hosts.toReversed());
    expect(await expectSound(story)).toBe(m1);
    expect((await planOf(story)).obstacles).toEqual([]);
    const said = await page.run("adopt", m1, TAKE_IT_OVER);
    for (const standby of [m2, m3]) await story.sql(standby, /(SELECT .*)\n$/.exec(said)?.[1] ?? "none");
    await page.run("drop-roles", m1);
    await untilEachSays(story, "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'pgauto%'", "0");
    expect(await expectSound(story)).toBe(m1);
    expect(await dataInodes(story)).toEqual(inodes);
    const waitedFor = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
    await untilEachSays(story, waitedFor, "2", { hosts: [m1] });
    await untilEachSays(
      story,
      "SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'pgauto%'",
      "0",
    );
  });

  part("it fails over without the monitor, and the former primary comes back as a standby", async (story) => {
    const { m1 } = threeOf(story);
    await story.host("monitor").powerOff();
    await failOver(story);
    await m1.boot();
    expect(await expectSound(story)).not.toBe(m1);
  });
});
