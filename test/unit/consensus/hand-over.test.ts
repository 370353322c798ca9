import { expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import {
  decideLeadershipTransfer,
  HEALTH_REPORT_AGE_MS_MAX,
  LATE_WAKEUP_PERIOD_MS_MIN,
  type LeadershipTransferView,
  type MemberHealthReport,
  TRANSFER_COOLDOWN_MS,
} from "../../../src/consensus/leadership/decide-transfer.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, M2 } from "../store/sample.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const NOW_MS = 100_000;
const WELL = { commitWorstMs: 4, latenessMs: 2, isDiskFull: false };
const known = (memberId: MemberId, health: Partial<MemberHealthReport> = {}): MemberHealthReport => ({
  ...WELL,
  memberId,
  atMs: NOW_MS - 100,
  ...health,
});

function view(
  own: Partial<LeadershipTransferView["own"]>,
  rest: Partial<LeadershipTransferView> = {},
): LeadershipTransferView {
  return {
    nowMs: NOW_MS,
    selfId: M1,
    heartbeatMs: 75,
    leadingSinceMs: 0,
    triedAtMs: null,
    own: { ...WELL, slowCommits: 0, lateSinceMs: null, ...own },
    candidateIds: [M2, M3],
    health: [known(M2, { commitWorstMs: 20 }), known(M3)],
    ...rest,
  };
}

const SLOW = { slowCommits: 3, commitWorstMs: 400 };
const LATE = { latenessMs: 260, lateSinceMs: NOW_MS - LATE_WAKEUP_PERIOD_MS_MIN };

test("a healthy leader keeps the leadership, and so does one that was slow once or twice", () => {
  expect(decideLeadershipTransfer(view({})).kind).toBe("stay");
  expect(decideLeadershipTransfer(view({ slowCommits: 2, commitWorstMs: 900 })).kind).toBe("stay");
  expect(
    decideLeadershipTransfer(view({ latenessMs: 260, lateSinceMs: NOW_MS - LATE_WAKEUP_PERIOD_MS_MIN + 1 }))
      .kind,
  ).toBe("stay");
});

test("a leader whose main thread publishes no status gives up the leadership", () => {
  expect(decideLeadershipTransfer(view({ statusAtMs: NOW_MS - 6_000 })).kind).toBe("stay");
  expect(decideLeadershipTransfer(view({ statusAtMs: NOW_MS - 10_000 }))).toMatchObject({
    kind: "hand-over",
    to: M2,
  });
});

test("after a slow disk, a hanging commit or a late process the healthiest member gets the leadership", () => {
  expect(decideLeadershipTransfer(view(SLOW))).toMatchObject({ kind: "hand-over", to: M3 });
  expect(decideLeadershipTransfer(view({ slowCommits: 1, commitWorstMs: 1001 }))).toMatchObject({ to: M3 });
  const late = decideLeadershipTransfer(
    view(LATE, { health: [known(M2, { latenessMs: 1 }), known(M3, { latenessMs: 9 })] }),
  );
  expect(late).toMatchObject({ kind: "hand-over", to: M2 });
  expect(late.reason).toContain(wording("ms-late", "260"));
});

test.each([
  ["is slow as well", known(M2, { commitWorstMs: 251 })],
  ["is hardly better", known(M2, { commitWorstMs: 201 })],
  ["is late", known(M2, { latenessMs: 76 })],
  ["has a full disk", known(M2, { isDiskFull: true })],
  ["said so too long ago", known(M2, { atMs: NOW_MS - HEALTH_REPORT_AGE_MS_MAX - 1 })],
  ["is not behind the log closely enough", known("00000000-0000-4000-8000-000000000007" as MemberId)],
  ["is this member", known(M1)],
] as const)("the leadership never goes to a member that %s", (_, health) => {
  expect(decideLeadershipTransfer(view(SLOW, { health: [health] }))).toMatchObject({
    kind: "stay",
    reason: expect.stringContaining(wording("no-other-voter")),
  });
});

test("leadership does not move back and forth: a new leader waits, and so does one that has just tried", () => {
  expect(
    decideLeadershipTransfer(view(SLOW, { leadingSinceMs: NOW_MS - TRANSFER_COOLDOWN_MS + 1 })).kind,
  ).toBe("stay");
  expect(decideLeadershipTransfer(view(SLOW, { triedAtMs: NOW_MS - TRANSFER_COOLDOWN_MS + 1 })).kind).toBe(
    "stay",
  );
  expect(decideLeadershipTransfer(view(SLOW, { triedAtMs: NOW_MS - TRANSFER_COOLDOWN_MS })).kind).toBe(
    "hand-over",
  );
});

test("a leader with a full disk does not wait, and in the end accepts any successor", () => {
  const full = { isDiskFull: true };
  expect(decideLeadershipTransfer(view(full, { leadingSinceMs: NOW_MS }))).toMatchObject({
    to: M3,
    reason: wording("disk-is-full"),
  });
  const slow = known(M2, { commitWorstMs: 900 });
  expect(decideLeadershipTransfer(view(full, { health: [slow] }))).toMatchObject({
    kind: "hand-over",
    to: M2,
  });
  const alsoFull = known(M2, { isDiskFull: true });
  expect(decideLeadershipTransfer(view(full, { health: [alsoFull] }))).toMatchObject({
    kind: "hand-over",
    to: null,
  });
});

test("where all disks are full, the leadership stays", () => {
  const full = { isDiskFull: true };
  expect(decideLeadershipTransfer(view(full, { health: [known(M2, full), known(M3, full)] })).kind).toBe(
    "stay",
  );
});
