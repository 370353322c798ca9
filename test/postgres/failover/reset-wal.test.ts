/** The supervisor tells data whose WAL was reset from data that has only lost its older WAL, whatever ran on it since. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { MemberId } from "../../../src/base/ids.ts";
import type { RecordedData } from "../../../src/cluster/failover/recorded-data.ts";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import { DATA_MARKER_FILE } from "../../../src/postgres/data-conventions.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

/** After these statements a server has none of the segments that it had before. */
const RECYCLE = [1, 2].flatMap(() => [
  "SELECT pg_logical_emit_message(false, 'test', repeat('x', 30000))",
  "SELECT pg_switch_wal()",
  "CHECKPOINT",
]);
const KEEPS_NO_WAL = { parameters: { wal_keep_size: "0" } };

const notedOf = ({ paths }: TestServer) =>
  JSON.parse(readFileSync(paths.notedDataFile, "utf8")) as RecordedData;
const verdictOf = async (server: TestServer) => (await server.look()).foundRestore?.foundBy ?? "known";
const stop = (server: TestServer, mode: "fast" | "immediate") =>
  server.ask({ kind: "stop", mode, deadlineMs: WAIT_MS_MAX });

function reset(server: TestServer): void {
  const { dataDirectory } = server.paths;
  rmSync(join(dataDirectory, "postmaster.pid"), { force: true });
  server.runAsOwner([join(server.binDirectory, "pg_resetwal"), "--force", dataDirectory]);
}

function runSingleUser(server: TestServer, statements: readonly string[]): void {
  const script = `printf '%s\\n' "$@" | "${server.binDirectory}/postgres" --single -D "${server.paths.dataDirectory}" -c exit_on_error=on postgres`;
  server.runAsOwner(["sh", "-c", script, "sh", ...statements]);
}

/** While no supervisor runs. SIGKILL leaves `postmaster.pid` behind, as a power failure does. */
async function endUnseen(server: TestServer, pid: number, signal: "SIGINT" | "SIGKILL"): Promise<void> {
  process.kill(pid, signal);
  await untilTrue(`${server.name} has ended`, async () => !existsSync(`/proc/${pid}/cwd`));
}

function recycle(server: TestServer): void {
  for (const statement of RECYCLE) expect(server.sql(statement)).not.toContain("ERROR");
}

/** As somebody does whose disk is full. The new segment and the checkpoint make the server safe again. */
function deleteWalFiles(server: TestServer): void {
  server.runAsOwner(["find", join(server.paths.dataDirectory, "pg_wal"), "-type", "f", "-delete"]);
  expect(server.sql("SELECT pg_switch_wal(); CHECKPOINT")).not.toMatch(/ERROR|PANIC/);
}

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
    });
    afterAll(() => farm.remove());

    /** A primary that a new supervisor has just noted. */
    async function notedPrimary(name: string, changes: Partial<ManagedSettings> = {}): Promise<TestServer> {
      const server = await farm.addPrimary(name, { ...KEEPS_NO_WAL, ...changes });
      expect(server.sql("CREATE TABLE orders AS SELECT 1 AS id; CHECKPOINT")).toBe("");
      await server.endSupervisor("SIGKILL");
      await server.supervise();
      expect(await verdictOf(server)).toBe("known");
      expect(notedOf(server).isPrimary).toBe(true);
      return server;
    }

    test("a reset is found at once, and the data starts as a standby, for an operator to read", async () => {
      const server = await notedPrimary("untried");
      await stop(server, "fast");
      reset(server);
      expect(await verdictOf(server)).toContain("pg_resetwal");
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      expect(server.sql("SELECT id FROM orders")).toBe("1");
      await stop(server, "fast");
      expect(await verdictOf(server)).toContain("pg_resetwal");
    });

    test("a reset after a crash is found although a trial has recycled the segment that it wrote", async () => {
      const server = await notedPrimary("tried");
      await stop(server, "immediate");
      await server.endSupervisor("SIGKILL");
      reset(server);
      runSingleUser(server, RECYCLE);
      await server.supervise();
      expect(await verdictOf(server)).toContain("pg_resetwal");
    });

    test("a reset is found while the trial server still runs, by a supervisor that ran all the time", async () => {
      const server = await notedPrimary("running");
      await stop(server, "fast");
      expect(await verdictOf(server)).toBe("known");
      reset(server);
      const { dataDirectory, stateDirectory } = server.paths;
      const options = `-k ${server.socketDirectory} -p ${server.port}`;
      const start = ["start", "-D", dataDirectory, "-l", join(stateDirectory, "trial.log"), "-o", options];
      server.runAsOwner([join(server.binDirectory, "pg_ctl"), ...start]);
      expect(await verdictOf(server)).toContain("pg_resetwal");
    });

    test("the only member's reset is its operator's decision", async () => {
      const server = await notedPrimary("alone", { memberIds: [crypto.randomUUID() as MemberId] });
      await stop(server, "fast");
      reset(server);
      expect(await verdictOf(server)).toBe("known");
    });

    test("a server that recycled the noted WAL and stopped while no supervisor ran has known data", async () => {
      const server = await notedPrimary("busy");
      const pid = await server.postmasterPid();
      await server.endSupervisor("SIGKILL");
      recycle(server);
      await endUnseen(server, pid, "SIGINT");
      await server.supervise();
      expect(await verdictOf(server)).toBe("known");
    });

    test("a standby that somebody has rebuilt with pg_basebackup is no reset", async () => {
      const source = await notedPrimary("source");
      await source.probe.provision(WAIT_MS_MAX);
      const server = await farm.addStandby("rebuilt", source);
      await untilTrue(
        "it has a sentinel",
        async () =>
          (await verdictOf(server)) === "known" &&
          existsSync(server.paths.notedDataFile) &&
          notedOf(server).hasSentinel === true,
      );
      await stop(server, "fast");
      await server.endSupervisor("SIGKILL");
      recycle(source);
      const { dataDirectory } = server.paths;
      rmSync(dataDirectory, { recursive: true });
      const from = ["-h", source.socketDirectory, "-p", String(source.port), "-U", "postgres"];
      server.runAsOwner([
        join(server.binDirectory, "pg_basebackup"),
        ...from,
        "-R",
        "-c",
        "fast",
        "-D",
        dataDirectory,
      ]);
      await server.supervise();
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      expect(await verdictOf(server)).toBe("known");
    });

    test("a note of an older release, which placed no sentinel, raises no alarm", async () => {
      const server = await notedPrimary("older");
      const pid = await server.postmasterPid();
      await server.endSupervisor("SIGKILL");
      const { hasSentinel: _has, server: _server, ...older } = notedOf(server);
      writeFileSync(server.paths.notedDataFile, JSON.stringify(older));
      deleteWalFiles(server);
      await endUnseen(server, pid, "SIGINT");
      await server.supervise();
      expect(await verdictOf(server)).toBe("known");
    });

    test("files that are deleted under a running server are no reset, however it ends", async () => {
      const stopped = await notedPrimary("stopped");
      deleteWalFiles(stopped);
      expect(await verdictOf(stopped)).toBe("known");
      deleteWalFiles(stopped);
      await stop(stopped, "fast");
      expect(await verdictOf(stopped)).toBe("known");

      const crashed = await notedPrimary("crashed");
      const pid = await crashed.postmasterPid();
      await crashed.endSupervisor("SIGKILL");
      deleteWalFiles(crashed);
      await endUnseen(crashed, pid, "SIGKILL");
      await crashed.supervise();
      expect(await verdictOf(crashed)).toBe("known");
    });

    test("files that cannot be read are no evidence", async () => {
      const server = await notedPrimary("closed");
      await stop(server, "fast");
      await server.endSupervisor("SIGKILL");
      runSingleUser(server, RECYCLE);
      const closed = [DATA_MARKER_FILE, "pg_wal/archive_status"].map((name) =>
        join(server.paths.dataDirectory, name),
      );
      for (const path of closed) chmodSync(path, 0);
      await server.supervise();
      for (const path of closed.toReversed()) {
        expect(await verdictOf(server)).toBe("known");
        chmodSync(path, 0o700);
      }
      expect(await verdictOf(server)).toBe("known");
    });
  },
);
