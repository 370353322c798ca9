import { expect, test } from "bun:test";
import type { WalSender } from "../../../../src/cluster/observation.ts";
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import { standbyNameOf } from "../../../../src/cluster/state.ts";
import { judgeCommits } from "../../../../src/decision/failover/stalled-commits.ts";
import { abandonedSenderPids, observeUpstream } from "../../../../src/decision/replication/stream-peers.ts";
import {
  clusterState,
  clusterView,
  id,
  memberView,
  NOW_MS,
  observation,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";

const STATE = clusterState();
const seenAs = (seen: Record<string, Seen>) =>
  new Map(Object.entries(seen).map(([name, each]) => [id(name), observation(name, each)]));

test("a sender that does not reply is ended only if its standby has left it", () => {
  const gone = [{ pid: 7, name: standbyNameOf(STATE, id("m2")) } as WalSender];
  const ended = (m2: Seen, streaming: string[] = []) => {
    const own = { selfId: id("m1"), postgres: primary(1, streaming), observations: seenAs({ m2 }) };
    return abandonedSenderPids(memberView(own), gone, NOW_MS);
  };
  const without = standby({ walReceiver: null });
  expect(ended({ postgres: standby() })).toEqual([]);
  const silent = { upstream: standby().walReceiver?.upstream ?? "", status: "silent", silentMs: 20_000 };
  expect(ended({ postgres: standby({ walReceiver: silent }) })).toEqual([]);
  expect(ended({ postgres: without, silentMs: 60_000 })).toEqual([]);
  expect(ended({ postgres: without })).toEqual([7]);
  expect(ended({ postgres: standby() }, ["m2"])).toEqual([7]);
});

test("commits that have waited for long blame the primary only if standbys were ready for long", () => {
  const verdict = (unfedMs: number) => {
    const unfed = { postgres: standby({ walReceiver: null, unfedMs }) };
    const own = { ...primary(1, []), commitWaitMs: 60_000 };
    return judgeCommits(
      clusterView(STATE, { m1: { postgres: own }, m2: unfed, m3: unfed }),
      reign(),
      {},
      own,
      "m1",
    );
  };
  expect(verdict(100)).toBeNull();
  expect(verdict(30_000)?.reason).toBe("commits-stalled");
});

test("the position of an upstream at rest holds while it is heard, until half a second before its next look", () => {
  const ageMs = (statusAgeMs: number) => {
    const seen = observation("m1", { postgres: primary(1, ["m2"]) });
    const observations = new Map([[id("m1"), { ...seen, statusAtMs: NOW_MS - statusAgeMs }]]);
    const view = memberView({ state: clusterState({ spec: NEW_CLUSTER_SPEC }), observations });
    return NOW_MS - (observeUpstream(view, NOW_MS)?.wal?.atMs ?? 0);
  };
  expect([ageMs(100), ageMs(1_300), ageMs(5_800)]).toEqual([10, 500, 5_000]);
});
