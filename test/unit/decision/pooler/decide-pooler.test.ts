import { describe, expect, test } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decidePooler, type PoolerView } from "../../../../src/decision/pooler/decide-pooler.ts";
import { linkedStates } from "../../../support/site/linked-states.ts";
import {
  clusterState,
  epoch,
  id,
  member,
  NOW_MS,
  observation,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";

const HEALTHY = {
  m1: { postgres: primary(1, ["m2", "m3"]) },
  m2: { postgres: standby() },
  m3: { postgres: standby() },
};
const NOT_STREAMING = { postgres: standby({ walReceiver: null }) };
const SWITCHOVER = { switchover: { operationId: "op", epoch: epoch(1), targetId: id("m2") } };
const ASKED = { stopId: "op", id: "first", logIndex: 10 as LogIndex };

function decide(
  state: Partial<ClusterState>,
  seen: Record<string, Seen> = {},
  more: Partial<PoolerView> = {},
) {
  const all = Object.entries({ ...HEALTHY, ...seen });
  return decidePooler({
    state: clusterState(state),
    appliedIndex: 10 as LogIndex,
    selfId: id("m2"),
    observations: new Map(all.map(([name, each]) => [id(name), observation(name, each)])),
    asked: null,
    standbyId: null,
    nowMs: NOW_MS,
    ...more,
  });
}

describe("a pooler's pause", () => {
  test("there is none in a switchover's checkpoint, and one once the primary asks", () => {
    expect(decide(SWITCHOVER)?.pause).toBeNull();
    expect(decide(SWITCHOVER, {}, { asked: ASKED })?.pause).toMatchObject({ id: "first", isPlanned: true });
  });

  test("a request counts before its switchover is applied here, and not after its end", () => {
    expect(decide({}, {}, { asked: ASKED, appliedIndex: 9 as LogIndex })?.reason).toBe("primary-asks");
    expect(decide({}, {}, { asked: ASKED })?.pause).toBeNull();
  });

  test("a request ends with the member that made it, and the primary then counts as away", () => {
    const silent = { m1: { ...HEALTHY.m1, silentMs: 5_000 } };
    expect(decide(SWITCHOVER, silent, { asked: ASKED })).toMatchObject({ pause: null, isPrimaryAway: true });
    expect(decide({})?.isPrimaryAway).toBe(false);
  });

  test("a pooler that was not asked pauses when the primary has stopped, and at a fence", () => {
    const stopped = { m1: { postgres: { kind: "starting", detail: "" } } } as const;
    expect(decide(SWITCHOVER, stopped)?.reason).toBe("primary-stopped");
    expect(decide({}, stopped)?.pause).toBeNull();
    const fence = { reason: "postmaster-died", preferredId: null, fencedAtWallMs: 0 };
    expect(decide({ reign: reign({ fence }) })?.pause).toEqual({ id: "epoch 1", ms: 30_000 });
  });
});

describe("a pooler's readers", () => {
  test("go to the host's own standby; on the primary's host they stay where they are", () => {
    expect(decide({}, {}, { standbyId: id("m3") })?.standbyId).toBe(id("m2"));
    for (const standbyId of [id("m2"), id("m3")])
      expect(decide({}, {}, { selfId: id("m1"), standbyId })?.standbyId).toBe(standbyId);
  });

  test("leave a standby that is to be stopped, is silent or is left out, and at last go to the primary", () => {
    const stopped = member("m2", { stopped: { by: "ann", atMs: 0 } });
    const members = [member("m1"), stopped, member("m3")];
    expect(decide({ members })?.standbyId).toBe(id("m3"));
    expect(decide({ members }, { m3: { postgres: standby(), silentMs: 5_000 } })?.standbyId).toBe(id("m1"));
    const without = { m1: { postgres: primary(1, ["m3"]) }, m2: NOT_STREAMING };
    expect(decide({}, without)?.standbyId).toBe(id("m3"));
  });

  test("stay on a silent standby until the patience ends", () => {
    const chosen = (silentMs: number) =>
      decide(
        { spec: NEW_CLUSTER_SPEC },
        { m3: { postgres: standby(), silentMs } },
        { selfId: id("m1"), standbyId: id("m3") },
      )?.standbyId;
    expect([chosen(7_000), chosen(8_000)]).toEqual([id("m3"), id("m2")]);
  });

  test("Q5: stay on standbys that have lost their primary, whether or not it has said so", () => {
    const orphans = { m2: NOT_STREAMING, m3: NOT_STREAMING };
    expect(decide({}, orphans)?.standbyId).toBe(id("m2"));
    expect(decide({}, { ...orphans, m1: { postgres: { kind: "absent" } } })?.standbyId).toBe(id("m2"));
  });
});

describe("in a cluster that follows", () => {
  const following = { ...defined(linkedStates().second.following, "it follows"), headId: id("m1") };
  const standbys = { m1: { postgres: standby() } };

  test("every name leads to this host's standby, and nobody is held", () => {
    const route = { primaryId: id("m2"), standbyId: id("m2"), pause: null };
    expect(decide({ reign: null, following }, standbys)).toMatchObject(route);
  });

  test("clients are held from the begin of its promotion", () => {
    const position = { epoch: following.epoch, timeline: following.history.timeline, lsn: 1 as Lsn };
    const ending = { operationId: "op", position, loss: null, atMs: 0 };
    expect(decide({ reign: null, following: { ...following, ending } }, standbys)?.pause?.id).toBe("op");
  });
});

test("a standby that the primary had left out gets its readers back when that primary falls silent", () => {
  const without = { postgres: primary(1, ["m3"]) };
  expect(decide({}, { m1: without, m2: NOT_STREAMING })?.standbyId).toBe(id("m3"));
  const cutOff = { m1: { ...without, silentMs: 60_000 }, m3: { ...HEALTHY.m3, silentMs: 60_000 } };
  expect(decide({}, { ...cutOff, m2: NOT_STREAMING })?.standbyId).toBe(id("m2"));
});
