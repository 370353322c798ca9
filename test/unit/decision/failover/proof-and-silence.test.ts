/** What the leader of a new cluster takes for proof that its primary is gone. */
import { expect, test } from "bun:test";
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { judgePrimary } from "../../../../src/decision/failover/suspicion.ts";
import {
  clusterState,
  clusterView,
  LAN_SPEC,
  NOW_MS,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";

const APART: Seen = { postgres: standby({ walReceiver: null }) };

function judged(
  silentMs: number,
  other: Seen,
  view: Partial<ClusterView> = {},
  spec = NEW_CLUSTER_SPEC,
): string {
  const m1: Seen = { postgres: primary(1, ["m2", "m3"]), silentMs, isConnected: false };
  const seen = clusterView(clusterState({ spec }), { m1, m2: other, m3: other }, view);
  const judgement = judgePrimary(seen, reign());
  return judgement.kind === "lost" ? judgement.reason : "waits";
}

test("connections that broke are silence, but for a profile", () => {
  expect(judged(6_999, APART)).toBe("waits");
  expect(judged(7_000, APART)).toBe("member-lost");
  expect(judged(200, APART, {}, LAN_SPEC)).toBe("member-gone");
});

test("ports that refuse are proof, unless the member was heard since", () => {
  expect(judged(200, APART, { refusedAtMs: NOW_MS - 10 })).toBe("member-gone");
  expect(judged(200, APART, { refusedAtMs: NOW_MS - 300 })).toBe("waits");
});

test("a primary whose member has long been dead gets the patience with its streams", () => {
  const silentFor = (silentMs: number): Seen => {
    const { walReceiver } = standby();
    return { postgres: standby({ walReceiver: walReceiver && { ...walReceiver, silentMs } }) };
  };
  expect(judged(60_000, silentFor(5_000))).toBe("waits");
  expect(judged(60_000, silentFor(6_500))).toBe("member-lost");
});
