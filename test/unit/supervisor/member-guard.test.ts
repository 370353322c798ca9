/** The guard of the member, over a real process: a next one that cannot be started costs the next one, and no more. */

import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { MemberGuard } from "../../../src/supervisor/process/member-guard.ts";
import { mainThreadOf, processStartTicks } from "../../../src/supervisor/process/process-table.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";

const LEASE_MS = 3_000;
/** Often enough to be able to say who was silent. */
const STEP_MS = 100;

test("a member that has ended and cannot be restarted is reported once, and the lease stays in force", async () => {
  const member = Bun.spawn(["sleep", "60"], { stdio: ["ignore", "ignore", "ignore"] });
  let nowMs = 0;
  let startsTried = 0;
  const errors: string[] = [];
  const ignore = () => undefined;
  const guard = new MemberGuard({
    clock: { ...realClock, nowMs: () => nowMs },
    log: { error: (event) => errors.push(event), warn: ignore, info: ignore, debug: ignore },
    start: () => {
      startsTried += 1;
      throw new Error("EACCES: permission denied");
    },
  });
  try {
    guard.register({ pid: member.pid, startTicks: defined(processStartTicks(member.pid), "it runs") });
    guard.recordContact();
    guard.check(LEASE_MS);
  } finally {
    member.kill("SIGKILL");
    await member.exited;
  }
  for (; nowMs < LEASE_MS; nowMs += STEP_MS) guard.check(LEASE_MS);
  expect(startsTried).toBe(1);
  expect(errors).toEqual(["supervisor.member.not-started"]);
});

test("the next member gets the key of the one before, whose file the service manager may have taken away", async () => {
  const member = Bun.spawn(["sleep", "60"], { stdio: ["ignore", "ignore", "ignore"] });
  let nowMs = 0;
  const started: (string | undefined)[] = [];
  const ignore = () => undefined;
  const guard = new MemberGuard({
    clock: { ...realClock, nowMs: () => nowMs },
    log: { error: ignore, warn: ignore, info: ignore, debug: ignore },
    start: ({ environment }) => void started.push(environment["GUACAMOLE_STORE_KEY"]),
  });
  try {
    const startTicks = defined(processStartTicks(member.pid), "it runs");
    guard.register({ pid: member.pid, startTicks, storeKey: "abc" });
    guard.recordContact();
    guard.check(LEASE_MS);
  } finally {
    member.kill("SIGKILL");
    await member.exited;
  }
  for (; nowMs < LEASE_MS; nowMs += STEP_MS) guard.check(LEASE_MS);
  expect(started).toEqual(["abc"]);
});

test.each([
  ["waits for a processor or a disk", { wantsToRun: true, share: 0.05 }, false],
  ["runs in circles", { wantsToRun: true, share: 1 }, true],
  ["sleeps, or is stopped", { wantsToRun: false, share: 0 }, true],
])("a silent member that %s", async (_what, { wantsToRun, share }, isKilled) => {
  const member = Bun.spawn(["sleep", "60"], { stdio: ["ignore", "ignore", "ignore"] });
  let nowMs = 0;
  const warnings: string[] = [];
  const ignore = () => undefined;
  const guard = new MemberGuard({
    clock: { ...realClock, nowMs: () => nowMs },
    log: { error: ignore, warn: (event) => warnings.push(event), info: ignore, debug: ignore },
    start: ignore,
    mainThreadOf: () => ({ usedMs: nowMs * share, wantsToRun }),
  });
  try {
    guard.register({ pid: member.pid, startTicks: defined(processStartTicks(member.pid), "it runs") });
    guard.recordContact();
    for (; nowMs < LEASE_MS; nowMs += STEP_MS) guard.check(LEASE_MS);
    expect(warnings.includes("supervisor.member.hung")).toBe(isKilled);
  } finally {
    member.kill("SIGKILL");
    await member.exited;
  }
});

test("a member that runs in circles is killed no later because the lease's keeper rested", async () => {
  const member = Bun.spawn(["sleep", "60"], { stdio: ["ignore", "ignore", "ignore"] });
  let nowMs = 0;
  const warnings: string[] = [];
  const ignore = () => undefined;
  const guard = new MemberGuard({
    clock: { ...realClock, nowMs: () => nowMs },
    log: { error: ignore, warn: (event) => warnings.push(event), info: ignore, debug: ignore },
    start: ignore,
    mainThreadOf: () => ({ usedMs: nowMs, wantsToRun: true }),
  });
  try {
    guard.register({ pid: member.pid, startTicks: defined(processStartTicks(member.pid), "it runs") });
    guard.recordContact();
    guard.check(LEASE_MS);
    guard.recordContact();
    nowMs = LEASE_MS / 6;
    guard.check(LEASE_MS, nowMs);
    expect(warnings).toEqual([]);
    nowMs = LEASE_MS / 5;
    guard.check(LEASE_MS);
    expect(warnings).toEqual(["supervisor.member.hung"]);
  } finally {
    member.kill("SIGKILL");
    await member.exited;
  }
});

test("the kernel shows that this thread runs, and has had a processor", () => {
  expect(mainThreadOf(process.pid)?.wantsToRun).toBe(true);
  expect(mainThreadOf(process.pid)?.usedMs).toBeGreaterThan(0);
});
