import { expect, test } from "bun:test";
import { err, ok, type Result } from "../../../src/base/result.ts";
import { SupervisorReplacer } from "../../../src/host/members/supervisor-release.ts";
import { environmentId, type SupervisorStartSettings } from "../../../src/supervisor/process/started-with.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { EMPTY_REPORT } from "../../support/supervisor-report.ts";
import { wording } from "../../support/wording/wording.ts";

const CLONING = { kind: "clone", phase: "copying", doneBytes: null, totalBytes: null } as const;
const ignore = () => undefined;
const log = { error: ignore, warn: ignore, info: ignore, debug: ignore };

const STARTED: SupervisorStartSettings = { binDirectory: "/15/bin", watchdog: null, environment: "a" };
const wanted = { ...STARTED, namesPrograms: false };
const WATCHDOG = { mode: "required", device: "/dev/watchdog1" } as const;

function startedWith(
  other: Partial<SupervisorStartSettings>,
  binDirectory = other.binDirectory ?? "/15/bin",
): SupervisorReport {
  return {
    ...EMPTY_REPORT,
    supervisor: { pid: 7, release: "new", binDirectory, startedWith: { ...STARTED, ...other } },
  };
}

function ofRelease(release: string): SupervisorReport {
  return { ...EMPTY_REPORT, supervisor: { ...startedWith({}).supervisor, release } };
}

/** A member of release `new`, and how often it tried to replace its supervisor. */
function member(outcome: Result<number, string>, answersHealthChecks = () => true) {
  let nowMs = 0;
  let tries = 0;
  const replace = async () => {
    tries += 1;
    return outcome;
  };
  const clock = { ...realClock, nowMs: () => nowMs };
  return {
    release: new SupervisorReplacer({
      release: "new",
      desiredSettings: wanted,
      replace,
      answersHealthChecks,
      clock,
      log,
    }),
    tries: () => tries,
    wait: (durationMs: number) => {
      nowMs += durationMs;
    },
  };
}

test("a supervisor of the member's release stays, one of another release is replaced", async () => {
  const { release, tries } = member(ok(8));
  expect(release.status).toBeNull();
  release.handleReport(ofRelease("new"));
  expect(tries()).toBe(0);
  release.handleReport(ofRelease("old"));
  release.handleReport(ofRelease("old"));
  await release.awaitReplacement();
  expect(tries()).toBe(1);
  expect(release.status).toEqual({ release: "old" });
  release.handleReport(ofRelease("new"));
  expect(release.status).toEqual({ release: "new" });
});

test("the supervisor of a running server stays until the member answers the health checks, or has taken too long", async () => {
  const running = { ...ofRelease("old"), postmaster: { pid: 9, startedAtMs: 0 } } as SupervisorReport;
  let isAnswering = false;
  const [quick, slow] = [member(ok(8), () => isAnswering), member(ok(8), () => false)];
  const triesAfterReport = () =>
    [quick, slow].map(({ release, tries }) => {
      release.handleReport(running);
      return tries();
    });
  expect(triesAfterReport()).toEqual([0, 0]);
  isAnswering = true;
  expect(triesAfterReport()).toEqual([1, 0]);
  slow.wait(10_000);
  expect(triesAfterReport()).toEqual([1, 1]);
});

test("the replacement waits for long work, and is retried at growing intervals, with the reason of a failure", async () => {
  const { release, tries, wait } = member(err("another user's"));
  release.handleReport({ ...ofRelease("old"), work: CLONING });
  expect(tries()).toBe(0);
  expect(release.status?.whyKept).toContain("clone");
  const triedAfter: number[] = [];
  for (let seconds = 0; seconds < 40; seconds += 1) {
    const before = tries();
    release.handleReport(ofRelease("old"));
    await release.awaitReplacement();
    if (tries() > before) triedAfter.push(seconds);
    wait(1_000);
  }
  expect(triedAfter).toEqual([0, 5, 15, 35]);
  expect(release.status).toEqual({ release: "old", whyKept: "another user's" });
});

test("a supervisor that somebody else starts stays, and the message says what to do", () => {
  const release = new SupervisorReplacer({
    release: "new",
    desiredSettings: wanted,
    replace: null,
    answersHealthChecks: () => true,
    clock: realClock,
    log,
  });
  release.handleReport(ofRelease("old"));
  expect(release.status?.whyKept).toContain(wording("restart-that-container"));
});

test.each([
  ["[postgres] bin-dir", { binDirectory: "/other/bin" }],
  ["[watchdog]", { watchdog: WATCHDOG }],
  ["the environment", { environment: "b" }],
])("a supervisor with another value of %s is replaced after its work, and only once", async (name, other) => {
  const { release, tries, wait } = member(ok(8));
  const busy = "a backup";
  release.handleReport({ ...startedWith(other), busy });
  expect(release.notInForce).toEqual([
    wording("its-supervisor-has-other-values", name, wording("it-is-replaced-once", busy)),
  ]);
  for (let looks = 0; looks < 3; looks += 1) {
    release.handleReport(startedWith(other));
    await release.awaitReplacement();
    wait(3_600_000);
  }
  expect(tries()).toBe(1);
  expect(release.notInForce[0]).toEndWith(wording("restart-guacamole"));
  release.handleReport(startedWith({}));
  expect(release.notInForce).toEqual([]);
});

test("the programs of a major upgrade are no other setting, whether the member started before or after it", () => {
  const { release, tries } = member(ok(8));
  release.handleReport(startedWith({}, "/18/bin"));
  release.handleReport(startedWith({ binDirectory: "/14/bin" }, "/15/bin"));
  expect(tries()).toBe(0);
});

test("a supervisor that somebody else starts has settings of its own, unless the file names others", () => {
  const separate = startedWith({ binDirectory: "/other/bin", watchdog: WATCHDOG, environment: null });
  const silent = member(ok(8));
  silent.release.handleReport(separate);
  expect([silent.tries(), silent.release.notInForce]).toEqual([0, []]);
  const named = { ...wanted, watchdog: { ...WATCHDOG, device: "/dev/watchdog2" }, environment: null };
  const sidecar = new SupervisorReplacer({
    release: "new",
    desiredSettings: named,
    replace: null,
    answersHealthChecks: () => true,
    clock: realClock,
    log,
  });
  sidecar.handleReport(separate);
  expect(sidecar.notInForce[0]).toContain(
    wording("its-supervisor-has-other-values-of", "[watchdog]", wording("it-was-started-separately")),
  );
});

test("the environment is the same at each start by systemd", () => {
  const id = environmentId({ PATH: "/bin", LANG: "C", INVOCATION_ID: "1", JOURNAL_STREAM: "8:1" });
  expect(environmentId({ LANG: "C", PATH: "/bin", SYSTEMD_EXEC_PID: "9", GUACAMOLE_STAND_IN: "1" })).toBe(id);
  expect(environmentId({ LANG: "C", PATH: "/bin", AWS_REGION: "eu" })).not.toBe(id);
});
