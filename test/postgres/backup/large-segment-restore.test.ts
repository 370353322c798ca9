/** Large WAL segments make PostgreSQL's built-in WAL sizes invalid, and a small `wal_keep_size` useless. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const FIRST = { epoch: epoch(1), timelines: [] };
let farm: PostgresFarm;

beforeAll(async () => {
  farm = await PostgresFarm.create(defined(postgresMajors()[0], "PostgreSQL is installed"));
});
afterAll(() => farm.remove());

/** Its base file is empty, like that of a backup of a server whose configuration was in /etc. */
async function startWithoutBaseFile(name: string, walSegmentMb: number): Promise<TestServer> {
  const server = await farm.add(name);
  await farm.installCertificates(server);
  const options = { encoding: "UTF8", locale: "C", walSegmentMb };
  await server.ask({ kind: "initdb", clusterId: CLUSTER_ID, options });
  writeFileSync(join(server.paths.dataDirectory, "postgresql.conf"), "");
  const settings = server.settings({ parameters: { autovacuum: "off" } });
  await server.ask({ kind: "configure", ...FIRST, settings });
  await server.ask({ kind: "start", epoch: epoch(1) });
  await server.probed("standby");
  return server;
}

test("a server with segments of 1024 MB starts, and keeps a whole segment for its standbys", async () => {
  const server = await startWithoutBaseFile("m1", 1024);
  expect(server.sql("SELECT current_setting('min_wal_size'), current_setting('wal_keep_size')")).toBe(
    "5GB|1GB",
  );
});

test("a recovery that ends just before the end of a segment keeps the new timeline's first segment", async () => {
  const server = await startWithoutBaseFile("m2", 256);
  await server.ask({ kind: "promote", ...FIRST, needsLease: false });
  await server.probed("primary");
  const backup = join(dirname(server.paths.dataDirectory), "backup");
  const from = ["-h", server.socketDirectory, "-p", String(server.port), "-U", "postgres"];
  server.runAsOwner([join(server.binDirectory, "pg_basebackup"), "-D", backup, "-N", "-c", "fast", ...from]);
  // The restore point leaves less room in its segment than the checkpoints after the recovery take.
  server.sql(`DO $$ DECLARE room bigint; BEGIN LOOP
    room := 2 ^ 28 - (pg_current_wal_insert_lsn() - '0/0') % (2 ^ 28)::bigint;
    EXIT WHEN room BETWEEN 120 AND 220;
    PERFORM pg_logical_emit_message(false, '', repeat('x', greatest(room / 2 - 200, 0)::int));
  END LOOP; PERFORM set_config('test.segment', pg_walfile_name(pg_create_restore_point('edge')), false);
  EXECUTE format('CREATE TABLE edge AS SELECT %L AS segment', current_setting('test.segment')); END $$`);
  server.sql("CHECKPOINT");
  const restore = {
    target: { kind: "name", value: "edge" },
    source: { kind: "command", value: `cp -a ${backup} "%p"` },
    restoreCommand: `cp ${server.paths.dataDirectory}/pg_wal/%f "%p"`,
  } as const;
  await server.restore({ kind: "begin-restore", restore });
  const report = await until("the recovery has ended", async () => {
    const seen = await server.restore({ kind: "describe-restore" });
    return seen?.phase === "ready" || seen?.phase === "failed" ? seen : null;
  });
  expect(report).toMatchObject({ phase: "ready", problem: null });
  const names = readdirSync(join(server.paths.restoreDirectory, "pg_wal"));
  const newTimeline = names
    .filter((name) => name.endsWith(".history"))
    .toSorted()
    .at(-1)
    ?.slice(0, 8);
  expect(names).toContain(`${newTimeline}${server.sql("SELECT segment FROM edge").slice(8)}`);
});
