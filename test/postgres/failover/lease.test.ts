import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { TimelineEpoch } from "../../../src/cluster/safety/timelines.ts";
import { hostTime } from "../../../src/supervisor/process/host-time.ts";
import { stopBudgetMs } from "../../../src/supervisor/safety/lease.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const NONE: readonly TimelineEpoch[] = [];
/** Long enough that a busy machine renews it in time, and short enough to wait for its end. */
const LEASE_MS = 6_000;
const STUB_MEMBER = resolve(import.meta.dir, "../../support/postgres/stub-member.ts");
const host = hostTime();

/** Renews a server's lease, as a member with a good leader does, until it is told to stop. */
class Renewal {
  readonly #server: TestServer;
  readonly #epoch: number;
  #isWanted = true;
  #untilMs = 0;
  #ended: Promise<void>;

  constructor(server: TestServer, at: number) {
    this.#server = server;
    this.#epoch = at;
    this.#ended = this.#run();
  }

  /** @returns the end of the lease that stands, on the host's time. */
  async stop(): Promise<number> {
    this.#isWanted = false;
    await this.#ended;
    return this.#untilMs;
  }

  async #run(): Promise<void> {
    while (this.#isWanted) {
      this.#untilMs = await extend(this.#server, this.#epoch);
      await Bun.sleep(LEASE_MS / 12);
    }
  }
}

/** @returns the end of what was asked for. */
async function extend(server: TestServer, at: number, agoMs = 0, durationMs = LEASE_MS): Promise<number> {
  const stampMs = ((await server.look()).stampMs ?? 0) - agoMs;
  await server.ask({ kind: "extend-lease", epoch: epoch(at), stampMs, durationMs });
  return stampMs + durationMs;
}

async function promote(server: TestServer, at: number): Promise<void> {
  await server.ask({ kind: "promote", epoch: epoch(at), timelines: NONE, needsLease: true });
  await server.probed("primary");
}

/** The lease is renewed for as long as the promotion takes, and once after it. @returns the end of the lease. */
async function promoteUnderLease(server: TestServer, at: number): Promise<number> {
  await extend(server, at);
  const renewal = new Renewal(server, at);
  try {
    await promote(server, at);
  } finally {
    await renewal.stop();
  }
  return extend(server, at);
}

function untilPast(hostMs: number): Promise<void> {
  return untilTrue("the lease is over", () => host.nowMs() > hostMs);
}

async function standBy(server: TestServer, at: number): Promise<void> {
  await server.ask({ kind: "configure", epoch: epoch(at), timelines: NONE, settings: server.settings() });
  await server.ask({ kind: "start", epoch: epoch(at) });
  await server.probed("standby");
}

function isGone(server: TestServer): Promise<true> {
  return until(`${server.name} has ended`, async () =>
    (await server.look()).postmaster === null ? true : null,
  );
}

/** What the supervisor logged as a lease ended; null: nothing yet. */
function endingOf({ paths }: TestServer, at: number): { readonly leftMs: number } | null {
  const lines = readFileSync(paths.supervisorLogFile, "utf8").split("\n");
  const line = lines.find(
    (each) => each.includes("supervisor.lease.ended") && each.includes(`"epoch":${at},`),
  );
  return line === undefined ? null : (JSON.parse(line) as { leftMs: number });
}

/** Files are never waited for on the way to an end: the lease's goes after it. */
function isForgotten({ name, paths }: TestServer): Promise<true> {
  return until(`the lease of ${name} is removed`, async () => (existsSync(paths.leaseFile) ? null : true));
}

/** One story per major: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d under a lease",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let m2: TestServer;

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      [m1, m2] = await Promise.all([farm.add("m1"), farm.add("m2")]);
      for (const server of [m1, m2]) await farm.installCertificates(server);
      await m1.ask({
        kind: "initdb",
        clusterId: CLUSTER_ID,
        options: { encoding: "UTF8", locale: "C.UTF-8" },
      });
      await standBy(m1, 1);
    });

    afterAll(() => farm.remove());

    test("no primary runs without a lease, or with one that has expired, is of another epoch, or lies in the future", async () => {
      const refused = () =>
        m1.refusal({ kind: "promote", epoch: epoch(1), timelines: NONE, needsLease: true });
      expect(await refused()).toBe("no-lease");
      await extend(m1, 1, LEASE_MS);
      expect((await m1.look()).lease).toBeNull();
      await extend(m1, 1, -60_000);
      expect((await m1.look()).lease).toBeNull();
      expect(await refused()).toBe("no-lease");
      await extend(m1, 2);
      expect((await m1.look()).lease?.epoch).toBe(epoch(2));
      expect(await refused()).toBe("no-lease");
    });

    test("PostgreSQL stops cleanly at the end of its lease; the standby has every byte, and nothing is acknowledged later", async () => {
      const renewal = new Renewal(m1, 3);
      await until("there is a lease", async () => (await m1.look()).lease ?? null);
      await promote(m1, 3);
      await m1.probe.provision(WAIT_MS_MAX);
      await m2.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(3),
        timelines: NONE,
        source: m1.upstream,
        replace: null,
      });
      await m2.follow(m1, epoch(3));
      await m2.ask({ kind: "start", epoch: epoch(3) });
      await m2.isStreaming();
      m1.sql("CREATE TABLE kept (x int)");
      const script = join(m1.socketDirectory, "writes.sql");
      const writes = Array.from({ length: 400_000 }, (_, n) => `INSERT INTO kept VALUES (${n}) RETURNING x;`);
      writeFileSync(script, writes.join("\n"));
      const writing = m1.sqlInBackground(`\\i ${script}`);
      await until("it writes", async () => (Number(m1.sql("SELECT count(*) FROM kept")) > 100 ? true : null));

      await renewal.stop();
      await until(
        "the lease ended",
        async () =>
          m1.events.find((event) => event.kind === "lease-ended" && event.epoch === epoch(3)) ?? null,
      );
      // By the supervisor's own record: whoever looks on a busy machine comes late.
      const record = await until("its end is logged", async () => endingOf(m1, 3));
      expect(record.leftMs).toBeGreaterThan(0);
      const report = await m1.look();
      expect(report).toMatchObject({ postmaster: null, lease: null });
      expect(report.dataDirectory).toMatchObject({ state: "shut down" });
      await isForgotten(m1);
      const acknowledged = (await writing).split("\n").filter((line) => /^\d+$/.test(line)).length;
      expect(acknowledged).toBeGreaterThan(100);
      expect(Number(m2.sql("SELECT count(*) FROM kept"))).toBeGreaterThanOrEqual(acknowledged);
    });

    test("a released lease limits nobody", async () => {
      await standBy(m1, 4);
      const untilMs = await promoteUnderLease(m1, 4);
      await m1.ask({ kind: "release-lease", epoch: epoch(4) });
      expect((await m1.look()).lease).toBeNull();
      await untilPast(untilMs);
      expect((await m1.look()).postmaster).not.toBeNull();
    });

    test("a lease can begin later in an epoch, and the next supervisor enforces it if the first is killed", async () => {
      const untilMs = await extend(m1, 4);
      expect((await m1.look()).lease?.epoch).toBe(epoch(4));
      await m1.endSupervisor("SIGKILL");
      await m1.supervise();
      await isGone(m1);
      // The next supervisor has left PostgreSQL the rest of the lease.
      expect(host.nowMs()).toBeGreaterThanOrEqual(untilMs - stopBudgetMs(LEASE_MS));
      expect(readFileSync(m1.paths.supervisorLogFile, "utf8")).toContain("supervisor.lease.found");
    });

    test("a supervisor that starts after the end of the lease stops PostgreSQL at once", async () => {
      await standBy(m1, 5);
      const untilMs = await promoteUnderLease(m1, 5);
      await m1.endSupervisor("SIGKILL");
      await untilPast(untilMs);
      expect((await m1.probe.readStatus(WAIT_MS_MAX)).kind).toBe("primary");
      await m1.supervise();
      await isGone(m1);
    });

    test("an unreadable lease has expired", async () => {
      await standBy(m1, 5);
      await promoteUnderLease(m1, 5);
      await m1.endSupervisor("SIGKILL");
      writeFileSync(m1.paths.leaseFile, "\0".repeat(100));
      await m1.supervise();
      await isGone(m1);
      expect(readFileSync(m1.paths.supervisorLogFile, "utf8")).toContain(
        wording("lease-of-postgresql-that-runs"),
      );
      await isForgotten(m1);
    });

    test("a supervisor that is asked to end does so only when the next one is there or PostgreSQL has stopped", async () => {
      await standBy(m1, 6);
      await extend(m1, 6, 0, WAIT_MS_MAX);
      await promote(m1, 6);
      process.kill(m1.supervisorPid, "SIGTERM");
      await m1.supervise();
      const { postmaster } = await m1.look();
      expect(postmaster).not.toBeNull();
      // Only the lease of a later epoch replaces a longer one.
      await extend(m1, 7);
      await m1.endSupervisor("SIGTERM");
      // The process, not its file: one that had to be killed leaves that behind.
      expect(existsSync(`/proc/${postmaster?.pid}/exe`)).toBe(false);
      await m1.supervise();
    });

    test("after a pledge the lease is not valid any more, and its end still stops PostgreSQL", async () => {
      await standBy(m1, 7);
      await promoteUnderLease(m1, 7);
      await m1.ask({ kind: "pledge", epoch: epoch(7) });
      const stampMs = (await m1.look()).stampMs ?? 0;
      expect((await m1.look()).lease).toBeNull();
      const extension = { kind: "extend-lease", epoch: epoch(7), stampMs, durationMs: LEASE_MS } as const;
      expect(await m1.refusal(extension)).toBe("pledged");
      await isGone(m1);
    });

    test("a frozen or dead member is replaced before the lease ends", async () => {
      await standBy(m1, 8);
      const member = m1.spawnAsOwner([
        process.execPath,
        STUB_MEMBER,
        ...["--socket", m1.paths.socketFile, "--epoch", "8", "--lease-ms", String(LEASE_MS)],
      ]);
      const memberPids = () => member.output().match(/member (\d+)/g) ?? [];
      await until("there is a lease", async () => (await m1.look()).lease ?? null);
      await promote(m1, 8);
      // What the kernel shows it doing at this moment may change.
      const { state: _, ...postmaster } = defined((await m1.look()).postmaster, "PostgreSQL runs");
      // From here on this test is silent: what it asks would be heard as the member's words.
      for (const [count, signal] of [
        [2, "SIGSTOP"],
        [3, "SIGKILL"],
      ] as const) {
        process.kill(Number(memberPids().at(-1)?.split(" ")[1]), signal);
        await until(`member ${count}`, async () => (memberPids().length === count ? true : null));
      }
      // No lease that an earlier member has got lasts longer than this.
      await untilPast(host.nowMs() + LEASE_MS);
      expect(await m1.look()).toMatchObject({ postmaster, lease: { epoch: epoch(8) } });
      // In this order: what reigns no longer needs no member.
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 5_000 });
      process.kill(Number(memberPids().at(-1)?.split(" ")[1]), "SIGKILL");
      member.end();
    });
  },
);
