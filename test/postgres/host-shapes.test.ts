/** What hosts bring: a data directory that is a link, modes of a volume, an environment, logs that grow, standbys that hang. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmodSync, lstatSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../src/base/assert.ts";
import { LogRotation } from "../../src/supervisor/process/log-rotation.ts";
import { processTitle } from "../../src/supervisor/process/process-table.ts";
import { allPostgresIn, directoryId } from "../../src/system/own-processes.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { stderrLog } from "../support/postgres/postgres-clock.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";

/** What the unit gives: of the last two PostgreSQL makes that sessions are not protected as its main process is. */
const ENVIRONMENT = {
  WALG_FILE_PREFIX: "/backups",
  PG_OOM_ADJUST_FILE: "/proc/self/oom_score_adj",
  PG_OOM_ADJUST_VALUE: "300",
};

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;
    /** Where the link leads that is m2's data directory. */
    let target: string;

    const clone = () =>
      m2.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source: m1.upstream,
        replace: "it is no copy of m1",
      });
    const streams = async () => {
      await m2.follow(m1, epoch(1));
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
    };

    beforeAll(async () => {
      Object.assign(process.env, ENVIRONMENT);
      farm = await PostgresFarm.create(installation);
      [m1, m2] = await Promise.all([farm.addPrimary("m1"), farm.add("m2")]);
      for (const name of Object.keys(ENVIRONMENT)) delete process.env[name];
      await m1.probe.provision(WAIT_MS_MAX);
      await m1.probe.checkpoint(WAIT_MS_MAX);
      await m2.endSupervisor("SIGTERM");
      target = join(dirname(m2.paths.dataDirectory), "big-disk", "orders");
      m2.runAsOwner(["mkdir", "-p", target]);
      m2.runAsOwner(["ln", "-s", target, m2.paths.dataDirectory]);
      await m2.supervise();
      await farm.installCertificates(m2);
    });

    afterAll(() => farm.remove());

    test("a data directory that is a link stays one, and its data and copies lie where it leads", async () => {
      const options = { encoding: "UTF8", locale: "C.UTF-8" };
      await m2.ask({ kind: "initdb", clusterId: CLUSTER_ID, options });
      expect(readdirSync(target)).toContain("PG_VERSION");
      expect(await clone()).toMatchObject({ hasAside: true });
      expect(readdirSync(dirname(target)).toSorted()).toEqual(["orders", "orders.aside"]);
      await streams();
      await m2.ask({ kind: "discard-aside" });
      expect(readdirSync(dirname(target))).toEqual(["orders"]);
      expect(lstatSync(m2.paths.dataDirectory).isSymbolicLink()).toBe(true);
      expect(m2.sql("SHOW data_directory")).toBe(target);
    });

    test("it starts with the modes that a volume brings", async () => {
      await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      chmodSync(target, 0o2770);
      chmodSync(m2.paths.keyFile, 0o660);
      await streams();
      expect(statSync(target).mode & 0o7777).toBe(0o2750);
      expect(statSync(m2.paths.keyFile).mode & 0o777).toBe(0o600);
    });

    test("the server has the environment that its archive_command needs, and nothing of libpq's", async () => {
      const environment = readFileSync(`/proc/${await m1.postmasterPid()}/environ`, "utf8").split("\0");
      expect(environment).toContain("WALG_FILE_PREFIX=/backups");
      expect(environment.filter((line) => /^PG(?!_)/.test(line)).sort()).toEqual([
        `PGBACKREST_SPOOL_PATH=${m1.paths.stateDirectory}/spool`,
        `PGDATA=${m1.paths.dataDirectory}`,
      ]);
    });

    test("sessions can be killed before the server when memory runs out", async () => {
      const scoreOf = (pid: number) => readFileSync(`/proc/${pid}/oom_score_adj`, "utf8").trim();
      const directory = defined(directoryId(m1.paths.dataDirectory), "m1 has its data");
      const writer = allPostgresIn(directory).find(({ pid }) => processTitle(pid)?.includes("walwriter"));
      expect(scoreOf(await m1.postmasterPid())).toBe(scoreOf(process.pid));
      expect(scoreOf(defined(writer, "m1 is primary").pid)).toBe("300");
    });

    test("the server's log is rotated while it is written", async () => {
      const { postgresLogFile } = m1.paths;
      m1.sql("DO $$ BEGIN RAISE LOG 'before'; END $$");
      await new LogRotation([postgresLogFile], 1, stderrLog).rotate();
      m1.sql("DO $$ BEGIN RAISE LOG 'after'; END $$");
      expect(readFileSync(`${postgresLogFile}.1`, "utf8")).toContain("before");
      const left = readFileSync(postgresLogFile, "utf8");
      expect(left).toContain("after");
      expect(left).not.toContain("before");
      expect(left).not.toContain("\0");
    });

    test("a standby that hangs holds up no clean stop", async () => {
      const directory = defined(directoryId(target), "m2 has its data");
      const receiver = allPostgresIn(directory).find(({ pid }) => processTitle(pid)?.includes("walreceiver"));
      const { pid } = defined(receiver, "m2 streams");
      process.kill(pid, "SIGSTOP");
      try {
        m1.sql("CREATE TABLE t AS SELECT 1");
        await m1.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
        expect((await m1.look()).dataDirectory).toMatchObject({ state: "shut down" });
        expect(readFileSync(m1.paths.supervisorLogFile, "utf8")).not.toContain("stop.escalated");
      } finally {
        process.kill(pid, "SIGCONT");
      }
    });
  },
);
