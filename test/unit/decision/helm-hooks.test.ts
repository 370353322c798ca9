/** What Helm's hooks decide, and when a pod leaves the poolers' Service. */
import { describe, expect, test } from "bun:test";
import type { PoolerState } from "../../../src/cluster/pooler/pooler.ts";
import type { ClusterSnapshot } from "../../../src/decision/cluster-snapshot.ts";
import { decideRollout, type PodView } from "../../../src/decision/kubernetes/decide-rollout.ts";
import {
  decideSpecWait,
  newSpecWaitState,
  type SpecObservation,
} from "../../../src/decision/kubernetes/decide-spec-wait.ts";
import { isUnreadyForPooler } from "../../../src/decision/kubernetes/pooler-readiness.ts";
import { clusterState, clusterView, id, standby } from "../../support/situation.ts";

/** By ordinal. `O`: outdated, `N`: of the new template; a small letter is down. `-`: missing. */
const podsOf = (letters: string): PodView[] =>
  [...letters].map((letter, ordinal) => ({
    name: `p${ordinal}`,
    uid: letter === "-" ? null : `${letter.toUpperCase()}${ordinal}`,
    isUp: "ON".includes(letter),
    isOutdated: "Oo".includes(letter),
  }));

describe("a change by Helm", () => {
  const decide = (letters: string, more = {}) =>
    decideRollout({
      replicas: letters.length,
      readyReplicas: 0,
      isManual: false,
      pods: podsOf(letters),
      ...more,
    });

  test.each([
    ["restarts a whole cluster", "OOO", {}],
    ["restarts no pod", "nNN", {}],
    ["begins with the pod that is down", "OOo", {}],
    ["takes back a rollout that is stuck", "NNo", {}],
    ["reaches the pod that is down before any other", "OoN", {}],
    ["restarts five with one down", "oOOOO", {}],
    ["grows before it restarts", "oOO--", { replicas: 3 }],
    ["finds no majority", "ooO", {}],
    ["ends a recovery", "---", { replicas: 0 }],
    ["leaves the restarts to a person", "oOO", { isManual: true }],
  ])("passes if it %s", (_, letters, more) => {
    expect(decide(letters, more).reason).not.toBe("takes-majority");
  });

  test.each([
    ["oOO", {}, "p2", ["p0"]],
    ["O-O", {}, "p2", ["p1"]],
    ["nON", {}, "p1", ["p0"]],
    ["oOoOO", {}, "p4", ["p0", "p2"]],
    ["nnN", { replicas: 5, readyReplicas: 3 }, null, ["p0", "p1"]],
  ])("K23: is refused for %s %j", (letters, more, ending, down) => {
    expect(decide(letters, more)).toEqual({ reason: "takes-majority", ending, down });
  });
});

describe("the wait for a spec", () => {
  /** Each look has its second, the pods, and the time of a refusal or other fields. */
  function reasonsOf(...looks: readonly [number, string, (number | Partial<SpecObservation>)?][]) {
    let watch = newSpecWaitState(0);
    return looks.map(([second, letters, more = {}]) => {
      const fields = typeof more === "number" ? { verdict: { atMs: more, refusal: "no" } } : more;
      const look = { isApplied: false, verdict: null, pods: podsOf(letters), ...fields };
      const step = decideSpecWait(watch, look, second * 1_000);
      if (step.reason === "waits") watch = step.watch;
      return step.reason;
    });
  }

  test("ends when it is applied, or a new site waits for the other", () => {
    expect(reasonsOf([0, "OOO", { isApplied: true }])).toEqual(["applied"]);
    expect(reasonsOf([0, "nnn", { verdict: { atMs: 1, refusal: null } }])).toEqual(["accepted"]);
  });

  test("takes a refusal for final when it is repeated, also with a pod down", () => {
    expect(reasonsOf([0, "nNN", 1], [30, "nNN", 1], [60, "nNN", 2])).toEqual(["waits", "waits", "refused"]);
  });

  test("takes none for final that pods of the former template may have caused", () => {
    const steps = reasonsOf(
      [0, "OOO", 1],
      [200, "ONN", 2],
      [400, "nNN", 3],
      [460, "NNN", 4],
      [520, "NNN", 5],
    );
    expect(steps).toEqual(["waits", "waits", "waits", "waits", "refused"]);
  });

  test("goes on while the pods make progress, and gives up on silence without a failure", () => {
    const steps = reasonsOf([0, "---"], [110, "nnn"], [220, "nnN"], [330, "nnn"], [340, "nnN"]);
    expect(steps).toEqual(["waits", "waits", "waits", "waits", "not-known"]);
  });
});

test.each<[PoolerState, PoolerState, boolean]>([
  ["down", "serving", true],
  ["closed", "read-only", true],
  ["paused", "serving", false],
  ["read-only", "read-only", false],
  ["down", "down", false],
])("a pod whose pooler is %s, beside one that is %s, is out: %p", (own, other, isOut) => {
  const inPod = (state: PoolerState) => ({
    postgres: standby(),
    more: { pod: { ip: "" }, pooler: { state, address: "", clients: 0, waiting: 0 } },
  });
  const view = clusterView(clusterState(), { m1: inPod(own), m2: inPod(other) });
  const selfStatus = view.observations.get(id("m1"))?.status;
  const snapshot = { ...view, selfId: id("m1"), selfStatus } as unknown as ClusterSnapshot;
  expect(isUnreadyForPooler(snapshot)).toBe(isOut);
  const { pod: _pod, ...onHost } = snapshot.selfStatus ?? {};
  expect(isUnreadyForPooler({ ...snapshot, selfStatus: onHost } as ClusterSnapshot)).toBe(false);
});
