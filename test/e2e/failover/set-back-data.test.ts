/** A data volume comes back from a snapshot, with the supervisor's files on it. Only the Raft log, on another disk, knows better. */
import { expect } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

/** Each of these reasons says that the data is not what the member had. The test cannot choose which one is found first. */
const OTHER_DATA = new RegExp(
  [
    wording("this-member-had"),
    wording("its-volume-is-earlier-copy"),
    wording("known-data-this-member-had"),
    wording("noted-data-this-member-had"),
    wording("wal-that-this-member-had"),
    wording("its-wal-at-is-other"),
    wording("it-lacks-wal-at-which-this-member"),
    wording("cluster-this-member-had"),
  ]
    .map((words) => regex`${words}`.source)
    .join("|"),
);

const volumeOf = ({ dataDirectory }: LocalMember) => dirname(dataDirectory);

function takeSnapshot(life: ClusterLife, member: LocalMember): void {
  const volume = volumeOf(member);
  rmSync(`${volume}.other`, { recursive: true, force: true });
  life.cluster.freezeEverything(member);
  const copied = Bun.spawnSync(["cp", "-a", volume, `${volume}.other`]);
  life.cluster.thawEverything(member);
  expect(copied.stderr.toString()).toBe("");
}

/** The volume and its snapshot change places. */
function swap(member: LocalMember): void {
  const volume = volumeOf(member);
  renameSync(volume, `${volume}.moving`);
  renameSync(`${volume}.other`, volume);
  renameSync(`${volume}.moving`, `${volume}.other`);
}

/** A snapshot, a table that it lacks, and the end of the host, which the leader notes. */
async function setBack(life: ClusterLife, member: LocalMember, table: string): Promise<void> {
  takeSnapshot(life, member);
  await life.untilWhole();
  const file = join(stateDirectoryOf(member), "presence.json");
  const presence = () => (existsSync(file) ? readFileSync(file, "utf8") : "");
  const known = presence();
  await life.until("its supervisor has seen it since", async () => presence() !== known);
  expect(
    await life.sql(await life.primary(), `CREATE TABLE ${table} AS SELECT generate_series(1, 100000)`),
  ).toBe("");
  const written = await life.sql(await life.primary(), "SELECT pg_current_wal_flush_lsn()");
  const others = life.cluster.members.filter((each) => each !== member);
  await life.until("all others have heard how far it is", async () => {
    const seen = await Promise.all(others.map((other) => life.cluster.cluster(other)));
    const positions = seen.map(
      (each) => each?.members.find(({ name }) => name === member.name)?.position?.split(":")[1] ?? "0/0",
    );
    const have = positions.map((lsn) => `'${lsn}'::pg_lsn >= '${written}'`).join(" AND ");
    return (await life.sql(member, `SELECT ${have}`)) === "t";
  });
  const notes = () =>
    others.reduce((sum, other) => sum + life.countMemberEvents(other, "departure-noted"), 0);
  const before = notes();
  await life.cluster.killEverything(member);
  await life.until("its departure is noted", async () => notes() > before);
  swap(member);
}

function runAlone({ cluster }: ClusterLife, { dataDirectory }: LocalMember, statement: string): void {
  const command = [join(cluster.binDirectory, "postgres"), "--single", "-D", dataDirectory, "postgres"];
  const stdin = Buffer.from(`${statement}\n`);
  const { uid, gid } = postgresUser();
  const run = Bun.spawnSync(command, { uid, gid, cwd: "/", env: bareEnvironment(), stdin });
  expect(run.success ? "" : run.stderr.toString()).toBe("");
}

async function untilAsked(life: ClusterLife, { name }: LocalMember): Promise<string> {
  const isAsked = ({ code, text }: { code: string; text: string }) =>
    code === "restored-by-hand" && text.includes(name);
  const { warnings } = await life.seen(`somebody is asked about ${name}`, (seen) =>
    seen.warnings.some(isAsked),
  );
  return warnings.find(isAsked)?.text ?? "";
}

describeLife(
  "a data volume that was set back",
  () => makeCluster(3),
  (part) => {
    part("on a standby is left as it is, until an operator gives it up", async (life) => {
      await life.bringUp();
      await life.command("pause", "--reason", "hosts are frozen for their snapshots");
      const [standby] = (await life.standbys()) as [LocalMember];
      await setBack(life, standby, "first");
      await life.cluster.start(standby);
      expect(await untilAsked(life, standby)).toMatch(OTHER_DATA);
      const state =
        "SELECT to_regclass('first'), current_setting('primary_conninfo'), count(*) FROM pg_stat_wal_receiver";
      await life.until("it can be read", async () => (await life.sql(standby, "SELECT 1")) === "1");
      expect(await life.sql(standby, state)).toBe("||0");
      const replica = await fetch(`https://127.0.0.1:${standby.apiPort}/replica`, {
        tls: { rejectUnauthorized: false },
      });
      expect(replica.status).toBe(503);

      await life.command("member", "reinit", standby.name);
      await life.untilWhole();
      await life.untilNoWarning();
      expect(await life.sql(standby, "SELECT count(*) FROM first")).toBe("100000");
    });

    part(
      "on the primary does not count while no standby is there, and the right one counts again",
      async (life) => {
        const primary = await life.primary();
        const [voter, dead] = (await life.standbys()) as [LocalMember, LocalMember];
        await setBack(life, primary, "second");
        // Then it has more WAL than the right one.
        runAlone(life, primary, "CREATE TABLE by_hand AS SELECT generate_series(1, 300000)");
        await life.cluster.start(primary);
        expect(await untilAsked(life, primary)).toMatch(OTHER_DATA);
        await life.cluster.killEverything(dead);
        await life.until(
          "failovers are resumed",
          async () => (await life.ask(voter, "resume")).exitCode === 0,
        );
        await life.until("the failover waits", async () =>
          (await life.ask(voter, "explain", "--output", "json")).stdout.includes("waiting-for-pledges"),
        );

        await life.cluster.killEverything(primary);
        swap(primary);
        await life.cluster.start(primary);
        await life.seen("it takes writes", ({ isWritable }) => isWritable);
        await life.cluster.start(dead);
        await life.untilWhole();
        await life.untilNoWarning();
        expect(await life.sql(await life.primary(), "SELECT count(*) FROM second")).toBe("100000");
      },
    );

    part("becomes the cluster's data if an operator says so", async (life) => {
      await life.command("pause", "--reason", "hosts are frozen for their snapshots");
      const [standby] = (await life.standbys()) as [LocalMember];
      await setBack(life, standby, "third");
      await life.cluster.start(standby);
      await untilAsked(life, standby);
      await life.command("restore", "adopt", standby.name, "--yes");
      expect((await life.untilWhole()).reign?.primary).toBe(standby.name);
      await life.untilNoWarning();
      expect(await life.sql(standby, "SELECT to_regclass('third'), count(*) FROM second")).toBe("|100000");
    });
  },
);
