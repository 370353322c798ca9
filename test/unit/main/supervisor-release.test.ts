import { expect, test } from "bun:test";
import { err, ok, type Result } from "../../../src/base/result.ts";
import { SupervisorRelease } from "../../../src/main/members/supervisor-release.ts";
import { INITIAL_FENCING_STATE } from "../../../src/supervisor/failover/fencing-state.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";

const LOOK: SupervisorReport = {
  postgresVersion: "18.0",
  dataDirectory: { kind: "absent" },
  postmaster: null,
  promises: INITIAL_FENCING_STATE,
  work: null,
  settingsHash: null,
  needsClone: null,
  ancestors: [],
  ancestorsOf: null,
  lastExit: null,
  hasAside: false,
};
const CLONING = { kind: "clone", phase: "copying", doneBytes: null, totalBytes: null } as const;
const ignore = () => undefined;
const log = { error: ignore, warn: ignore, info: ignore, debug: ignore };

function ofRelease(release: string): SupervisorReport {
  return { ...LOOK, supervisor: { pid: 7, release } };
}

/** A member of release `new`, and how often it tried to replace its supervisor. */
function member(outcome: Result<number, string>) {
  let nowMs = 0;
  let tries = 0;
  const replace = async () => {
    tries += 1;
    return outcome;
  };
  const clock = { ...realClock, nowMs: () => nowMs };
  return {
    release: new SupervisorRelease({ release: "new", replace, clock, log }),
    tries: () => tries,
    wait: (durationMs: number) => {
      nowMs += durationMs;
    },
  };
}

test("a supervisor of the member's release stays, one of another or an unknown release is replaced", async () => {
  const { release, tries } = member(ok(8));
  expect(release.status).toBeNull();
  release.saw(ofRelease("new"));
  expect(tries()).toBe(0);
  release.saw(LOOK);
  release.saw(LOOK);
  await release.settled();
  expect(tries()).toBe(1);
  expect(release.status).toEqual({ release: "0.2.0 or older" });
  release.saw(ofRelease("new"));
  expect(release.status).toEqual({ release: "new" });
});

test("the replacement waits for long work, and is retried at growing intervals, with the reason of a failure", async () => {
  const { release, tries, wait } = member(err("another user's"));
  release.saw({ ...ofRelease("old"), work: CLONING });
  expect(tries()).toBe(0);
  expect(release.status?.whyKept).toContain("clone");
  const triedAfter: number[] = [];
  for (let seconds = 0; seconds < 40; seconds += 1) {
    const before = tries();
    release.saw(ofRelease("old"));
    await release.settled();
    if (tries() > before) triedAfter.push(seconds);
    wait(1_000);
  }
  expect(triedAfter).toEqual([0, 5, 15, 35]);
  expect(release.status).toEqual({ release: "old", whyKept: "another user's" });
});

test("a supervisor that somebody else starts stays, and the message says what to do", () => {
  const release = new SupervisorRelease({ release: "new", replace: null, clock: realClock, log });
  release.saw(ofRelease("old"));
  expect(release.status?.whyKept).toContain("restart that container with this release's image");
});
