import { expect, test } from "bun:test";
import type { WalSender } from "../../../../src/cluster/observation.ts";
import { standbyNameOf } from "../../../../src/cluster/state.ts";
import { judgeCommits } from "../../../../src/decision/failover/stalled-commits.ts";
import { sendersInTheWay } from "../../../../src/decision/replication/stream-ends.ts";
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
    return sendersInTheWay(memberView(own), gone, NOW_MS);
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
      own,
      "m1",
    );
  };
  expect(verdict(100)).toBeNull();
  expect(verdict(30_000)?.reason).toBe("commits-stalled");
});
