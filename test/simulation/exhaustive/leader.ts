/** Lets the real `decideCluster` propose, and the real `apply` commit, the next entry of the Raft log. */
import { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import type { SyncStandbys } from "../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { ClusterView } from "../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../src/decision/decide-cluster.ts";
import { clusterView, id, NOW_MS } from "../../support/situation.ts";
import { canonical, memoized } from "./canonical.ts";
import { nameOf, numberOf, reignOf } from "./world.ts";

export interface Entry {
  readonly kind: Change["kind"];
  readonly text: string;
  readonly state: ClusterState;
}

/** These only tell the history, or start a cleanly stopped primary again (F22), which is left to the simulator. */
const IGNORED: readonly Change["kind"][] = ["record-phase", "record-lost", "allow-resume"];

const describeRule = ({ k, standbyIds }: SyncStandbys): string =>
  `ANY ${k} (${standbyIds.map((each) => nameOf(numberOf(each))).join(", ")})`;

/** Returns the entry's sentence for the trace, and the change without what is only for people, so that equal worlds meet. */
function essenceOf(change: Change): readonly [string, Change] {
  switch (change.kind) {
    case "fence": {
      const { kind, epoch, reason, preferredId } = change;
      const favour = preferredId === null ? "" : `, in favour of ${nameOf(numberOf(preferredId))}`;
      return [`the leader fences epoch ${epoch}${favour}`, { kind, epoch, reason, preferredId }];
    }
    case "appoint":
      return [
        `the leader appoints ${nameOf(numberOf(change.memberId))}, with ${describeRule(change.cohort)}`,
        { ...change, passedOver: [], positions: [] },
      ];
    case "record-lineage":
      return [`the leader records the promotion to timeline ${change.timeline}`, change];
    case "change-cohort":
      return [`the leader announces the rule ${describeRule(change.cohort)}`, change];
    case "settle-cohort":
      return [`the leader settles the rule ${describeRule(change.cohort)}`, change];
    case "accept-loss":
      return [`an operator accepts the loss of what ${nameOf(numberOf(change.memberId))} lacks`, change];
    default:
      throw new Error(`the small world lacks the change '${change.kind}'`);
  }
}

const applied = memoized((before: ClusterState, change: Change) => {
  const { state, outcome } = apply(before, { id: "command", atMs: 0, by: "leader", change });
  return outcome.ok ? state : null;
});

/** Returns the entry that the change makes. Null if the state refuses it. */
export const entryOf = memoized((before: ClusterState, proposed: Change): Entry | null => {
  const [text, change] = essenceOf(proposed);
  const state = applied(before, canonical(change));
  return state && { kind: change.kind, text, state };
});

/**
 * Returns the view of a leader that hears only the members whose status is not null. Every grace period is over, since one that is not
 * would only make the leader wait.
 */
export function viewOf(state: ClusterState, statuses: readonly (MemberStatus | null)[]): ClusterView {
  const heard = statuses.flatMap((status) =>
    status === null
      ? []
      : [[status.memberId, { status, statusAtMs: NOW_MS, heardAtMs: NOW_MS, isConnected: true }] as const],
  );
  // A leader that is no member can miss any member's status.
  return clusterView(
    state,
    {},
    { selfId: id("m9"), observations: new Map(heard), fenceSinceMs: reignOf(state).fence && 0 },
  );
}

/** Returns each choice of at least one status, with null in place of the others. */
export function subsetsOf(statuses: readonly MemberStatus[]): readonly (MemberStatus | null)[][] {
  return Array.from({ length: 2 ** statuses.length - 1 }, (_, index) =>
    statuses.map((status, at) => (((index + 1) >> at) & 1 ? status : null)),
  );
}

/** Returns the entry of the leader that `viewOf` describes. */
export const decisionOf = memoized(
  (state: ClusterState, ...statuses: (MemberStatus | null)[]): Entry | null => {
    const decision = decideCluster(viewOf(state, statuses));
    if (decision.kind !== "propose" || IGNORED.includes(decision.change.kind)) return null;
    return entryOf(state, canonical(decision.change));
  },
);

/** Returns the entries of all leaders that hear some of the members. */
export const decisionsOf = memoized((state: ClusterState, ...statuses: MemberStatus[]): readonly Entry[] => {
  const entries = new Set(subsetsOf(statuses).map((heard) => decisionOf(state, ...heard)));
  return [...entries].filter((entry) => entry !== null);
});
