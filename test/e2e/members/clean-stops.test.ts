/** Hosts are shut down and started again. A primary that ended cleanly, and that nobody replaced, has its unlogged rows afterwards. */
import { expect } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { RecordedData } from "../../../src/cluster/failover/recorded-data.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { runAs } from "../../support/adopt/old-servers.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const FILL =
  "DROP TABLE IF EXISTS carts; CREATE UNLOGGED TABLE carts AS SELECT generate_series(1, 1000) AS id";
/** Longer than any other stop may stand still. */
const STILL_MS = 35_000;
const COUNT = "SELECT count(*) FROM carts";
const TIMELINE = "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)";

async function stopPostgres({ cluster }: ClusterLife, member: LocalMember): Promise<void> {
  const pid = cluster.postmasterPid(member);
  if (pid === null) throw new Error(`no PostgreSQL runs on ${member.name}`);
  process.kill(pid, "SIGINT");
  await cluster.until("PostgreSQL has ended", 60_000, async () => cluster.postmasterPid(member) !== pid);
}

/** The members first, then their servers in fast mode, in this order. */
async function shutDown(life: ClusterLife, members: readonly LocalMember[]): Promise<void> {
  await Promise.all(members.map((member) => life.cluster.killMemberProcess(member)));
  for (const member of members) await stopPostgres(life, member);
  for (const member of members) await life.cluster.killEverything(member);
}

/** `guacamole shutdown` on all hosts at once. */
async function shutdownOnAll({ cluster }: ClusterLife, ...options: readonly string[]): Promise<void> {
  await Promise.all(cluster.members.map((each) => end(each, ...options)));
}

async function end({ configPath }: LocalMember, ...more: readonly string[]): Promise<void> {
  const run = await guacamole("shutdown", "--config", configPath, "--seconds", "3600", ...more);
  expect(run).toMatchObject({ exitCode: 0 });
}

/** Its last checkpoint stands still. @returns what lets it go on. */
async function holdCheckpointer(life: ClusterLife, member: LocalMember): Promise<() => void> {
  const pid = Number(
    await life.sql(member, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"),
  );
  expect(pid).toBeGreaterThan(1);
  process.kill(pid, "SIGSTOP");
  return () => process.kill(pid, "SIGCONT");
}

/** As hosts that are all shut down at once: each member outlives its server. */
async function endHosts(life: ClusterLife): Promise<void> {
  await shutdownOnAll(life);
  for (const member of life.cluster.members) await life.cluster.killEverything(member);
}

/** @returns what checks that this primary is back as it was. */
async function fill(life: ClusterLife, primary: LocalMember): Promise<() => Promise<void>> {
  expect(await life.sql(primary, `SET client_min_messages = warning; ${FILL}`)).toBe("");
  const timeline = await life.sql(primary, TIMELINE);
  const history = await life.command("history", "list");
  const resumed = async () =>
    (await life.ask(primary, "events")).stdout.split(wording("after-clean-stop")).length;
  const before = await resumed();
  return async () => {
    await life.until("the start is recorded", async () => (await resumed()) === before + 1);
    await life.untilWhole();
    expect(await life.sql(primary, COUNT)).toBe("1000");
    expect(await life.sql(primary, TIMELINE)).toBe(timeline);
    expect(await life.command("history", "list")).toBe(history);
  };
}

describeLife(
  "the only member",
  () => makeCluster(1),
  (part) => {
    part("keeps its unlogged rows over a reboot", async (life) => {
      await life.bringUp();
      const only = await life.primary();
      const expectKept = await fill(life, only);
      await endHosts(life);
      await life.cluster.start(only);
      await expectKept();
    });

    part(
      "keeps them if its last checkpoint stands still for long, but ends before the deadline",
      async (life) => {
        const only = await life.primary();
        const expectKept = await fill(life, only);
        const goOn = await holdCheckpointer(life, only);
        const waits = life.countMemberEvents(only, "primary-shutting-down");
        const ended = end(only);
        await life.until(
          "it shuts down",
          async () => life.countMemberEvents(only, "primary-shutting-down") > waits,
        );
        await Bun.sleep(STILL_MS);
        goOn();
        await ended;
        await end(only, "--cancel");
        await expectKept();
      },
    );

    part("starts after pg_resetwal, since no standby knows more", async (life) => {
      const only = await life.primary();
      await untilNoted(life, only);
      await crashAndReset(life, [only]);
      await life.cluster.start(only);
      await life.untilWhole();
      expect(await life.sql(only, "CREATE TABLE after_reset ()")).toBe("");
    });

    part("keeps them if PostgreSQL is stopped beside it", async (life) => {
      const only = await life.primary();
      const expectKept = await fill(life, only);
      await stopPostgres(life, only);
      await expectKept();
    });

    part("loses them in a crash, and says so", async (life) => {
      const only = await life.primary();
      await life.cluster.killEverything(only);
      await life.cluster.start(only);
      await life.until("the history names the table", async () =>
        (await life.ask(only, "history", "show", "1")).stdout.includes("public.carts"),
      );
      expect(await life.sql(only, COUNT)).toBe("0");
    });
  },
);

describeLife(
  "three members that are all stopped",
  () => makeCluster(3),
  (part) => {
    part("wait for their primary, which comes last", async (life) => {
      await life.bringUp();
      await life.command("topology", "set", "--patience", "20s");
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const expectKept = await fill(life, primary);
      await endHosts(life);
      await Promise.all(standbys.map((each) => life.cluster.start(each)));
      await life.until("the primary is waited for", async () =>
        standbys.some((each) => life.countMemberEvents(each, "primary-awaited") > 0),
      );
      await life.cluster.start(primary);
      await expectKept();
    });

    part("wait for it without a limit while failover is paused, also after a cancel", async (life) => {
      await life.command("topology", "set", "--patience", "6500ms");
      await life.command("pause", "--reason", "all hosts move");
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const expectKeptOverCancel = await fill(life, primary);
      await shutdownOnAll(life);
      await shutdownOnAll(life, "--cancel");
      await expectKeptOverCancel();

      const expectKept = await fill(life, primary);
      await endHosts(life);
      const held = () => standbys.reduce((sum, each) => sum + life.countMemberEvents(each, "paused"), 0);
      const before = held();
      await Promise.all(standbys.map((each) => life.cluster.start(each)));
      await life.until("the patience is over", async () => held() > before);
      await life.cluster.start(primary);
      await expectKept();
      await life.command("resume");
      await life.command("topology", "set", "--patience", "20s");
    });

    part("keep their primary if all cancel their shutdown", async (life) => {
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const expectKept = await fill(life, primary);
      await Promise.all(life.cluster.members.map((each) => end(each)));
      for (const each of [primary, ...standbys]) await end(each, "--cancel");
      await expectKept();
    });

    part("leave its data alone while it has no majority, also under a lease", async (life) => {
      await life.command("topology", "set", "--durability", "async", "--yes");
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      await life.until(
        "it acknowledges alone",
        async () => (await life.sql(primary, "SHOW synchronous_standby_names")) === "",
      );
      const expectKept = await fill(life, primary);
      await shutDown(life, [...standbys, primary]);
      const asked = life.countMemberEvents(primary, "ended-cleanly");
      await life.cluster.start(primary);
      await life.until("it asks", async () => life.countMemberEvents(primary, "ended-cleanly") > asked);
      expect(life.cluster.postmasterPid(primary)).toBeNull();
      await Promise.all(standbys.map((each) => life.cluster.start(each)));
      await expectKept();
    });

    part("let its last checkpoint outlast the lease, when the majority has gone first", async (life) => {
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const expectKept = await fill(life, primary);
      const goOn = await holdCheckpointer(life, primary);
      const leases = life.countEvents(primary, "supervisor.lease.ended");
      const ended = end(primary);
      await Promise.all(standbys.map((each) => end(each)));
      for (const each of standbys) await life.cluster.killEverything(each);
      await life.until(
        "the lease is over",
        async () => life.countEvents(primary, "supervisor.lease.ended") > leases,
      );
      goOn();
      await ended;
      await life.cluster.killEverything(primary);
      await Promise.all(life.cluster.members.map((each) => life.cluster.start(each)));
      await expectKept();
      await life.command("topology", "set", "--durability", "quorum");
      await life.until(
        "commits wait for standbys",
        async () => (await life.sql(primary, "SHOW synchronous_standby_names")) !== "",
      );
    });

    part("do not go back to a snapshot of the stopped primary", async (life) => {
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      const volume = dirname(primary.dataDirectory);
      const expectKept = await fill(life, primary);
      await shutDown(life, [primary, ...standbys]);
      expect(Bun.spawnSync(["cp", "-a", volume, `${volume}.snapshot`]).stderr.toString()).toBe("");
      await Promise.all(life.cluster.members.map((each) => life.cluster.start(each)));
      await expectKept();
      expect(await life.sql(primary, "CREATE TABLE later AS SELECT 1 AS id")).toBe("");
      await shutDown(life, [primary, ...standbys]);
      rmSync(volume, { recursive: true });
      renameSync(`${volume}.snapshot`, volume);
      await Promise.all(life.cluster.members.map((each) => life.cluster.start(each)));
      const successor = await life.successorOf(primary);
      expect(await life.sql(successor, "SELECT id FROM later")).toBe("1");
    });
  },
);

/** Cuts the power of all hosts, and runs `pg_resetwal` on these members. */
async function crashAndReset(life: ClusterLife, members: readonly LocalMember[]): Promise<void> {
  await Promise.all(life.cluster.members.map((each) => life.cluster.killEverything(each)));
  for (const { dataDirectory } of members) {
    rmSync(join(dataDirectory, "postmaster.pid"));
    runAs(life, "pg_resetwal", "--force", dataDirectory);
  }
}

/** A supervisor notes its data within a few seconds of a promotion or a clone. */
async function untilNoted(life: ClusterLife, primary: LocalMember): Promise<void> {
  const isNoted = (member: LocalMember) => {
    const file = `${member.dataDirectory}.guacamole/noted-data.json`;
    if (!existsSync(file)) return false;
    return (JSON.parse(readFileSync(file, "utf8")) as RecordedData).isPrimary === (member === primary);
  };
  await life.until("each member's data is noted", async () => life.cluster.members.every(isNoted));
}

async function untilKept(life: ClusterLife, { name }: LocalMember): Promise<void> {
  await life.until(`the data of ${name} waits for a decision`, async () => {
    const warnings = (await life.seenByAny())?.warnings ?? [];
    return warnings.some(({ code, text }) => code === "restored-by-hand" && text.includes(name));
  });
}

describeLife(
  "three members that have crashed",
  () => makeCluster(3),
  (part) => {
    part("keep their commits after pg_resetwal and a trial start on the primary", async (life) => {
      await life.bringUp();
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      await untilNoted(life, primary);
      expect(await life.sql(primary, "CREATE TABLE orders AS SELECT 1 AS id")).toBe("");
      await crashAndReset(life, [primary]);
      runAs(life, "postgres", "--single", "-D", primary.dataDirectory, "postgres");
      await life.cluster.start(primary);
      await Promise.all(standbys.map((each) => life.cluster.start(each)));
      expect(await life.sql(await life.successorOf(primary), "SELECT id FROM orders")).toBe("1");
      await untilKept(life, primary);
      await life.command("member", "reinit", primary.name, "--yes");
      await life.untilWhole();
    });

    part("wait for an operator after pg_resetwal on all, who can adopt the data of one", async (life) => {
      const primary = await life.primary();
      await untilNoted(life, primary);
      expect(await life.sql(primary, "CHECKPOINT")).toBe("");
      await crashAndReset(life, life.cluster.members);
      await Promise.all(life.cluster.members.map((each) => life.cluster.start(each)));
      for (const each of life.cluster.members) await untilKept(life, each);
      await life.command("restore", "adopt", primary.name, "--yes");
      await life.untilWhole();
      expect(await life.sql(primary, "INSERT INTO orders VALUES (2); SELECT sum(id) FROM orders")).toBe("3");
    });
  },
);
