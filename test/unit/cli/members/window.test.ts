import { afterEach, beforeEach, expect, test } from "bun:test";
import type { WindowRecord } from "../../../../src/cluster/members/window.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { regex, wording, wordingLike } from "../../../support/wording/wording.ts";
import { applyCommands, M1, PRIMARY, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

function change(over: Partial<ClusterState>): void {
  const { state } = member.fake;
  if (state !== null) member.fake.state = { ...state, ...over };
}

const window = (...words: readonly string[]) => member.guacamole(["maintenance", "window", ...words]);
const SUNDAYS = ["--schedule", "0 3 * * sun", "--duration", "2h"];

test("a window is set, changed in part, shown in its zone, and removed", async () => {
  const set = await window("set", ...SUNDAYS, "--time-zone", "Asia/Kolkata");
  expect(set.out.match(/^Sun \S+ 03:00:00 \+05:30 +Sun \S+ 05:00:00 \+05:30/gm)).toHaveLength(3);
  expect(set.out).toContain(wording("pending-restarts-happen-in-maintenance"));
  await window("set", "--restart-pending", "no");
  const stored = { schedule: "0 3 * * sun", durationMs: 7_200_000, timeZone: "Asia/Kolkata" };
  expect(member.fake.state?.spec.maintenance).toEqual({ ...stored, restartPending: false });
  expect((await window()).out).toContain(wording("pending-restarts-wait-for-operator"));
  expect((await window("remove")).out).toStartWith(wording("there-is-no-maintenance-window"));
  expect([member.fake.state?.spec.maintenance, member.fake.state?.windows]).toEqual([undefined, undefined]);
});

test.each([
  [["--duration", "2h"], wording("needs-schedule-and-duration")],
  [["--schedule", "sundays", "--duration", "2h"], wording("is-no-schedule")],
  [["--schedule", "0 3 * * *", "--duration", "2"], wording("has-no-unit-is-in-seconds-m")],
  [["--schedule", "0 3 * * *", "--duration", "8d"], wording("window-length-range")],
  [[...SUNDAYS, "--time-zone", "Berlin"], wording("is-no-time-zone")],
])("set %j is refused", async (words, why) => {
  const { code, err } = await window("set", ...words);
  expect([code === 0, member.fake.state?.spec.maintenance]).toEqual([false, undefined]);
  expect(err).toContain(why);
});

test("status says when a pending restart happens, and why it has not", async () => {
  await window("set", ...SUNDAYS);
  const status = async (record: Partial<WindowRecord> = {}) => {
    change({ windows: { afterMs: 0, ...record } });
    return (await member.guacamole(["status"])).out;
  };
  expect(await status()).not.toContain(wording("maintenance-window"));
  member.fake.local = { ...statusOf(M1, PRIMARY), pendingRestart: ["shared_buffers"] };
  expect(await status()).toMatch(
    wordingLike("pending-restarts-happen-in-maintenance-window", /\S+T03:00:00.000Z/, /\S+T05:00:00.000Z/),
  );
  const pending = { sinceMs: 0, missed: { startMs: 0, why: "m3 does not answer" } };
  const warning = wording("warning-line", wording("restart-is-pending-on", "m1"));
  expect(await status({ pending })).toMatch(
    regex`${warning}, .*${wording("although-maintenance-window", "m3 does not answer")}`,
  );
  const ahead = await status({ pending, afterMs: Date.parse("2099-01-01T00:00:00Z") });
  expect(ahead).toContain(wording("no-maintenance-window-is-used", "2099-01-01"));
});
