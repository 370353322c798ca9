/** Checkpoints, shutdowns and promotions go on while they advance, and end when they stand still. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { performAction } from "../../src/agent/execute.ts";
import type { LocalPostgres } from "../../src/agent/ports.ts";
import { defined } from "../../src/base/assert.ts";
import type { WatchedWork } from "../../src/cluster/status/progress-report.ts";
import { processState, processTitle } from "../../src/supervisor/process/process-table.ts";
import { WORKER_TITLES } from "../../src/supervisor/process/progress-watch.ts";
import {
  allPostgresIn,
  directoryId,
  type OwnProcess,
  signalOwnProcess,
  signalProcess,
} from "../../src/system/own-processes.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../support/until.ts";
import { wording } from "../support/wording/wording.ts";

const STILL_MS = 1_500;
const STOP = { kind: "stop", mode: "fast", deadlineMs: STILL_MS, whileAdvancing: true } as const;
const END = { ...STOP, cleanWithinMs: 3_600_000 };
const STEP_MS = 50;

function processOf({ paths }: TestServer, title: RegExp): OwnProcess | undefined {
  const directory = defined(directoryId(paths.dataDirectory), "it has data");
  return allPostgresIn(directory).find(({ pid }) => title.test(processTitle(pid) ?? ""));
}

/** The worker stands still. `crawl` lets it do a tiny step again and again for twice the limit, and then lets it go. */
function hold(server: TestServer, work: WatchedWork | RegExp) {
  const worker = defined(
    processOf(server, typeof work === "string" ? WORKER_TITLES[work] : work),
    "the worker runs",
  );
  // A batch process that wakes does not take the processor from this one, so it cannot do all its work in one step. It keeps its fair share.
  expect(Bun.spawnSync(["chrt", "--batch", "--pid", "0", String(worker.pid)]).exitCode).toBe(0);
  signalOwnProcess(worker, "SIGSTOP");
  const step = (): Promise<void> => {
    signalProcess(worker, "SIGCONT");
    signalProcess(worker, "SIGSTOP");
    // On a busy machine the worker first waits for a processor. Seen only in that state, it would look like a process that polls.
    return untilTrue("the worker has made its step", () => processState(worker.pid) !== "running");
  };
  return {
    step,
    crawl: async (look: () => Promise<unknown>): Promise<void> => {
      for (let count = 0; count < (2 * STILL_MS) / STEP_MS; count += 1) {
        await step();
        await Promise.all([look(), Bun.sleep(STEP_MS)]);
      }
      signalOwnProcess(worker, "SIGCONT");
    },
    [Symbol.dispose]: () => signalOwnProcess(worker, "SIGCONT"),
  };
}

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    const log = () => readFileSync(m1.paths.supervisorLogFile, "utf8");
    const dirty = () => m1.sql("CREATE TABLE t WITH (fillfactor = 10) AS SELECT generate_series(1, 100000)");
    const checkpoint = () => {
      const supervisor = { request: m1.respond.bind(m1) };
      const action = { kind: "checkpoint", attemptMs: STILL_MS, whileAdvancing: true } as const;
      return performAction(action, { probe: m1.probe, supervisor } as unknown as LocalPostgres);
    };

    beforeEach(async () => {
      farm = await PostgresFarm.create(installation);
      m1 = await farm.addPrimary("m1");
    });

    afterEach(() => farm.remove());

    test("a slow checkpoint and a slow shutdown outlast their limit, and end cleanly", async () => {
      dirty();
      using first = hold(m1, "checkpoint");
      await Promise.all([checkpoint(), first.crawl(() => m1.ask({ kind: "look", watches: "checkpoint" }))]);
      m1.sql("UPDATE t SET generate_series = 0");
      using second = hold(m1, "checkpoint");
      const told = new Set<boolean | undefined>();
      const look = async () => told.add((await m1.look()).headway?.isShuttingDown);
      const [stopped] = await Promise.all([m1.ask(STOP), second.crawl(look)]);
      expect(stopped.dataDirectory).toMatchObject({ state: "shut down" });
      expect(told).toContain(true);
      expect(log()).not.toContain("stop.escalated");
    });

    test("with a checkpointer that stands still both are given up", async () => {
      using held = hold(m1, "checkpoint");
      await expect(checkpoint()).rejects.toThrow(wording("it-stands-still"));
      const stopping = m1.ask(STOP);
      await until("the stop is escalated", async () =>
        log().includes(wording("stood-still")) ? true : null,
      );
      held[Symbol.dispose]();
      await stopping;
    });

    describe("at the end of a host", () => {
      const LEASE_MS = 6_000;
      const lease = async () => {
        const stampMs = (await m1.look()).stampMs ?? 0;
        await m1.ask({ kind: "extend-lease", epoch: epoch(1), stampMs, durationMs: LEASE_MS });
      };
      const untilLeaseEnded = () =>
        until("the lease is over", async () => m1.events.find(({ kind }) => kind === "lease-ended") ?? null);

      test("a checkpoint that stands still outlasts the lease", async () => {
        using held = hold(m1, "checkpoint");
        await lease();
        await m1.ask({ kind: "end-host", begin: { withinMs: 3_600_000 } });
        await untilLeaseEnded();
        held[Symbol.dispose]();
        const ending = await until("it has stopped", async () => {
          const answer = await m1.respond({ kind: "end-host" });
          return answer.ok && answer.ending?.step === "stopped" ? answer.ending : null;
        });
        expect(ending.problem).toBeUndefined();
        expect((await m1.look()).dataDirectory).toMatchObject({ state: "shut down" });
      });

      test("a session that stands still outlasts the limit, but not the lease", async () => {
        void m1.sqlInBackground("SELECT pg_sleep(3600)");
        await until("the query runs", async () => processOf(m1, /\] SELECT/) ?? null);
        using _session = hold(m1, /\] SELECT/);
        await lease();
        const [stopped] = await Promise.all([m1.ask(END), untilLeaseEnded()]);
        expect(stopped.dataDirectory).toMatchObject({ state: "in production" });
        expect(log()).toContain(wording("took-too-long"));
        expect(log()).not.toContain(wording("stood-still"));
      });
    });

    test("a restart in place waits for a query that takes no signal", async () => {
      m1.sql("CREATE TABLE u AS SELECT 1");
      const { socketDirectory, port } = m1.settings();
      const query = "SELECT repeat('a', 60000) LIKE '%' || repeat('a', 15000) || 'b'";
      const psql = `${m1.binDirectory}/psql -X -h ${socketDirectory} -p ${port} -U postgres -d template1`;
      m1.runAsOwner(["sh", "-c", `${psql} -c "${query}" >/dev/null 2>&1 &`]);
      const title = /template1 \[local\] SELECT/;
      await until("the query runs", async () => processOf(m1, title) ?? null);
      using session = hold(m1, title);
      const limit = { withinMs: STILL_MS, whileAdvancing: true } as const;
      const restart = m1.ask({ kind: "restart-in-place", epoch: epoch(1), ...limit, needsLease: false });
      await Promise.all([restart, session.crawl(() => Promise.resolve())]);
      await m1.probed("primary");
      expect(m1.sql("SELECT count(*) FROM u")).toBe("1");
    });

    test("a restart in place tells where the WAL ended", async () => {
      expect((await m1.look()).restartedAtLsn).toBeUndefined();
      await m1.ask({ kind: "restart-in-place", epoch: epoch(1), withinMs: WAIT_MS_MAX, needsLease: false });
      await m1.probed("primary");
      const checkpoint = m1.sql("SELECT checkpoint_lsn - '0/0' FROM pg_control_checkpoint()");
      expect(Number((await m1.look()).restartedAtLsn)).toBe(Number(checkpoint));
    });

    test("a restart in place waits for a query that stands still only to keep unlogged tables", async () => {
      const { socketDirectory, port } = m1.settings();
      const psql = `${m1.binDirectory}/psql -X -h ${socketDirectory} -p ${port} -U postgres -d template1`;
      const title = /template1 \[local\] SELECT/;
      const restartBeside = async (meanwhile: (session: Disposable) => Promise<void>) => {
        m1.runAsOwner(["sh", "-c", `${psql} -c "SELECT pg_sleep(3600)" >/dev/null 2>&1 &`]);
        await until("the query runs", async () => processOf(m1, title) ?? null);
        using session = hold(m1, title);
        const limit = { withinMs: STILL_MS, whileAdvancing: true, needsLease: false } as const;
        await Promise.all([
          m1.ask({ kind: "restart-in-place", epoch: epoch(1), ...limit }),
          meanwhile(session),
        ]);
      };
      m1.sql("CREATE UNLOGGED TABLE u AS SELECT 1");
      await restartBeside((session) => Bun.sleep(2 * STILL_MS).then(() => session[Symbol.dispose]()));
      await m1.probed("primary");
      expect(m1.sql("SELECT count(*) FROM u")).toBe("1");
      m1.sql("DROP TABLE u");
      const escalated = () =>
        until("the stop is escalated", async () => log().includes(wording("stood-still")) || null);
      const forced = restartBeside((session) => escalated().then(() => session[Symbol.dispose]()));
      await expect(forced).rejects.toThrow(wording("did-not-end-cleanly"));
    });

    test.each([STOP, END])(
      "an archiver that hangs, and a logical consumer that confirms nothing, cost no clean end: %j",
      async (stop) => {
        const parameters = { wal_level: "logical", archive_mode: "on", archive_command: "sleep 600" };
        for (const [name, value] of Object.entries(parameters))
          m1.sql(`ALTER SYSTEM SET ${name} = '${value}'`);
        await m1.ask({ kind: "restart-in-place", epoch: epoch(1), withinMs: WAIT_MS_MAX, needsLease: false });
        await until("it serves", async () =>
          (await m1.probe.readStatus(WAIT_MS_MAX)).kind === "primary" ? true : null,
        );
        m1.sql("SELECT pg_create_logical_replication_slot('s', 'test_decoding')");
        const { socketDirectory, port } = m1.settings();
        const place = ["-h", socketDirectory, "-p", `${port}`, "-U", "postgres", "-d", "postgres"];
        const consumer = `${m1.binDirectory}/pg_recvlogical ${place.join(" ")} -S s --start --no-loop -f /dev/null`;
        m1.runAsOwner([
          "sh",
          "-c",
          `cd ${m1.paths.stateDirectory}; ${consumer} >/dev/null 2>&1 & echo $! >consumer`,
        ]);
        const pid = Number(readFileSync(`${m1.paths.stateDirectory}/consumer`, "utf8"));
        try {
          await until("it streams", async () =>
            m1.sql("SELECT state FROM pg_stat_replication") === "streaming" ? true : null,
          );
          process.kill(pid, "SIGSTOP");
          m1.sql("CREATE TABLE t AS SELECT 1");
          expect((await m1.ask(stop)).dataDirectory).toMatchObject({ state: "shut down" });
        } finally {
          process.kill(pid, "SIGKILL");
        }
      },
    );

    test("a standby that polls for WAL does not advance, and a slow promotion does", async () => {
      const m2 = await farm.add("m2");
      await farm.installCertificates(m2);
      await m1.probe.provision(WAIT_MS_MAX);
      const reign = { epoch: epoch(1), timelines: [] };
      await m2.ask({ kind: "clone", clusterId: CLUSTER_ID, ...reign, source: m1.upstream, replace: null });
      await m2.follow(m1, epoch(1));
      // One step may be enough for a whole promotion. This one cannot end before it is seen.
      const seen = `${m2.paths.stateDirectory}/seen`;
      m2.runAsOwner([
        ...["sh", "-c", 'echo "$1" >>"$0"/postgresql.auto.conf', m2.paths.dataDirectory],
        `recovery_end_command = 'until test -e ${seen}; do sleep 0.1; done'`,
      ]);
      await m2.ask({ kind: "start", epoch: epoch(1) });
      await m2.isStreaming();
      await m1.ask(STOP);
      const agoMs = async () => (await m2.ask({ kind: "look", watches: "recovery" })).headway?.advancedAgoMs;
      for (let step = 0; step < 4; step += 1) await Promise.all([agoMs(), Bun.sleep(300)]);
      await until("it stands still", async () => (((await agoMs()) ?? STILL_MS) >= STILL_MS ? true : null));
      using startup = hold(m2, "recovery");
      await m2.ask({ kind: "promote", epoch: epoch(2), timelines: [], needsLease: false });
      await until("it advances", async () => {
        await startup.step();
        return ((await agoMs()) ?? STILL_MS) < STILL_MS ? true : null;
      });
      m2.runAsOwner(["touch", seen]);
    });
  },
);
