/** A horizon that stands still: when it is told, and whom the warning names. */
import { expect, test } from "bun:test";
import { findWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { memberSlotOf } from "../../../../src/cluster/replication/logical-slots.ts";
import { standbyNameOf } from "../../../../src/cluster/state.ts";
import {
  type HorizonHolder,
  type HorizonStall,
  heldHorizonOf,
  type TransactionIdAges,
  trackHorizonStall,
} from "../../../../src/cluster/status/obstacles.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { createFake, M1, M2, M3, observed, PRIMARY, STANDBY, stateOf, statusOf } from "../fixture.ts";

const HOUR_MS = 3_600_000;
const SESSION: HorizonHolder = {
  kind: "session",
  name: "4711",
  database: "shop",
  role: "report",
  xid: "700",
};
const SLOT: HorizonHolder = { kind: "slot", name: "etl", database: null, role: null, xid: "700" };
const FEEDBACK: HorizonHolder = { ...SLOT, kind: "standby", name: standbyNameOf(stateOf(), M2) };

/** After looks that are half an hour apart. */
function isTold(...looks: readonly (readonly [xid: string, changedRows: number])[]): boolean {
  const young = { database: "shop", age: 5 };
  let [still, isHeld] = [null as HorizonStall | null, false];
  for (const [index, [xid, changedRows]] of looks.entries()) {
    const holder = { ...SESSION, xid, age: 5 };
    const ages: TransactionIdAges = {
      transaction: young,
      multixact: young,
      holder,
      changedRows,
      holdingSlots: [],
    };
    still = trackHorizonStall(still, ages, (index * HOUR_MS) / 2);
    isHeld = heldHorizonOf(still, ages, (index * HOUR_MS) / 2) !== null;
  }
  return isHeld;
}

test("it is told after an hour in which rows were changed, and not if it moves or the database is idle", () => {
  expect(isTold(["7", 0], ["7", 1e6])).toBe(false);
  expect(isTold(["7", 0], ["7", 1e6], ["7", 1e6])).toBe(true);
  expect(isTold(["7", 0], ["8", 1e6], ["8", 2e6])).toBe(false);
  expect(isTold(["7", 1e6], ["7", 1e6], ["7", 1e6])).toBe(false);
  expect(isTold(["7", 1e9], ["7", 0], ["7", 1e6])).toBe(true);
});

function told(m1: Partial<MemberStatus>, m2: Partial<MemberStatus> = {}): readonly string[] {
  const observations = new Map([
    [M1, observed(statusOf(M1, PRIMARY, m1))],
    [M2, observed(statusOf(M2, STANDBY, m2))],
  ]);
  const raft = createFake().ports.consensus()?.raft;
  const snapshot = { selfId: M3, selfStatus: null, state: stateOf(), observations, raft };
  return findWarnings(snapshot as unknown as ClusterSnapshot, "2027-01-01T00:00:00Z")
    .filter(({ code }) => /^(vacuum|wraparound|slot|replay)/.test(code))
    .map(({ code, text, hint }) => `${code}: ${text} ${hint}`);
}

const held = (holder: HorizonHolder) => ({ obstacles: { horizon: { forMs: HOUR_MS + 999, holder } } });
const one = (pattern: RegExp) => [expect.stringMatching(pattern)];

test("the warning names the holder, also behind a member's feedback", () => {
  expect(told(held(SESSION))).toEqual(
    one(
      regex`^vacuum-held-back: ${wording("for-vacuum-has-had", "1h")}.*${wording("process-on-is-open-database", "4711", "m1", wording("horizon-held-by-role", "report"), "shop")}`,
    ),
  );
  const behind = { obstacles: { holder: SESSION } };
  expect(told(held(FEEDBACK), behind)).toEqual(
    one(regex`${wording("pg-terminate-backend-on", "4711", "m2")}`),
  );
  expect(told(held({ ...SLOT, name: memberSlotOf(M2) }), behind)).toEqual(
    one(regex`${wording("transaction-of-process", "4711", "m2")}`),
  );
  expect(told(held({ ...FEEDBACK, name: "outside" }), behind)).toEqual(
    one(regex`${wording("standby-which-streams-from", "outside", "m1")}`),
  );
});

test("a standby that reports no holder, or one whose holders are younger, is named itself", () => {
  const younger = { obstacles: { holder: { ...SESSION, xid: "900" } } };
  for (const m2 of [{}, younger])
    expect(told(held(FEEDBACK), m2)).toEqual(one(regex`${wording("standby-has-asked", "m2")}`));
});

test("a holder that another warning names gets no second one", () => {
  const left = { obstacles: { holder: SLOT }, idleSlots: [{ name: "etl", keptBytes: 2 ** 20 }] };
  const drop = "SELECT pg_drop_replication_slot('etl')";
  expect(told(held(FEEDBACK), left)).toEqual(
    one(
      regex`^slot-unused: .*VACUUM .*${wording("for-slot", "etl")}.*${wording("not-needed-there-on", drop, "m2")}`,
    ),
  );
  const wraparound = { kind: "transaction", database: "shop", left: 5, holder: FEEDBACK } as const;
  const both = { obstacles: { ...held(FEEDBACK).obstacles, wraparound } };
  expect(told(both, { obstacles: { holder: SESSION } })).toEqual(
    one(
      regex`^wraparound: .*${wording("transaction-of-process", "4711", "m2")}.*${wording("horizon-next-remedy")} m1: ${wording("run-vacuumdb")}`,
    ),
  );
});

test("a standby whose replay is slow is a warning, unless its pause is one", () => {
  const pace = { bytesPerSecond: 2 ** 20, isSlow: true } as const;
  const postgres = { ...STANDBY, receivedLsn: STANDBY.replayedLsn + 20 * 2 ** 20, pace } as typeof STANDBY;
  expect(told({}, { postgres })).toEqual(
    one(
      regex`^replay-slow: m2 ${wording("has-of-wal-left", "20.0 MB")}.*${wording("about-at-measured", "20 s", "1.0 MB")}`,
    ),
  );
  expect(told({}, { postgres: { ...postgres, isPaused: true } })).toEqual(one(/^replay-paused/));
  expect(told({}, { postgres: { ...postgres, pace: { bytesPerSecond: 2 ** 20 } } })).toEqual([]);
});
