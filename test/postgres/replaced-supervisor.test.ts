/** A supervisor of another release is replaced while PostgreSQL goes on (`roadmap/0002-failover.md`, *Replacing a supervisor*). */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import { isSameProcess, processStartTicks } from "../../src/supervisor/process/process-table.ts";
import { StateLock } from "../../src/supervisor/state-directory.ts";
import { newestPostgres } from "../support/cluster-life.ts";
import { epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { LAST_RELEASE, nameOf, whyNoHistory } from "../support/releases/releases.ts";
import { until, untilTrue } from "../support/until.ts";
import { wording } from "../support/wording/wording.ts";

/** So long that nobody has to renew it meanwhile. */
const LONG_LEASE_MS = 60_000;
const SHORT_LEASE_MS = 3_000;

async function extend(server: TestServer, at: number, durationMs: number): Promise<number> {
  const { stampMs } = await server.look();
  await server.ask({ kind: "extend-lease", epoch: epoch(at), stampMs, durationMs });
  return stampMs + durationMs;
}

/** Rows come in, one commit after the other, until `stop`, which says how many were acknowledged. */
function writeInto(server: TestServer): { readonly stop: () => Promise<number> } {
  server.sql("CREATE TABLE IF NOT EXISTS kept (x int); TRUNCATE kept");
  const script = join(server.socketDirectory, "writes.sql");
  const writes = Array.from({ length: 400_000 }, (_, n) => `INSERT INTO kept VALUES (${n}) RETURNING x;`);
  writeFileSync(script, writes.join("\n"));
  const writing = server.sqlInBackground(`\\i ${script}`);
  return {
    stop: async () => {
      const isWriting = "query LIKE 'INSERT INTO kept%' AND pid <> pg_backend_pid()";
      server.sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${isWriting}`);
      return (await writing).split("\n").filter((line) => /^\d+$/.test(line)).length;
    },
  };
}

async function countRows(server: TestServer): Promise<number> {
  return Number(server.sql("SELECT count(*) FROM kept"));
}

function whoIs(pid: number): () => boolean {
  const startTicks = defined(processStartTicks(pid), "it runs");
  return () => isSameProcess(pid, startTicks);
}

const noHistory = whyNoHistory(LAST_RELEASE);

describe.skipIf(noHistory !== null)(
  `of the previous release${noHistory === null ? "" : ` (${noHistory})`}`,
  () => {
    let farm: PostgresFarm;
    let m1: TestServer;

    beforeAll(async () => {
      farm = await PostgresFarm.create(newestPostgres());
      m1 = await farm.addPrimary("m1");
      await m1.endSupervisor("SIGTERM");
      await m1.supervise([releasedBinary(LAST_RELEASE), "supervise"]);
    });

    afterAll(() => farm.remove());

    test("it continues if the next one could not read the pledges", async () => {
      const isThere = whoIs(m1.supervisorPid);
      const promises = readFileSync(m1.paths.promisesFile);
      writeFileSync(m1.paths.promisesFile, "{}");
      const replaced = await m1.replaceSupervisor("next");
      writeFileSync(m1.paths.promisesFile, promises);

      expect(replaced).toMatchObject({ ok: false });
      expect(replaced.ok ? "" : replaced.error).toContain(wording("is-damaged-it-contains-promises"));
      expect(isThere()).toBe(true);
      expect((await m1.look()).supervisor.release).toBe(nameOf(LAST_RELEASE));
    });

    test("the next one takes over lease, pledges and PostgreSQL while clients write", async () => {
      await extend(m1, 1, LONG_LEASE_MS);
      const before = await m1.look();
      const isThere = whoIs(m1.supervisorPid);
      const writer = writeInto(m1);
      await until("rows come in", async () => ((await countRows(m1)) > 100 ? true : null));
      expect(await m1.replaceSupervisor("next")).toMatchObject({ ok: true });

      expect(isThere()).toBe(false);
      const report = await m1.look();
      expect(report.supervisor).toMatchObject({ pid: m1.supervisorPid, release: "next" });
      expect(report.promises).toEqual(before.promises);
      expect(report.isRestored).toBeUndefined();
      expect(report.postmaster?.pid).toBe(defined(before.postmaster?.pid, "PostgreSQL runs"));
      expect(report.lease?.epoch).toBe(epoch(1));
      expect(report.lease?.remainingMs).toBeLessThan(LONG_LEASE_MS);
      const rows = await countRows(m1);
      await until("rows still come in", async () => ((await countRows(m1)) > rows + 100 ? true : null));
      const acknowledged = await writer.stop();
      expect(acknowledged).toBeGreaterThan(200);
      expect(await countRows(m1)).toBeGreaterThanOrEqual(acknowledged);
    });

    test("the next one stops PostgreSQL before its lease ends", async () => {
      await extend(m1, 2, SHORT_LEASE_MS);
      // The supervisor's own record has the time: on a busy machine this process hears of the end late.
      const record = await until("the end of the lease is logged", async () => {
        const lines = readFileSync(m1.paths.supervisorLogFile, "utf8").split("\n");
        return lines.find((line) => line.includes('"supervisor.lease.ended"')) ?? null;
      });
      expect(JSON.parse(record).leftMs).toBeGreaterThan(0);
      await untilTrue("the end is told", () => m1.events.some(({ kind }) => kind === "lease-ended"));
      expect((await m1.look()).postmaster).toBeNull();
    });
  },
);

describe("of this release", () => {
  let farm: PostgresFarm;
  let m1: TestServer;

  beforeAll(async () => {
    farm = await PostgresFarm.create(newestPostgres());
    m1 = await farm.addPrimary("m1");
  });

  afterAll(() => farm.remove());

  test("the next one takes over PostgreSQL, its lease and the pledges", async () => {
    await extend(m1, 1, LONG_LEASE_MS);
    const { promises, postmaster } = await m1.look();
    const isThere = whoIs(m1.supervisorPid);
    expect(await m1.replaceSupervisor("next")).toMatchObject({ ok: true });

    const report = await m1.look();
    expect(report).toMatchObject({ promises, lease: { epoch: epoch(1) }, supervisor: { release: "next" } });
    expect(report.postmaster?.pid).toBe(defined(postmaster?.pid, "PostgreSQL runs"));
    expect(isThere()).toBe(false);
    await m1.ask({ kind: "release-lease", epoch: epoch(1) });
  });

  test("a supervisor of the same release is not replaced", async () => {
    const isThere = whoIs(m1.supervisorPid);
    const replaced = await m1.replaceSupervisor("next");
    expect(replaced.ok ? "" : replaced.error).toContain(wording("restart-member"));
    expect(isThere()).toBe(true);
  });

  test("it continues if the next one has no programs of the running server's major", async () => {
    const file = join(m1.paths.dataDirectory, "PG_VERSION");
    const [isThere, version] = [whoIs(m1.supervisorPid), readFileSync(file)];
    writeFileSync(file, "99\n");
    const replaced = await m1.replaceSupervisor("other");
    writeFileSync(file, version);
    expect(replaced.ok ? "" : replaced.error).toContain(wording("running-server-is", "99"));
    expect(isThere()).toBe(true);
  });

  test("it continues if the next one crashes with the lock, or never takes it", async () => {
    const isThere = whoIs(m1.supervisorPid);
    const lock = new StateLock(m1.paths);
    for (const mayTake of [true, false]) {
      await m1.ask({ kind: "hand-over" });
      if (mayTake) await until("the lock is free", async () => (lock.take() ? true : null));
      await Bun.sleep(200);
      lock.release();
      await m1.reconnect();
      expect(isThere()).toBe(true);
      expect(lock.take()).toBe(false);
      expect((await m1.look()).supervisor.pid).toBe(m1.supervisorPid);
    }
  });

  test("a supervisor that no member has started is left alone", async () => {
    await m1.endSupervisor("SIGTERM");
    const { dataDirectory, socketFile } = m1.paths;
    const places = ["--socket", socketFile, "--data-dir", dataDirectory, "--bin-dir", m1.binDirectory];
    const program = join(import.meta.dir, "../support/postgres/postgres-supervise.ts");
    m1.spawnAsOwner([process.execPath, program, ...places]);
    await m1.reconnect();
    const pid = (await m1.look()).supervisor.pid;
    const isThere = whoIs(pid);

    const replaced = await m1.replaceSupervisor("other");
    expect(replaced.ok ? "" : replaced.error).toContain(wording("it-was-started-separately-process", pid));
    expect(isThere()).toBe(true);
    process.kill(pid, "SIGTERM");
    await until("it has ended", async () => (isThere() ? null : true));
    await m1.supervise();
  });
});
