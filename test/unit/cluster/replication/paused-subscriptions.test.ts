import { expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { subscriptionsToKeepPaused } from "../../../../src/cluster/replication/paused-subscriptions.ts";
import type { DeclaredChanges } from "../../../../src/cluster/roles/declared.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState, id } from "../../../support/situation.ts";

const SPEC = { source: { database: "sales" }, publications: ["orders"] };
const [A, B] = [
  { database: "reports", name: "a" },
  { database: "reports", name: "b" },
];

function after(state: ClusterState, change: Change): ClusterState {
  const applied = apply(state, { id: "c", atMs: 1, by: "t", change });
  if (!applied.outcome.ok || applied.state === null) throw new Error(JSON.stringify(applied.outcome));
  return applied.state;
}

function declared(state: ClusterState, changes: DeclaredChanges): ClusterState {
  return after(state, { kind: "declare", generation: state.generation, changes });
}

const reports = (b: typeof SPEC | null) => ({ databases: { reports: { subscriptions: { a: SPEC, b } } } });

/** After an operator has accepted the data of m2, and it is appointed. */
function adopted(restored: { readonly isRestored?: true }): ClusterState {
  const state = declared(clusterState(), reports(SPEC));
  const { reign } = state;
  if (reign?.appointedAt == null) throw new Error("the fixture has a primary");
  const { epoch, cohort, timelines, appointedAt: position } = reign;
  const shown = { memberId: id("m2"), position };
  const accepted = after(state, { kind: "accept-loss", epoch, ...shown, expiresAtMs: 9, ...restored });
  const reason = "loss-accepted";
  return after(accepted, {
    kind: "appoint",
    previousEpoch: epoch,
    ...shown,
    cohort,
    timelines,
    reason,
    passedOver: [],
  });
}

test("a restore pauses the declared subscriptions, and so does another accepted loss", () => {
  const { restorePause, reign } = adopted({ isRestored: true });
  expect(restorePause?.declared).toEqual([A, B]);
  expect(restorePause?.epoch).toBe(reign?.epoch);
  expect(adopted({}).restorePause).toMatchObject({ reason: "accepted-loss", declared: [A, B] });
});

test("a pause ends when the subscription is resumed or dropped, and by no other change", () => {
  const state = adopted({ isRestored: true });
  const held = (of: ClusterState) => subscriptionsToKeepPaused(of.restorePause, [A, B]);
  expect(held(declared(state, reports({ ...SPEC, publications: ["more"] })))).toEqual([A, B]);
  expect(held(declared(state, { resumes: A }))).toEqual([B]);
  expect(held(declared(declared(state, reports(null)), reports(SPEC)))).toEqual([A]);
  const { declared: _, ...spec } = state.spec;
  expect(held(after(state, { kind: "change-spec", generation: state.generation, spec }))).toEqual([]);
});

test("in a state that was stored without the pause, the marks in the data decide", () => {
  expect(subscriptionsToKeepPaused(undefined, [B])).toEqual([B]);
});
