/** The server that recovers a backup beside a member's data has the cluster's parameters, and touches nothing that lives. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, realpathSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { RestoreRequest, RestoreTarget } from "../../../src/cluster/backup/restore.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

let farm: PostgresFarm;
let m1: TestServer;
const place = (name: string) => join(dirname(m1.paths.dataDirectory), name);

beforeAll(async () => {
  const [installation] = postgresMajors();
  if (installation === undefined) throw new Error("there is no PostgreSQL");
  farm = await PostgresFarm.create(installation);
  m1 = await farm.addPrimary("m1", {
    parameters: { max_prepared_transactions: "5", track_commit_timestamp: "on" },
  });
  const from = ["-h", m1.socketDirectory, "-p", String(m1.port), "-U", "postgres"];
  m1.runAsOwner([join(m1.binDirectory, "pg_basebackup"), "-D", place("backup"), "-c", "fast", ...from]);
  m1.runAsOwner(["mkdir", place("fast")]);
  for (const statement of [
    "BEGIN; CREATE TABLE ledger AS SELECT 1 AS n; PREPARE TRANSACTION 'x'",
    "COMMIT PREPARED 'x'",
    "SELECT pg_create_restore_point('before')",
    `CREATE TABLESPACE fast LOCATION '${place("fast")}'`,
    "CREATE TABLE account TABLESPACE fast AS SELECT 1 AS n",
    "CHECKPOINT",
    "SELECT pg_switch_wal()",
  ])
    m1.sql(statement);
});
afterAll(() => farm.remove());

/** The primary's own WAL stands for the archive. */
async function recover(target: RestoreTarget, more: Partial<RestoreRequest> = {}) {
  await m1.restore({ kind: "forget-restore" });
  const wal = join(m1.paths.dataDirectory, "pg_wal");
  const tell = `cat /proc/$(head -1 postmaster.pid)/cmdline > ${place("arguments")}; echo "%p" > ${place("asked")}`;
  const restoreCommand = `KEY=secret; ${tell}; cp ${wal}/%f "%p"`;
  const source = { kind: "command", value: `cp -a ${place("backup")} "%p"` } as const;
  await m1.restore({ kind: "begin-restore", restore: { target, source, restoreCommand, ...more } });
  return until("the recovery has ended", async () => {
    const report = await m1.restore({ kind: "describe-restore" });
    return report?.phase === "ready" || report?.phase === "failed" ? report : null;
  });
}

test("it replays two-phase commits, keeps commit timestamps, and shows nobody the command", async () => {
  expect(await recover({ kind: "name", value: "before" })).toMatchObject({ phase: "ready", problem: null });
  const { restoreDirectory } = m1.paths;
  expect(readdirSync(join(restoreDirectory, "pg_commit_ts"))).not.toEqual([]);
  expect(readFileSync(place("arguments"), "utf8")).toContain("recovery_target_name=before");
  expect(readFileSync(place("arguments"), "utf8")).not.toContain("secret");
  expect(readFileSync(place("asked"), "utf8")).toStartWith(`${restoreDirectory}/pg_wal/`);
  // Members start with at least the limits that the control file has.
  const control = Bun.spawnSync([
    join(m1.binDirectory, "pg_controldata"),
    restoreDirectory,
  ]).stdout.toString();
  expect(control).toMatch(/max_prepared_xacts setting: +5\n/);
  expect(statSync(join(restoreDirectory, "pg_tblspc")).mode & 0o777).toBe(0o700);
});

test("it stops before a tablespace that was created after the backup", async () => {
  const file = join(m1.paths.dataDirectory, m1.sql("SELECT pg_relation_filepath('account')"));
  const writtenAtMs = statSync(file).mtimeMs;
  const { phase, problem } = await recover({ kind: "latest", value: "" });
  expect(phase).toBe("failed");
  expect(problem).toContain(wording("tablespace-was-created-after-backup"));
  expect(statSync(file).mtimeMs).toBe(writtenAtMs);
  await m1.restore({ kind: "forget-restore" });
  expect(existsSync(file)).toBe(true);
});

test("all that the archive has is not the bare backup, unless an operator accepts that", async () => {
  const latest = { kind: "latest", value: "" } as const;
  const lastWal = m1.sql("SELECT pg_walfile_name(pg_current_wal_lsn() - 1)");
  const short = await recover(latest, { restoreCommand: "false", lastWal });
  expect(short.phase).toBe("failed");
  expect(short.problem).toContain(
    wording("but-archive-has-all-up", wording("restore-command-returned-no-wal"), lastWal),
  );
  expect((await recover(latest, { restoreCommand: "false", lastWal: null })).problem).toContain(
    wording("no-member-knows"),
  );
  expect((await recover(latest, { restoreCommand: "false" })).phase).toBe("ready");
  // The backup is newer than the archive.
  expect(
    (await recover(latest, { restoreCommand: "false", lastWal: "000000010000000000000001" })).phase,
  ).toBe("ready");
});

test("a link to the member's WAL is not followed", async () => {
  const wal = join(m1.paths.dataDirectory, "pg_wal");
  const histories = () => readdirSync(wal).filter((name) => name.endsWith(".history"));
  const before = histories();
  const value = `cp -a ${place("backup")} %p && rm -r %p/pg_wal && ln -s ${wal} %p/pg_wal`;
  const report = await recover({ kind: "name", value: "before" }, { source: { kind: "command", value } });
  expect(report).toMatchObject({ phase: "ready", problem: null });
  expect(histories()).toEqual(before);
});

test("with unknown data in place, neither that nor the recovered backup is adopted", async () => {
  const { dataId } = (await m1.look()).promises;
  const doubt = { doubt: "it is an earlier copy", ...(dataId === undefined ? {} : { dataId }) };
  expect(await m1.refusal({ kind: "adopt-restored", epoch: epoch(1), ...doubt })).toBe("unavailable");
  expect(await m1.restore({ kind: "describe-restore" })).toMatchObject({ phase: "ready", keptIn: null });
});

test("a doubt about data that a clone has replaced since makes nothing restored", async () => {
  await m1.restore({ kind: "forget-restore" });
  const question = {
    kind: "adopt-restored",
    epoch: epoch(1),
    doubt: "it is an earlier copy",
    dataId: "before",
  } as const;
  expect(await m1.refusal(question)).toBe("unavailable");
  expect(await m1.restore({ kind: "describe-restore" })).toBeNull();
});

test("a time may be written as status prints it", async () => {
  const value = m1.sql(`SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`);
  expect((await recover({ kind: "time", value })).problem).toContain(
    wording("tablespace-was-created-after-backup"),
  );
});

test("it stays out of a tablespace also while the data directory is away, until an operator has emptied that", async () => {
  const { dataDirectory, stateDirectory } = m1.paths;
  const file = join(dataDirectory, m1.sql("SELECT pg_relation_filepath('account')"));
  const account = realpathSync(file);
  await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
  const writtenAtMs = statSync(account).mtimeMs;
  renameSync(dataDirectory, place("away"));
  const latest = { kind: "latest", value: "" } as const;
  const restoreCommand = `cp ${place("away")}/pg_wal/%f "%p"`;
  expect((await recover(latest, { restoreCommand })).problem).toContain("tablespaces-emptied");
  expect(statSync(account).mtimeMs).toBe(writtenAtMs);
  for (const name of readdirSync(place("fast"))) rmSync(join(place("fast"), name), { recursive: true });
  m1.runAsOwner(["touch", join(stateDirectory, "tablespaces-emptied")]);
  expect(await recover(latest, { restoreCommand })).toMatchObject({ phase: "ready" });
  expect([existsSync(account), existsSync(join(stateDirectory, "tablespaces-emptied"))]).toEqual([
    true,
    false,
  ]);
  await m1.restore({ kind: "forget-restore" });
  renameSync(place("away"), dataDirectory);
  await until("the former data is unknown", async () =>
    JSON.stringify(await m1.look()).includes(wording("restore-has-written-into")) ? true : null,
  );
});
