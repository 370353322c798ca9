/** Standbys read the primary's hot blocks. The kernel's own tool says what it has cached. */
import { expect } from "bun:test";
import { truncateSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

// The tests' /tmp is in memory, and nothing can be evicted from there.
process.env["TMPDIR"] = "/var/tmp";

const MB = 2 ** 20;
const READ_ALL = "SELECT count(*) FROM hot; SELECT count(*) FROM far; SELECT count(*) FROM fleeting";

function run(...command: string[]): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync(command);
  expect({ exitCode, errors: stderr.toString() }).toEqual({ exitCode: 0, errors: "" });
  return stdout.toString();
}

const cachedBytes = (file: string) => Number(run("fincore", "-bno", "RES", file));

function evict(file: string): void {
  run("sync", file);
  run("dd", `if=${file}`, "iflag=nocache", "count=0", "status=none");
}

async function fileOf(life: ClusterLife, member: LocalMember, table: string): Promise<string> {
  const path = await life.sql(await life.primary(), `SELECT pg_relation_filepath('${table}')`);
  return join(member.dataDirectory, path);
}

/** All members have the primary's data in their files. */
async function flush(life: ClusterLife): Promise<void> {
  const lsn = await life.sql(await life.primary(), "CHECKPOINT; SELECT pg_current_wal_flush_lsn()");
  for (const standby of await life.standbys()) {
    const isReplayed = `SELECT pg_last_wal_replay_lsn() >= '${lsn}'`;
    await life.until("the standby has replayed", async () => (await life.sql(standby, isReplayed)) === "t");
    await life.sql(standby, "CHECKPOINT");
  }
}

const untilWarm = (life: ClusterLife, { name }: LocalMember, listedAfter: string) =>
  life.seen(`${name} has all of a new list`, ({ members }) => {
    const cache = members.find((each) => each.name === name)?.cache;
    return cache !== undefined && cache.listedAt > listedAfter && cache.cachedBytes === cache.wantedBytes;
  });

async function expectCached(life: ClusterLife, member: LocalMember, table: string): Promise<void> {
  const bytes = Number(await life.sql(member, `SELECT pg_relation_size('${table}')`));
  expect(bytes).toBeGreaterThan(MB);
  // A busy kernel may have evicted some pages again.
  expect(cachedBytes(await fileOf(life, member, table))).toBeGreaterThan(0.9 * bytes);
}

describeLife(
  "warm standbys",
  () => makeCluster(3),
  (part) => {
    part("a new cluster warms its standbys, until that is turned off", async (life) => {
      await life.bringUp("warm");
      for (const standby of await life.standbys()) await untilWarm(life, standby, "");
      expect(Bun.YAML.parse(await life.command("spec", "export"))).toMatchObject({
        cache: { warmStandbys: true, ifPossible: true },
      });
      await life.command("topology", "set", "--warm-standbys", "no");
      await life.seen("no member reports a cache", ({ members }) => members.every(({ cache }) => !cache));
    });

    part("a standby that may become primary reads the hot blocks, and no others", async (life) => {
      const primary = await life.primary();
      const [warm, never] = (await life.standbys()) as [LocalMember, LocalMember];
      await life.command("member", "set", never.name, "--failover", "no");
      // The members share a host, so each needs the tablespace inside its own data directory.
      await life.command("config", "set", "allow_in_place_tablespaces=on");
      expect(await life.sql(primary, "CREATE TABLESPACE other LOCATION ''")).toBe("");
      const tables = `
        CREATE TABLE hot AS SELECT n, repeat('x', 200) FROM generate_series(1, 45000) n;
        CREATE TABLE far TABLESPACE other AS TABLE hot LIMIT 9000;
        CREATE UNLOGGED TABLE fleeting AS TABLE far;
        CREATE TABLE large (n int) WITH (autovacuum_enabled = off);
        CREATE SEQUENCE fired;
        CREATE FUNCTION fire() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM nextval(''public.fired''); END';
        CREATE EVENT TRIGGER watch ON ddl_command_start EXECUTE FUNCTION fire()`;
      expect(await life.sql(primary, tables)).toBe("");
      await life.sql(primary, READ_ALL);
      await flush(life);
      for (const member of life.cluster.members) {
        // Pages of zeros are valid, so a sparse file stands in for a table with a second segment.
        const large = await fileOf(life, member, "large");
        run("cp", "-p", large, `${large}.1`);
        truncateSync(large, 1_024 * MB);
        truncateSync(`${large}.1`, 64 * MB);
        if (member !== primary) for (const table of ["hot", "far"]) evict(await fileOf(life, member, table));
      }
      expect(await life.sql(primary, "SELECT count(*) FROM large WHERE ctid = '(133000,1)'")).toBe("0");
      expect(cachedBytes(await fileOf(life, warm, "hot"))).toBe(0);

      await life.command("topology", "set", "--warm-standbys", "yes");
      const { members } = await untilWarm(life, warm, "");
      for (const table of ["hot", "far"]) await expectCached(life, warm, table);
      const large = await fileOf(life, warm, "large");
      expect(cachedBytes(large)).toBe(0);
      expect(cachedBytes(`${large}.1`)).toBeWithin(8_192, 8 * MB + 1);
      expect(cachedBytes(await fileOf(life, never, "hot"))).toBe(0);
      expect(members.filter(({ cache }) => cache !== undefined).map(({ name }) => name)).toEqual([warm.name]);
      const traces = `SELECT is_called, (SELECT count(*) FROM pg_proc WHERE probin LIKE '%buffercache%') FROM fired`;
      expect(await life.sql(primary, traces)).toBe("f|0");
    });

    part("the former primary is warmed in turn, after tables were dropped and rewritten", async (life) => {
      const former = await life.primary();
      await life.command("switchover");
      await life.untilWhole();
      const primary = await life.primary();
      for (const statement of ["DROP TABLE large", "TRUNCATE far", "VACUUM FULL hot", READ_ALL])
        await life.sql(primary, statement);
      await flush(life);
      evict(await fileOf(life, former, "hot"));
      const evictedAt = new Date().toISOString();
      await life.sql(primary, "INSERT INTO far TABLE hot LIMIT 1000");
      const { warnings } = await untilWarm(life, former, evictedAt);
      await expectCached(life, former, "hot");
      expect(warnings.filter(({ code }) => code === "loop-failing")).toEqual([]);
    });
  },
  Bun.which("fincore") === null ? "fincore of util-linux is missing" : null,
);
