import { expect, test } from "bun:test";
import { describeResourceContention } from "../../../../src/api/status/describe-contention.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { type ConnectionUsage, shortagesOf } from "../../../../src/cluster/status/connection-shortage.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import {
  connectionNeedsOn,
  decideEvictions,
  memberRefusedForCapacity,
} from "../../../../src/decision/replication/decide-evictions.ts";
import { wording } from "../../../support/wording/wording.ts";
import { M1, M2, M3, observed, PRIMARY, STANDBY, stateOf, statusOf } from "../fixture.ts";

/** Of ten senders m3 has one. The consumer with the process id 1 is the newest. */
function crowd(consumers: number, over: Partial<ConnectionUsage> = {}): ConnectionUsage {
  return {
    senders: { allowed: 10, used: consumers + 1 },
    connections: { allowed: 97, used: 5 },
    ownNames: ["m3"],
    foreignSenders: Array.from({ length: consumers }, (_, index) => ({
      pid: index + 1,
      role: "cdc",
      application: "",
    })),
    ...over,
  };
}

function ended(m2: Partial<MemberStatus>, seen: ConnectionUsage, isConnected = true): readonly number[] {
  const observations = new Map([[M2, observed(statusOf(M2, STANDBY, m2), { isConnected })]]);
  return decideEvictions(connectionNeedsOn(stateOf(), observations, M1), seen).map(({ pid }) => pid);
}

function warningsOf(m1: Partial<MemberStatus>) {
  const observations = new Map([[M1, observed(statusOf(M1, PRIMARY, m1))]]);
  return describeResourceContention({
    selfId: M3,
    selfStatus: null,
    state: stateOf(),
    observations,
  } as unknown as ClusterSnapshot);
}

const NO_SENDER = "number of requested standby connections exceeds max_wal_senders (currently 10)";
const refusal = (words: string) => `connection to server at "m1", port 5432 failed: ${words}`;
const FULL = { connections: { allowed: 97, used: 97 } };

test("the warning comes when the standbys and a clone would not all find room", () => {
  expect(shortagesOf(crowd(6), 2)).toBeNull();
  expect(shortagesOf(crowd(0), 9)).toBeNull();
  const crowding = shortagesOf(crowd(7, { connections: { allowed: 97, used: 95 } }), 2) ?? {};
  expect(warningsOf({ crowding }).map(({ code }) => code)).toEqual(["wal-senders-low", "connections-low"]);
  expect(warningsOf({ crowding })[0]?.hint).toContain("max_wal_senders=11");
});

test("poolers that fill the server are named, and one is advised only where there is none", () => {
  const hint = (pooled: number, more: Partial<MemberStatus> = {}) =>
    warningsOf({ crowding: shortagesOf(crowd(0, { ...FULL, pooled }), 2) ?? {}, ...more })[0]?.hint;
  const pooler = { state: "serving", address: "m1:6432", clients: 0, waiting: 0 } as const;
  expect(hint(0)).toContain(wording("use-pooler"));
  expect(hint(5, { pooler })).not.toContain(wording("use-pooler"));
  expect(hint(87, { pooler })).toStartWith(wording("poolers-hold-of-its-connections", "87", "97"));
});

test("the newest consumers go for a member that finds no sender, and no more than it needs", () => {
  const refused = (why: string) => ({
    reason: "connecting",
    obstacles: { upstream: { address: "m1:5432", why } },
  });
  expect(ended({ reason: "connecting" }, crowd(9))).toEqual([1]);
  expect(ended(refused(NO_SENDER), crowd(9))).toEqual([1]);
  expect(ended({ reason: "cloning", detail: NO_SENDER }, crowd(9))).toEqual([1, 2]);
  expect(ended({ reason: "cloning", detail: NO_SENDER }, crowd(8))).toEqual([1]);
  const cloning = crowd(9, { ownNames: ["guacamole_clone", "guacamole_clone"] });
  expect(ended({ reason: "cloning", detail: NO_SENDER }, cloning)).toEqual([]);
  expect(ended(refused(NO_SENDER), crowd(8))).toEqual([]);
  expect(ended(refused("certificate has expired"), crowd(9))).toEqual([]);
  expect(ended(refused(NO_SENDER), crowd(9), false)).toEqual([]);
  expect(ended({}, crowd(9))).toEqual([]);
});

test("nobody goes for a rewind that was refused", () => {
  const refused = { reason: "starting", detail: `pg_rewind: ${refusal("FATAL:  too many clients")}` };
  expect(ended(refused, crowd(9, FULL))).toEqual([]);
});

test("stalled logins are ended only for a member that the primary has refused", () => {
  const crowdedOut = (m2: Partial<MemberStatus>, isFull = false, isConnected = true) => {
    const observations = new Map([[M2, observed(statusOf(M2, STANDBY, m2), { isConnected })]]);
    return memberRefusedForCapacity(stateOf(), observations, M1, isFull);
  };
  const refused = (why: string) => ({ obstacles: { upstream: { address: "m1:5432", why } } });
  const tooMany = refusal("FATAL:  tut mir leid, schon zu viele Verbindungen");
  expect(crowdedOut(refused(tooMany))).toBe("m2");
  expect(crowdedOut({ detail: `pg_rewind: ${tooMany}` })).toBe("m2");
  expect(crowdedOut({ detail: `pg_basebackup: ${tooMany} pg_basebackup: removing "/postgres/data"` })).toBe(
    "m2",
  );
  expect(crowdedOut(refused("no connection within 5 s"), true)).toBe("m2");
  expect(crowdedOut(refused(refusal("FATAL:  Passwort für »guacamole_replicator« falsch")))).toBeNull();
  expect(crowdedOut(refused("certificate has expired"))).toBeNull();
  expect(crowdedOut(refused(tooMany), true, false)).toBeNull();
  expect(crowdedOut({ reason: "connecting" }, true)).toBeNull();
  // This is its own server, which refuses its member.
  expect(crowdedOut({ detail: tooMany }, true)).toBeNull();
});

test("a lock's holder is named where it is known", () => {
  const checks = { connectionFailingMs: null, writeFailingMs: null, postmasterStoppedMs: null, detail: null };
  const textOf = (catalog: string | null, holderPid: number | null) =>
    warningsOf({ checks: { ...checks, lockWait: { catalog, holderPid } } })[0]?.text;
  expect(textOf("pg_class", 42)).toContain(
    wording("guacamole-logins-on-wait", "pg_class", wording("which-process-holds", "42")),
  );
  expect(textOf(null, null)).toContain(wording("guacamole-logins-on-wait", wording("locked-catalog"), ""));
  expect(warningsOf({ checks })).toEqual([]);
});
