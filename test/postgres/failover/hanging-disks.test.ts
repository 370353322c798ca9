/** What a supervisor still does while the volume with its data, its own files and its log does not answer (A8). */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { processState } from "../../../src/supervisor/process/process-table.ts";
import { hangDisk, hangRefusal } from "../../support/hosts/hanging-disk.ts";
import { type FreezableDisk, freezeRefusal } from "../../support/hosts/small-disk.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const refusal = freezeRefusal() ?? hangRefusal();
/** Long enough that a busy machine freezes the disk before its end. */
const LEASE_MS = 8_000;

describe.skipIf(refusal !== null)(`a disk that hangs${refusal === null ? "" : ` (${refusal})`}`, () => {
  let farm: PostgresFarm;
  let disk: FreezableDisk;
  let m1: TestServer;

  beforeAll(async () => {
    farm = await PostgresFarm.create(defined(postgresMajors().at(-1), "there is a PostgreSQL"));
    disk = farm.freezableDiskFor("m1", 256);
    m1 = await farm.addPrimary("m1");
  });
  afterAll(() => farm.remove());

  /** Resolves when a look is answered with the disks alone. */
  function isStalled(): Promise<true> {
    return until("a look tells of the data's disk", async () => {
      const answer = await m1.respond({ kind: "look" });
      const data = answer.ok ? undefined : answer.disks?.find(({ place }) => place === "data");
      return (data?.pendingMs ?? 0) >= 1_000 ? true : null;
    });
  }

  /** The supervisor reports the stall until it has answered the looks that were waiting for the disk. */
  function hasRecovered(): Promise<true> {
    return until("a look is answered", async () => ((await m1.respond({ kind: "look" })).ok ? true : null));
  }

  /** Runs `meanwhile` while the disk thread waits in a write. */
  async function frozen(meanwhile: () => Promise<unknown>): Promise<void> {
    disk.freeze();
    const written = farm.installCertificates(m1);
    try {
      await isStalled();
      await meanwhile();
    } finally {
      disk.thaw();
      await written;
    }
    await hasRecovered();
  }

  async function running(): Promise<void> {
    await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 5_000 });
    await m1.ask({ kind: "start", epoch: (await m1.look()).promises.newestEpoch });
    await m1.probed("standby");
    m1.events.length = 0;
  }

  /** @returns the process of a session that would last. */
  function session(): Promise<number> {
    void m1.sqlInBackground("select pg_sleep(3600)");
    const query = "select pid from pg_stat_activity where wait_event = 'PgSleep'";
    return until("the session sleeps", async () => Number(m1.sql(query)) || null);
  }

  function hasEnded(pid: number): Promise<true> {
    return until(`process ${pid} has ended`, async () => (processState(pid) === null ? true : null));
  }

  const exits = () => m1.events.filter(({ kind }) => kind === "postmaster-exited");
  const isExitTold = () => until("the end is told", async () => exits()[0] ?? null);

  test("frozen: no session outlives the lease", async () => {
    const pid = await session();
    const stampMs = (await m1.look()).stampMs ?? 0;
    await m1.ask({ kind: "extend-lease", epoch: epoch(1), stampMs, durationMs: LEASE_MS });
    await frozen(() => hasEnded(pid));
    await until(
      "the lease is over",
      async () => m1.events.find(({ kind }) => kind === "lease-ended") ?? null,
    );
  });

  test("frozen: a stop ends the sessions, and is answered only when all is gone", async () => {
    await running();
    const pid = await session();
    let stopped: Promise<unknown> = Promise.resolve();
    await frozen(() => {
      stopped = m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 500 });
      return hasEnded(pid);
    });
    expect(await stopped).toMatchObject({ postmaster: null });
  });

  test("frozen: a stop reaches the sessions of a postmaster that passes no signal on", async () => {
    await running();
    const [pid, postmaster] = [await session(), await m1.postmasterPid()];
    let stopped: Promise<unknown> = Promise.resolve();
    await frozen(async () => {
      process.kill(postmaster, "SIGSTOP");
      try {
        stopped = m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 600_000 });
        await hasEnded(pid);
      } finally {
        process.kill(postmaster, "SIGCONT");
      }
    });
    await stopped;
  });

  test("frozen: the end of PostgreSQL is told, once", async () => {
    await running();
    const pid = await m1.postmasterPid();
    await frozen(() => {
      process.kill(pid, "SIGKILL");
      return isExitTold();
    });
    await until("it is gone", async () => ((await m1.look()).postmaster === null ? true : null));
    expect(exits()).toHaveLength(1);
  });

  test("frozen: a pledge is neither answered nor reported before it is on disk", async () => {
    await running();
    let isAnswered = false;
    let pledged: Promise<unknown> = Promise.resolve();
    await frozen(async () => {
      pledged = m1.ask({ kind: "pledge", epoch: epoch(1) }).finally(() => {
        isAnswered = true;
      });
      expect(await m1.respond({ kind: "look" })).not.toHaveProperty("look");
      expect(isAnswered).toBe(false);
    });
    expect(await pledged).toMatchObject({ promises: { pledgedEpoch: 1 } });
  });

  test("dead for reads, too: looks tell of the disk, and PostgreSQL is stopped and seen to end", async () => {
    await running();
    const pid = await m1.postmasterPid();
    const uncover = hangDisk(m1.paths.dataDirectory);
    let stopped: Promise<unknown> = Promise.resolve();
    try {
      await isStalled();
      stopped = m1.respond({ kind: "stop", mode: "immediate", deadlineMs: 2_000 });
      await hasEnded(pid);
      await isExitTold();
    } finally {
      uncover();
      await stopped;
    }
    await until("it is gone", async () => {
      const answer = await m1.respond({ kind: "look" });
      return answer.ok && answer.look.postmaster === null ? true : null;
    });
  });
});
