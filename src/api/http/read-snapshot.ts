/**
 * Reads the `ClusterSnapshot` from which a request is answered, and throws the fitting API problem if
 * something that the request needs is missing.
 */
import type { Consensus } from "../../cluster/consensus.ts";
import type { Member } from "../../cluster/member.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { followedEpochStateOf } from "../../cluster/site/source-epoch.ts";
import { type ClusterState, memberByName } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { refusedWithoutPrimary } from "../../decision/refused.ts";
import type { JobLaunchPorts } from "../../job-launch/dispatcher.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem, notReadyProblem, requireGranted } from "./problem.ts";

/** Returns null until this member has formed or joined a cluster. */
export function tryReadSnapshot(ports: ApiPorts): ClusterSnapshot | null {
  const consensus = ports.consensus();
  const selfId = ports.memberId();
  if (consensus === null || selfId === null) return null;
  const bootstrapWait = ports.bootstrapWait();
  return {
    ...(bootstrapWait === null ? {} : { founding: bootstrapWait }),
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

/** @throws {ApiProblem} 409 `not-formed`, or 503 `starting` until this member's control plane runs. */
export function readSnapshot(ports: ApiPorts): ClusterSnapshot {
  const snapshot = tryReadSnapshot(ports);
  if (snapshot === null) throw notReadyProblem(ports);
  return snapshot;
}

/**
 * Returns the ports for launching the jobs that both an API request and a schedule can start, such as
 * backups.
 */
export function jobLaunchPortsOf(ports: ApiPorts): JobLaunchPorts {
  return { ...ports, snapshot: () => readSnapshot(ports) };
}

/** @throws {ApiProblem} the same problems as `readSnapshot`. */
export function requireConsensus(ports: ApiPorts): Consensus {
  const consensus = ports.consensus();
  if (consensus === null) throw notReadyProblem(ports);
  return consensus;
}

/**
 * Returns the state of the current epoch.
 * @param purpose completes the refusal "There is no primary …".
 * @throws {ApiProblem} 409 `not-initialized`, or 409 `following` in a standby cluster.
 */
export function requireEpochState(snapshot: ClusterSnapshot, purpose: string): EpochState {
  return snapshot.state.reign ?? requireGranted(refusedWithoutPrimary(snapshot, purpose));
}

/**
 * Refuses a request in a standby cluster. Unlike `requireEpochState`, this check lets a new cluster make the
 * request before it has a primary.
 * @param purpose completes the refusal "There is no primary …".
 * @throws {ApiProblem} 409 `following`.
 */
export function refuseInStandbyCluster(snapshot: ClusterSnapshot, purpose: string): void {
  if (snapshot.state.following != null) requireGranted(refusedWithoutPrimary(snapshot, purpose));
}

/**
 * Returns the epoch whose WAL the standbys receive, which in a standby cluster is the source's epoch. Use it
 * for requests that a standby cluster can serve too.
 * @throws {ApiProblem} 409 `not-initialized`.
 */
export function requireFollowedEpochState(snapshot: ClusterSnapshot, purpose: string): EpochState {
  return followedEpochStateOf(snapshot.state) ?? requireEpochState(snapshot, purpose);
}

/**
 * Returns the member with the given name.
 * @throws {ApiProblem} `member-unknown`, with the given HTTP status.
 */
export function requireMemberNamed(state: ClusterState, name: string, status: 404 | 409 = 409): Member {
  const member = memberByName(state, name);
  if (member !== undefined) return member;
  throw new ApiProblem({
    status,
    code: "member-unknown",
    detail: "No member has this name.",
    hint: `Members are: ${state.members.map((each) => each.name).join(", ")}.`,
  });
}
