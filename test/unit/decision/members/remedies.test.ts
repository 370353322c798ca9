import { expect, test } from "bun:test";
import { hasStarted } from "../../../../src/agent/failed-starts.ts";
import { TriedRemedies } from "../../../../src/agent/tried-remedies.ts";
import { REPLAYING_OWN_WAL } from "../../../../src/cluster/observation.ts";
import { showsDamage } from "../../../../src/cluster/status/start-failure.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { followingSettings } from "../../../../src/decision/desired-settings.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  id,
  lsn,
  memberView,
  observation,
  primary,
  SHORT_SPEC,
  SYSTEM,
  standby,
  timeline,
} from "../../../support/situation.ts";

const STOPPED = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(60),
  isClean: false,
} as const;
const MUTE = { postgres: { kind: "unresponsive", detail: "no answer" }, unansweredMs: 60_000 } as const;
const MINUTE_MS = 60_000;

function view(streaming: readonly string[], extra: Partial<MemberView>): MemberView {
  const m1 = observation("m1", { postgres: primary(1, streaming) });
  const others = streaming.map((name) => [id(name), observation(name, { postgres: standby() })] as const);
  return memberView({ primary: m1, observations: new Map([[id("m1"), m1], ...others]), ...extra });
}

const actionsOf = (given: MemberView) => decideMember(given).actions.map(({ kind }) => kind);

test.each([
  ['FATAL: directory "/disk/new" does not exist', false],
  ['FATAL: could not open directory "pg_tblspc/16384/PG_15_202209061": No such file or directory', false],
  ['PANIC: could not write to file "pg_wal/xlogtemp.12": No space left on device', false],
  ['PANIC: could not fsync file "base/1/1259": Input/output error', false],
  ['FATAL: could not open file "global/1262": Permission denied', false],
  ["FATAL: Verzeichnis »/disk/new« existiert nicht", false],
  ["PANIC: no se pudo escribir a archivo «pg_wal/xlogtemp.12»: No queda espacio en el dispositivo", false],
  ['PANIC: could not open file "global/pg_control": Transport endpoint is not connected', false],
  ["PANIC: WAL contains references to invalid pages", true],
  ["PANIC: could not locate a valid checkpoint record", true],
  ['PANIC: could not read file "pg_logical/replorigin_checkpoint": read 2 of 4', true],
  ["FATAL: invalid page in block 3 of relation base/5/16385", true],
  ["FATAL: requested timeline 4 is not a child of this server's history", true],
])("%s shows damage: %p", (fatal, isDamage) => {
  expect(showsDamage(fatal)).toBe(isDamage);
});

test("failed starts lead to a clone only with signs of damage", () => {
  const failing = { postgres: STOPPED, failedStarts: 100 };
  expect(actionsOf(view(["m3"], failing))).toEqual(["configure", "start"]);
  expect(actionsOf(view(["m3"], { ...failing, isDamaged: true }))).toEqual(["clone"]);
});

test("a standby that hangs is not stopped while commits rest on it alone", () => {
  expect(actionsOf(view(["m2"], MUTE))).toEqual([]);
  expect(actionsOf(view(["m2", "m3"], MUTE))).toEqual(["stop"]);
  expect(actionsOf(view([], MUTE))).toEqual(["stop"]);
  const observations = new Map([[id("m3"), observation("m3", { postgres: MUTE.postgres })]]);
  expect(actionsOf(view(["m2", "m3"], { ...MUTE, observations }))).toEqual([]);
});

test("a standby without room for WAL is not cloned for its short streams", () => {
  const starved = { postgres: standby({ walReceiver: null }), isRefusedWal: true };
  const configured = (extra: Partial<MemberView>) =>
    view(["m3"], { ...starved, settingsHash: "same", hashSettings: () => "same", ...extra });
  expect(decideMember(configured({})).reason).toBe("recloning");
  expect(decideMember(configured({ lacksWalRoom: true })).reason).toBe("disk-full");
});

test("a standby has not started while it replays the WAL at which it may end", () => {
  expect([standby(), standby(REPLAYING_OWN_WAL), standby({ whyShut: "a lock" })].map(hasStarted)).toEqual([
    true,
    false,
    false,
  ]);
});

test("a lock that keeps sessions out changes nothing about a standby's stream", () => {
  const m1 = observation("m1", { postgres: primary(1, ["m2", "m3"]) });
  const logical = { slots: [], membersWithSlot: [id("m2")] };
  const observations = new Map([[id("m1"), { ...m1, status: { ...m1.status, logical } }]]);
  const spec = {
    ...SHORT_SPEC,
    postgres: { ...SHORT_SPEC.postgres, parameters: { cluster: { wal_level: "logical" } } },
  };
  const settingsOf = (postgres: MemberView["postgres"]) =>
    followingSettings(
      memberView({
        postgres,
        observations,
        canCopySlots: true,
        state: clusterState({ spec }),
      }),
      id("m1"),
    );
  expect(settingsOf(standby()).logical?.slotName).toBeString();
  expect(settingsOf(standby({ whyShut: "no answer" }))).toEqual(settingsOf(standby()));
});

test("a remedy that has not helped twice waits, longer each time, until the server was healthy", () => {
  const remedies = new TriedRemedies();
  const decide = (nowMs: number, failedStarts: number) => {
    const plan = decideMember(
      view(["m3"], { postgres: STOPPED, failedStarts, isDamaged: true, triedRemedy: remedies.seen(nowMs) }),
    );
    remedies.recordPlan(plan, nowMs);
    return plan.reason;
  };
  const minutes = [0, 0, 0.9, 1, 2.9, 3];
  expect(minutes.map((each, index) => decide(each * MINUTE_MS, 10 + index))).toEqual([
    "recloning",
    "recloning",
    "remedy-failed",
    "recloning",
    "remedy-failed",
    "recloning",
  ]);
  remedies.recordCheck(standby({ whyShut: "it starts" }), false);
  expect(decide(3 * MINUTE_MS, 10)).toBe("remedy-failed");
  remedies.recordCheck(standby(), false);
  expect(decide(3 * MINUTE_MS, 10)).toBe("recloning");
});
