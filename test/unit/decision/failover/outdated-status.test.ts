/** A member whose main thread hangs still answers heartbeats, while its last status grows old. */
import { expect, test } from "bun:test";
import { stateOf } from "../../../../src/api/members/describe-member.ts";
import { type ClusterSnapshot, writability } from "../../../../src/decision/cluster-snapshot.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { judgePrimary } from "../../../../src/decision/failover/suspicion.ts";
import {
  clusterState,
  clusterView,
  id,
  member,
  NOW_MS,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";

/** m2 leads, and has just heard from everybody. */
function viewWith(statusAgeMs: number, isStreaming: boolean, extra: Partial<ClusterView> = {}): ClusterView {
  const seen = { postgres: standby(isStreaming ? {} : { walReceiver: null }) };
  const statuses = { m1: { postgres: primary(1, ["m2", "m3"]) }, m2: seen, m3: seen };
  const view = clusterView(clusterState(), statuses, {
    selfId: id("m2"),
    leadingSinceMs: NOW_MS - 60_000,
    ...extra,
  });
  const hung = view.observations.get(id("m1")) ?? expect.unreachable();
  const observations = new Map(view.observations).set(id("m1"), {
    ...hung,
    statusAtMs: NOW_MS - statusAgeMs,
  });
  return { ...view, observations };
}

test("an overdue status counts as silence, with the same guards", () => {
  const judge = (view: ClusterView) => judgePrimary(view, reign());
  expect(judge(viewWith(20_000, false))).toMatchObject({ kind: "lost", reason: "member-lost" });
  expect(judge(viewWith(20_000, true))).toMatchObject({
    kind: "suspect",
    reason: "primary-silent-but-streaming",
  });
});

test("the status of an idle member with a slow check is not overdue", () => {
  expect(judgePrimary(viewWith(5_000, false), reign()).kind).toBe("healthy");
});

test("a new leader waits for a status, also from the former leader", () => {
  const view = viewWith(20_000, false, { leadingSinceMs: NOW_MS - 100, formerLeaderId: id("m1") });
  expect(judgePrimary(view, reign()).kind).toBe("healthy");
});

test("`status` takes neither 'writable' nor 'running' from an outdated status", () => {
  const shown = (statusAgeMs: number, isStreaming: boolean) => {
    const snapshot = {
      ...viewWith(statusAgeMs, isStreaming),
      selfStatus: null,
      raft: { leaderId: id("m2") },
    } as unknown as ClusterSnapshot;
    const status = snapshot.observations.get(id("m1"))?.status ?? null;
    return [writability(snapshot).isWritable, stateOf(snapshot, member("m1"), status)];
  };
  expect(shown(2_000, true)).toEqual([true, "running"]);
  expect(shown(20_000, false)).toEqual([false, "unreachable"]);
  expect(shown(20_000, true)).toEqual([true, "unreachable"]);
});
