/** A cluster of repmgr from Debian's packages, with repmgrd on each host, is taken over as docs/reference/adoption.md has it. */
import { expect } from "bun:test";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import {
  BIN,
  createDebiansCluster,
  DATA,
  formCluster,
  planOf,
  startApplication,
  TAKE_IT_OVER,
} from "../runner/former-servers.ts";
import {
  AS_POSTGRES,
  dataInodes,
  expectSound,
  failOver,
  startTimes,
  threeOf,
  untilAllStream,
  untilEachSays,
} from "../runner/looks.ts";
import { describeManual } from "../runner/manual-hosts.ts";
import { Page, succeed } from "../runner/page.ts";

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");
const FILE = "/etc/repmgr.conf";

const repmgr = (host: DebianHost, words: string) =>
  host.succeed(...AS_POSTGRES, "repmgr", "-f", FILE, ...words.split(" "));

async function install(host: DebianHost, at: number): Promise<void> {
  await host.install("repmgr");
  const rules = ["repmgr", "replication"].map((database) => `host ${database} repmgr 10.0.0.0/24 trust`);
  await createDebiansCluster(host, ["shared_preload_libraries = 'repmgr'", "wal_log_hints = on"], rules);
  const settings = {
    node_id: at + 1,
    node_name: host.name,
    conninfo: `host=${host.address} user=repmgr dbname=repmgr`,
    data_directory: DATA,
    pg_bindir: BIN,
    use_replication_slots: "yes",
    failover: "automatic",
    promote_command: `repmgr -f ${FILE} standby promote`,
    follow_command: `repmgr -f ${FILE} standby follow --upstream-node-id=%n`,
  };
  host.write(
    FILE,
    Object.entries(settings)
      .map(([name, value]) => `${name}='${value}'\n`)
      .join(""),
  );
  host.write(
    "/etc/default/repmgrd",
    `REPMGRD_ENABLED=yes\nREPMGRD_CONF=${FILE}\nREPMGRD_OPTS=--daemonize=false\n`,
  );
}

describeManual(import.meta.path, { data: "/var/lib/postgresql/15/main" }, (part) => {
  part("repmgr's cluster runs, and guacamole's is formed", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await story.boot();
    await Promise.all(story.hosts.map(install));
    await m1.succeed("pg_ctlcluster", "15", "main", "start");
    await story.sql(m1, "CREATE ROLE repmgr SUPERUSER LOGIN");
    await story.sql(m1, "CREATE DATABASE repmgr OWNER repmgr");
    await repmgr(m1, "primary register");
    for (const standby of [m2, m3]) {
      await standby.succeed("find", DATA, "-mindepth", "1", "-delete");
      await repmgr(standby, `-h ${m1.address} -U repmgr -d repmgr standby clone --fast-checkpoint`);
      await standby.succeed("pg_ctlcluster", "15", "main", "start");
      await repmgr(standby, "standby register --wait-sync");
    }
    for (const host of story.hosts) await host.succeed("systemctl", "restart", "repmgrd");
    await untilEachSays(story, "SELECT repmgr.repmgrd_is_running()", "t", { database: "repmgr" });
    await startApplication(story, m1);
    await story.startGuacamole(story.hosts, page.text("data-dir"));
    await formCluster(story);
    expect(await untilAllStream(story)).toBe(m1);
  });

  part("it is not taken over while repmgrd runs on any host, and PostgreSQL outlives that", async (story) => {
    const { m1 } = threeOf(story);
    const started = await startTimes(story);
    expect(await page.run("plan", m1)).toContain("repmgrd.service");
    for (const [done, host] of story.hosts.toReversed().entries()) {
      // Its process and its service.
      expect((await planOf(story)).obstacles).toEqual(
        Array(2 * (3 - done)).fill(expect.stringContaining("repmgrd")),
      );
      await page.run("adopt", m1, { exitCode: 3 });
      await page.run("stop-repmgrd", host);
      expect((await host.run("pgrep", "--exact", "repmgrd")).exitCode).toBe(1);
    }
    expect(await startTimes(story)).toEqual(started);
  });

  part("it is taken over with its standbys as they are", async (story) => {
    const { m1 } = threeOf(story);
    const inodes = await dataInodes(story);
    await page.run("adopt", m1, TAKE_IT_OVER);
    expect(await expectSound(story)).toBe(m1);
    expect(await dataInodes(story)).toEqual(inodes);
    await untilEachSays(
      story,
      "SELECT count(*) FROM pg_replication_slots WHERE slot_name LIKE 'repmgr%'",
      "0",
    );
  });

  part("it runs without what was left of repmgr, and without its package", async (story) => {
    await page.run("remove-repmgr", story.host("m1"));
    await untilEachSays(
      story,
      "SELECT to_regrole('repmgr'), current_setting('shared_preload_libraries')",
      "|",
    );
    await Promise.all(
      story.hosts.map((host) => host.succeed("dpkg", "--purge", "repmgr", "postgresql-15-repmgr")),
    );
    const primary = await expectSound(story);
    await succeed(primary, "guacamole topology set --durability quorum");
    await failOver(story);
    await primary.boot();
    expect(await expectSound(story)).not.toBe(primary);
  });
});
