/** The snapshot that a request is answered from, and the problems for what it lacks. */
import type { Consensus } from "../../cluster/consensus.ts";
import type { Member } from "../../cluster/member.ts";
import { reignFollowedBy } from "../../cluster/site/followed-reign.ts";
import { type ClusterState, memberByName, type Reign } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { noPrimary } from "../../decision/refused.ts";
import type { Dispatcher } from "../../job-launch/dispatcher.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem, granted, notReadyProblem } from "./problem.ts";

/** Null before this member formed or joined. */
export function tryReadSnapshot(ports: ApiPorts): ClusterSnapshot | null {
  const consensus = ports.consensus();
  const selfId = ports.memberId();
  if (consensus === null || selfId === null) return null;
  const founding = ports.founding();
  return {
    ...(founding === null ? {} : { founding }),
    selfId,
    selfStatus: ports.localStatus(),
    state: consensus.state,
    raft: consensus.raft,
    appliedIndex: consensus.appliedIndex,
    observations: consensus.observations,
    nowMs: ports.clock.nowMs(),
    nowWallMs: ports.clock.wallMs(),
    seenLsn: ports.seenLsn(),
    walTimes: ports.walTimes(),
    ownRemoval: ports.ownRemoval(),
  };
}

/** @throws {ApiProblem} 409 `not-formed`; 503 `starting` until this member's control plane runs. */
export function readSnapshot(ports: ApiPorts): ClusterSnapshot {
  const snapshot = tryReadSnapshot(ports);
  if (snapshot === null) throw notReadyProblem(ports);
  return snapshot;
}

/** For the work that a request shares with the schedule. */
export function dispatcherOf(ports: ApiPorts): Dispatcher {
  return { ...ports, snapshot: () => readSnapshot(ports) };
}

/** @throws {ApiProblem} as `readSnapshot` does. */
export function requireConsensus(ports: ApiPorts): Consensus {
  const consensus = ports.consensus();
  if (consensus === null) throw notReadyProblem(ports);
  return consensus;
}

/** @throws {ApiProblem} 409 `not-initialized` or `following`; `purpose` ends the sentence. */
export function requireReign(snapshot: ClusterSnapshot, purpose: string): Reign {
  return snapshot.state.reign ?? granted(noPrimary(snapshot, purpose));
}

/** For what a new cluster may ask for before it has a primary. @throws {ApiProblem} 409 `following`; `purpose` ends the sentence. */
export function refuseWhileFollowing(snapshot: ClusterSnapshot, purpose: string): void {
  if (snapshot.state.following != null) granted(noPrimary(snapshot, purpose));
}

/** The reign whose WAL standbys receive, for what a cluster that follows can do too. @throws {ApiProblem} 409 `not-initialized` */
export function requireFollowedReign(snapshot: ClusterSnapshot, purpose: string): Reign {
  return reignFollowedBy(snapshot.state) ?? requireReign(snapshot, purpose);
}

/** @throws {ApiProblem} `member-unknown`. */
export function namedMember(state: ClusterState, name: string, status: 404 | 409 = 409): Member {
  const member = memberByName(state, name);
  if (member !== undefined) return member;
  throw new ApiProblem({
    status,
    code: "member-unknown",
    detail: "No member has this name.",
    hint: `Members are: ${state.members.map((each) => each.name).join(", ")}.`,
  });
}
