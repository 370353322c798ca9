import { describe, expect, test } from "bun:test";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { type ClusterSpec, DEFAULT_QUORUM, NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import {
  type LastAnswer,
  statusForHealthChecks,
  updateLastAnswer,
} from "../../../../src/cluster/status/last-answer.ts";
import { LAN_SPEC } from "../../../support/situation.ts";
import { M1, PRIMARY, STANDBY, stateOf, statusOf } from "../../api/fixture.ts";

const SERVING = statusOf(M1, PRIMARY);
const MUTE = statusOf(M1, { kind: "unresponsive", detail: "" });

/** What counts after each of these statuses, by the time at which it is seen. */
function counted(spec: ClusterSpec, seen: Readonly<Record<number, MemberStatus>>): string[] {
  let last: LastAnswer | null = null;
  return Object.entries(seen).map(([atMs, status]) => {
    last = updateLastAnswer(last, status, { ...stateOf(), spec }, Number(atMs));
    const { postgres } = statusForHealthChecks(status, last);
    return "whyShut" in postgres ? "shut" : postgres.kind;
  });
}

describe("for health checks a silent PostgreSQL", () => {
  test("is what it last was until the patience ends", () => {
    expect(counted(NEW_CLUSTER_SPEC, { 0: SERVING, 1000: MUTE, 7499: MUTE, 7500: MUTE })).toEqual([
      "primary",
      "primary",
      "primary",
      "unresponsive",
    ]);
  });

  test("is not brought back after an answer that says otherwise", () => {
    const crashed = statusOf(M1, { kind: "starting", detail: "" });
    expect(counted(NEW_CLUSTER_SPEC, { 0: SERVING, 1: MUTE, 2: crashed, 3: MUTE })).toEqual([
      "primary",
      "primary",
      "starting",
      "starting",
    ]);
  });

  test("keeps its readers as a standby, unless it refuses them", () => {
    const shut = { ...STANDBY, whyShut: "" };
    const seen = {
      0: statusOf(M1, STANDBY),
      1: statusOf(M1, { ...shut, isMute: true }),
      2: statusOf(M1, shut),
    };
    expect(counted(NEW_CLUSTER_SPEC, seen)).toEqual(["standby", "standby", "shut"]);
  });

  test("fails at once with released times, unless it waits for a disk", () => {
    expect(counted(LAN_SPEC, { 0: SERVING, 1: MUTE })).toEqual(["primary", "unresponsive"]);
    const waiting = {
      ...MUTE,
      disks: [{ place: "wal", lastSyncMs: 1, pendingMs: 1_000, freeBytes: 1, totalBytes: 2, isFull: false }],
    } as const;
    expect(counted(LAN_SPEC, { 0: SERVING, 1: waiting, 3001: waiting })).toEqual([
      "primary",
      "primary",
      "unresponsive",
    ]);
  });

  test("is no primary beyond its lease while the supervisor is silent", () => {
    const leased = { ...SERVING, lease: { epoch: 1 as Epoch, remainingMs: 4_000 } };
    const alone = statusOf(M1, { kind: "unknown", detail: "", bySql: PRIMARY });
    const spec = { ...NEW_CLUSTER_SPEC, durability: { ...DEFAULT_QUORUM, staleReads: "refuse" } as const };
    expect(counted(spec, { 0: leased, 2000: alone, 3000: alone })).toEqual(["primary", "primary", "unknown"]);
  });

  test("has made the promises that its supervisor tells of", () => {
    const pledged = { ...MUTE, promises: { ...MUTE.promises, pledgedEpoch: 9 as Epoch } };
    expect(statusForHealthChecks(pledged, { status: SERVING, atMs: 0, silentSinceMs: 0 }).promises).toBe(
      pledged.promises,
    );
  });
});
