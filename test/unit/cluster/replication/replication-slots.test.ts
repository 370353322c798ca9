import { expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { type ClusterSpec, replicationWithoutDefaults } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { clusterState, clusterView, primary, SHORT_SPEC, standby } from "../../../support/situation.ts";

function changed(state: ClusterState, change: Change): ClusterState {
  const applied = apply(state, { id: `c${state.generation}`, atMs: 1, by: "ann", change });
  if (!applied.outcome.ok || applied.state === null) throw new Error(JSON.stringify(applied.outcome));
  return applied.state;
}

function declaring(state: ClusterState, ...slots: readonly string[]): ClusterState {
  const replication = replicationWithoutDefaults({ slots });
  const spec: ClusterSpec = { ...SHORT_SPEC, ...(replication === null ? {} : { replication }) };
  return changed(state, { kind: "change-spec", generation: state.generation, spec });
}

const dropped = ({ droppedSlots }: ClusterState) => droppedSlots?.map(({ name }) => name);

test("a slot that is no longer declared is remembered until every member has dropped it", () => {
  const declared = declaring(clusterState(), "b", "a", "b");
  expect(declared.spec.replication).toEqual({ slots: ["a", "b"] });
  expect("droppedSlots" in declared).toBe(false);
  const removed = declaring(declared, "a");
  expect(dropped(removed)).toEqual(["b"]);
  expect(dropped(declaring(removed))).toEqual(["b", "a"]);
  expect(dropped(declaring(removed, "a", "b"))).toEqual([]);

  const decided = (left: readonly string[], generation: number = removed.generation) => {
    const slots = left.map((name) => ({ name, restartLsn: null, keptBytes: 0, isActive: false }));
    const more = { slots: { generation, slots } };
    const decision = decideCluster(
      clusterView(removed, {
        m1: { postgres: primary(1, ["m2", "m3"]), more },
        m2: { postgres: standby(), more },
        m3: { postgres: standby(), more },
      }),
    );
    return decision.kind === "propose" ? decision.change : decision.reason;
  };
  expect(decided(["b"])).toBe("steady");
  expect(decided([], removed.generation - 1)).toBe("steady");
  const forget = decided([]);
  if (typeof forget === "string") throw new Error(forget);
  expect(dropped(changed(removed, forget))).toEqual([]);
  const again = declaring(declaring(removed, "a", "b"), "a");
  expect(apply(again, { id: "late", atMs: 1, by: "leader", change: forget }).outcome).toEqual({
    ok: false,
    code: "stale-generation",
  });
});
