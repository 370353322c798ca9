import { assert } from "../../base/assert.ts";
import type { MemberId, Term } from "../../base/ids.ts";
import { indexAfter } from "./log.ts";
import { Progress } from "./progress.ts";
import { votersAndLearnersOf } from "./quorum.ts";
import { failReads } from "./reads.ts";
import type { EngineState } from "./state.ts";

/**
 * The four roles and how one becomes another.
 *
 * ```
 *   follower --election timeout--> pre-candidate --quorum would vote--> candidate --quorum votes--> leader
 *      ^  \__timeout-now, sent by the leader________________________________^                         |
 *      |__a higher term, a leader of this term, or no quorum__________________________________________|
 * ```
 */

const NO_DATA = new Uint8Array(0);

/** Makes this member a follower in `term`. @param leaderId null while the leader of `term` is not known. */
export function becomeFollower(state: EngineState, term: Term, leaderId: MemberId | null): void {
  assert(term >= state.term, "terms never go back");
  // A leader that steps down has had no contact with another leader, so leader stickiness must not keep it
  // from voting.
  if (state.role.kind === "leader") {
    state.ticksSinceLeaderContact = state.timing.electionTicksMin;
    failReads(state, state.role);
  }
  if (term > state.term) {
    state.term = term;
    state.vote = null;
  }
  state.role = { kind: "follower" };
  state.leaderId = leaderId;
  state.resetElectionTimeout();
}

/**
 * Makes this member a pre-candidate. This writes nothing to disk and, above all, does not raise the term,
 * because a member that cannot win must not disturb the others.
 */
export function becomePreCandidate(state: EngineState): void {
  assert(state.role.kind !== "leader", "a leader does not campaign");
  // The member's own pre-vote is counted at once. A pre-vote is not binding, so it need not be on disk.
  state.role = { kind: "pre-candidate", votes: new Map([[state.id, true]]) };
  state.leaderId = null;
  state.resetElectionTimeout();
}

/**
 * Makes this member a candidate in the next term. The member's vote for itself is counted only once the vote
 * is on disk (`Engine.persisted`).
 */
export function becomeCandidate(state: EngineState): void {
  assert(state.role.kind !== "leader", "a leader does not campaign");
  state.term = (state.term + 1) as Term;
  state.vote = state.id;
  state.role = { kind: "candidate", votes: new Map() };
  state.leaderId = null;
  state.resetElectionTimeout();
}

/**
 * Makes this member the leader, and appends an empty entry of its own term. Only when that entry is committed
 * does the leader know that all earlier entries are committed (Raft §5.4.2, §8).
 */
export function becomeLeader(state: EngineState): void {
  assert(state.role.kind === "candidate", "only a candidate becomes leader");
  state.role = {
    kind: "leader",
    progress: new Map(),
    termStart: indexAfter(state.log.last.index),
    heartbeatElapsed: 0,
    round: 0,
    transfer: null,
    isRetiring: false,
    reads: [],
    uncommitted: [],
    uncommittedBytes: 0,
  };
  state.leaderId = state.id;
  syncProgress(state);
  state.appendAsLeader([{ kind: "noop", data: NO_DATA }]);
}

/**
 * Gives the leader one `Progress` for each other member of the latest configuration. Members that remain in
 * the configuration retain their existing progress.
 */
export function syncProgress(state: EngineState): void {
  if (state.role.kind !== "leader") return;
  const { progress } = state.role;
  const receivers = votersAndLearnersOf(state.membership.latest.config).filter((id) => id !== state.id);
  for (const id of progress.keys()) {
    if (!receivers.includes(id)) progress.delete(id);
  }
  for (const id of receivers) {
    if (!progress.has(id)) progress.set(id, new Progress(indexAfter(state.log.last.index)));
  }
}
