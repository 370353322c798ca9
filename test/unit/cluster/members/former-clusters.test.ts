/** Whom a recovery may stop. */
import { expect, test } from "bun:test";
import type { ClusterId, LogIndex } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import {
  decideOnReplacementNotice,
  type LocalClusterKnowledge,
  type NoticeVerdict,
  type ReplacementNotice,
} from "../../../../src/cluster/members/former-clusters.ts";
import { type RecoveryRequest, recoveryChange } from "../../../../src/cluster/members/recover-group.ts";
import type { TimelineLineage } from "../../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState, id, timeline } from "../../../support/situation.ts";

const OLD = clusterState();
const AT_MS = 5_000;

function applied(state: ClusterState, change: Change): ClusterState {
  const { outcome, state: after } = apply(state, {
    id: crypto.randomUUID(),
    atMs: AT_MS,
    by: "local",
    change,
  });
  if (!outcome.ok || after === null) throw new Error(`${change.kind} is refused`);
  return after;
}

function recovered(state: ClusterState, more: Partial<RecoveryRequest> = {}): ClusterState {
  const clusterId = crypto.randomUUID() as ClusterId;
  const request = { clusterId, memberId: id("m2"), makePrimary: true, wallMs: AT_MS, promisedEpoch: 0 };
  return applied(state, recoveryChange(state, { ...request, ...more }));
}

function fromBackup(state: ClusterState, former: RecoveryRequest["former"] = {}): ClusterState {
  const [first] = state.members;
  if (first === undefined) throw new Error("no member");
  const history = { ...state.reign?.lineage, timeline: timeline(1) } as TimelineLineage;
  return recovered(state, {
    memberId: id("m5"),
    newcomer: { member: { ...first, id: id("m5") }, history },
    former,
  });
}

const claims = ({ formerClusters = [] }: ClusterState) => formerClusters.map(({ claim }) => claim);

test("a recovery remembers the cluster that it leaves", () => {
  const state = recovered(OLD, { former: { logIndex: 40 as LogIndex } });
  expect(state.formerClusters).toMatchObject([
    { clusterId: OLD.clusterId, claim: "presumed", survivorId: id("m2"), logIndex: 40, recoveredAtMs: AT_MS },
  ]);
});

test("a cluster from a backup claims nothing, not even what the backup did, until it is confirmed", () => {
  const confirmed = applied(recovered(OLD), { kind: "confirm-recovery" });
  const drill = fromBackup(confirmed);
  expect(claims(drill)).toEqual(["none", "none"]);
  expect(claims(recovered(drill, { memberId: id("m5") }))).toEqual(["none", "none", "presumed"]);
  expect(claims(applied(drill, { kind: "confirm-recovery" }))).toEqual(["confirmed", "confirmed"]);
  expect(claims(fromBackup(OLD, { isConfirmed: true }))).toEqual(["confirmed"]);
});

const NOTICE: ReplacementNotice = {
  clusterId: OLD.clusterId,
  survivorId: id("m2"),
  recoveredAtMs: AT_MS,
  logIndex: 40 as LogIndex,
  force: "presumed",
};
const BOOTED: LocalClusterKnowledge = {
  selfId: id("m1"),
  members: [{ id: id("m1") }, { id: id("m2"), logIndex: 40 as LogIndex }],
  isSurvivorConnected: false,
  workedAtMs: AT_MS - 1,
  hadLeader: null,
  objection: null,
};

test.each<[string, Partial<LocalClusterKnowledge>, NoticeVerdict]>([
  ["has booted again", {}, "stops"],
  ["has found a majority since", { hadLeader: { fromMs: AT_MS + 1, untilMs: AT_MS + 9 } }, "stops"],
  ["lost its majority before", { hadLeader: { fromMs: 0, untilMs: AT_MS - 1 } }, "stops"],
  ["had a leader all the time", { hadLeader: { fromMs: 0, untilMs: AT_MS + 1 } }, "lived-on"],
  ["has been in use since", { hadLeader: { fromMs: AT_MS + 1, untilMs: AT_MS + 600_000 } }, "lived-on"],
  ["has objected before", { objection: "survivor-takes-part" }, "survivor-takes-part"],
  ["worked on, and was restarted", { workedAtMs: AT_MS + 1 }, "lived-on"],
  ["is the original of the survivor", { selfId: id("m2") }, "survivor-takes-part"],
  ["hears that original", { isSurvivorConnected: true }, "survivor-takes-part"],
  [
    "knows a longer log of it",
    { members: [{ id: id("m2"), logIndex: 41 as LogIndex }] },
    "survivor-takes-part",
  ],
  ["has removed the survivor", { members: [{ id: id("m1") }] }, "survivor-is-no-member"],
])("a member that %s", (_, known, verdict) => {
  const own = { ...BOOTED, ...known };
  expect(decideOnReplacementNotice(NOTICE, own)).toBe(verdict);
  expect(decideOnReplacementNotice({ ...NOTICE, force: "question" }, own)).toBe(
    verdict === "stops" ? "agrees" : verdict,
  );
  expect(decideOnReplacementNotice({ ...NOTICE, force: "confirmed" }, own)).toBe("stops");
});
