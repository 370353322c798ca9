import { expect, test } from "bun:test";
import type { ProbePort } from "../../../src/agent/ports.ts";
import { HealthChecks } from "../../../src/agent/status/health-checks.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { PostgresStatus } from "../../../src/cluster/observation.ts";
import type { CheckResult } from "../../../src/cluster/probed-server.ts";
import { primary, standby } from "../../support/situation.ts";

const WORKS: CheckResult = { connection: "works", write: "works", detail: null };

/** Checks of a server that answers as the test says. */
function checked() {
  const asked: PromiseWithResolvers<CheckResult>[] = [];
  const roles: boolean[] = [];
  const deadlines: number[] = [];
  let nowMs = 0;
  let news = 0;
  const probe: Pick<ProbePort, "check"> = {
    check: ({ isPrimary }, deadlineMs) => {
      roles.push(isPrimary);
      deadlines.push(deadlineMs);
      const answer = Promise.withResolvers<CheckResult>();
      asked.push(answer);
      return answer.promise;
    },
  };
  const clock = { nowMs: () => nowMs, wallMs: () => 0, sleep: () => Promise.resolve() };
  const checks = new HealthChecks(probe as ProbePort, clock, () => {
    news += 1;
  });
  return {
    checks,
    roles,
    deadlines,
    news: () => news,
    asked: () => asked.length,
    at: (timeMs: number) => {
      nowMs = timeMs;
    },
    answer: async (result: CheckResult) => {
      asked.at(-1)?.resolve(result);
      await Promise.resolve();
      await Promise.resolve();
    },
  };
}

const PRIMARY = primary(1, ["m2"]);
const NOTHING = { connectionFailingMs: null, writeFailingMs: null, postmasterStoppedMs: null, detail: null };

test("HealthChecks asks a running server once a second, one question at a time", async () => {
  const { checks, asked, at, answer, roles } = checked();
  expect(checks.update({ kind: "absent" }, null)).toEqual(NOTHING);
  expect(asked()).toBe(0);
  checks.update(PRIMARY, "running");
  at(5_000);
  checks.update(PRIMARY, "running");
  expect(asked()).toBe(1);
  await answer(WORKS);
  expect(checks.update(standby(), "running")).toEqual(NOTHING);
  expect(roles).toEqual([true, false]);
});

test("HealthChecks counts the time of a failure from the question", async () => {
  const { checks, at, answer, news } = checked();
  checks.update(PRIMARY, "running");
  at(1_000);
  await answer({ connection: "failed", write: "unknown", detail: "refused" });
  expect(news()).toBe(1);
  at(1_200);
  expect(checks.update(PRIMARY, "running")).toMatchObject({
    connectionFailingMs: 1_200,
    detail: "refused",
  });
  at(2_000);
  await answer({ connection: "works", write: "failed", detail: "no answer" });
  expect(checks.update(PRIMARY, "running")).toMatchObject({
    connectionFailingMs: null,
    writeFailingMs: 800,
  });
  at(2_300);
  checks.update(PRIMARY, "running");
  await answer(WORKS);
  expect(news()).toBe(3);
  expect(checks.update(PRIMARY, "running")).toEqual(NOTHING);
});

test("HealthChecks gives a server more time after it was slow", async () => {
  const { checks, at, answer, deadlines } = checked();
  checks.update(PRIMARY, "running");
  at(1_000);
  await answer({ connection: "failed", write: "unknown", detail: "no answer in time" });
  checks.update(PRIMARY, "running");
  at(3_500);
  await answer(WORKS);
  expect(checks.update(PRIMARY, "running")).toEqual(NOTHING);
  expect(deadlines).toEqual([1_000, 3_000, 1_000]);
});

test("HealthChecks does not count a pause of its own process as a failure of the server", async () => {
  const { checks, at, answer } = checked();
  checks.update(PRIMARY, "stopped");
  at(24_000);
  await answer({ connection: "failed", write: "unknown", detail: "no answer in time" });
  expect(checks.update(PRIMARY, "stopped")).toMatchObject({
    connectionFailingMs: 0,
    postmasterStoppedMs: 0,
  });
});

test("HealthChecks counts a new primary's failing logins from its promotion", async () => {
  const { checks, at, answer } = checked();
  const failingMsAt = async (timeMs: number, postgres: PostgresStatus) => {
    at(timeMs);
    await answer({ connection: "failed", write: "unknown", detail: "no answer in time" });
    return checks.update(postgres, "running").connectionFailingMs;
  };
  const unresponsive = { kind: "unresponsive", detail: "no answer" } as const;
  checks.update(standby(), "running");
  expect(await failingMsAt(2_000, standby())).toBe(2_000);
  expect(await failingMsAt(4_000, unresponsive)).toBe(4_000);
  expect(await failingMsAt(6_000, PRIMARY)).toBe(0);
  expect(await failingMsAt(8_000, unresponsive)).toBe(2_000);
  expect(await failingMsAt(10_000, PRIMARY)).toBe(4_000);
});

test("HealthChecks forgets failures of a server that has ended", async () => {
  const { checks, answer } = checked();
  checks.update(PRIMARY, "running");
  await answer({ connection: "failed", write: "unknown", detail: "refused" });
  expect(checks.update({ kind: "absent" }, null)).toEqual(NOTHING);
});

test("HealthChecks counts for how long the postmaster has been stopped", () => {
  const { checks, at } = checked();
  checks.update(PRIMARY, "stopped");
  at(900);
  expect(checks.update({ kind: "unresponsive", detail: "" }, "stopped").postmasterStoppedMs).toBe(900);
  expect(checks.update(PRIMARY, "running").postmasterStoppedMs).toBeNull();
});

test("HealthChecks keeps pending restarts until the next answer, or until the server has ended", async () => {
  const { checks, at, answer } = checked();
  checks.update(PRIMARY, "running");
  await answer({ ...WORKS, pendingRestart: ["max_connections"] });
  at(2_000);
  checks.update(PRIMARY, "running");
  await answer(WORKS);
  expect(checks.findings.pendingRestart).toEqual(["max_connections"]);
  checks.update({ kind: "absent" }, null);
  expect(checks.findings).toEqual({});
});

test("HealthChecks counts a refusal from when it was seen, and does not hold it against the next server", async () => {
  const { checks, at, answer } = checked();
  const refusal = { cause: "memory", why: "gone" } as const;
  checks.update(PRIMARY, "running", "first");
  await answer({ ...WORKS, refusal });
  checks.update(PRIMARY, "running", "first");
  at(2_000);
  expect(checks.update(PRIMARY, "running", "first").refusal).toEqual({
    ...refusal,
    forMs: 2_000,
    writtenLsn: PRIMARY.writtenLsn,
  });
  expect(checks.refusalOf("second")).toBeNull();
  expect(checks.update(PRIMARY, "running", "second").refusal).toBeUndefined();
});

test("replay is stuck once a whole record has waited, wherever later WAL ends", () => {
  const { checks, at } = checked();
  const isStuck = (timeMs: number, receivedLsn: number, more = {}) => {
    at(timeMs);
    const postgres = standby({ receivedLsn: receivedLsn as Lsn, replayedLsn: 1_000 as Lsn, ...more });
    return checks.update(postgres, "running").isReplayStuck === true;
  };
  const endOfPage = 8_192;
  expect([isStuck(0, endOfPage), isStuck(60_000, endOfPage)]).toEqual([false, false]);
  expect([isStuck(61_000, endOfPage + 8), isStuck(80_000, 2 * endOfPage)]).toEqual([false, true]);
  expect(isStuck(81_000, 2 * endOfPage + 8, { isPaused: true })).toBe(false);
  const staysStuck = (fromMs: number, more: object) =>
    isStuck(fromMs, endOfPage + 8, more) || isStuck(fromMs + 60_000, endOfPage + 8, more);
  expect(staysStuck(100_000, { isHeldUp: true })).toBe(false);
  expect(staysStuck(200_000, { isHeldUp: true, hasStuckReader: true })).toBe(true);
});

test("HealthChecks goes on asking, and counting, while the supervisor does not answer", async () => {
  const { checks, at, answer, roles } = checked();
  checks.update(PRIMARY, "running", "1-1");
  await answer({ ...WORKS, write: "failed" });
  at(2_000);
  const alone = { kind: "unknown", detail: "no answer" } as const;
  expect(checks.update({ ...alone, bySql: PRIMARY }, null).writeFailingMs).toBe(2_000);
  await answer({ ...WORKS, connection: "failed" });
  at(4_000);
  expect(checks.update(alone, null).connectionFailingMs).toBe(2_000);
  expect(roles).toEqual([true, true, false]);
});

test("HealthChecks does not ask a server that did not run when the supervisor fell silent", () => {
  const { checks, asked } = checked();
  checks.update({ kind: "absent" }, null);
  expect(checks.update({ kind: "unknown", detail: "no answer" }, null)).toEqual(NOTHING);
  expect(asked()).toBe(0);
});

test("HealthChecks counts a wait for a lock as no failure, and tells of it while it lasts", async () => {
  const { checks, at, answer } = checked();
  const lockWait = { catalog: "pg_class", holderPid: 42 };
  checks.update(PRIMARY, "running");
  await answer({ connection: "unknown", write: "works", detail: null, lockWait });
  at(1_000);
  expect(checks.update(PRIMARY, "running")).toEqual({ ...NOTHING, lockWait });
  await answer(WORKS);
  expect(checks.update(PRIMARY, "running")).toEqual(NOTHING);
});

test("HealthChecks at rest asks for parameters again if they were not told", async () => {
  const signs = {
    wal: "",
    files: "",
    settings: "",
    isFlushOwed: false,
    isLoginTried: false,
    archives: false,
  };
  const asked: boolean[] = [];
  let nowMs = 0;
  const probe: Pick<ProbePort, "check" | "signs"> = {
    signs,
    check: async ({ withParameters }) => {
      asked.push(withParameters);
      return asked.length === 2 ? WORKS : { ...WORKS, limits: {} as NonNullable<CheckResult["limits"]> };
    },
  };
  const clock = { nowMs: () => nowMs, wallMs: () => 0, sleep: () => Promise.resolve() };
  const checks = new HealthChecks(probe as ProbePort, clock, () => {});
  for (; nowMs < 5_000; nowMs += 1_300) {
    checks.update(PRIMARY, "running", null, null, { idleIntervalMs: 1_300, isPrimaryRefusing: false });
    await Promise.resolve();
  }
  expect(asked).toEqual([true, true, true]);
});
