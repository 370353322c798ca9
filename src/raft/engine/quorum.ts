import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { ClusterConfig } from "./message.ts";

/**
 * Computes majorities of one set of voters, or of the two sets of a joint configuration.
 *
 * While a configuration is joint (`outgoing` is not empty), every decision needs a majority of *both* sets
 * (Raft §6). A shortcut such as "I am the only voter" that checks only one set can lose data.
 */

/**
 * Checks whether the members for which `isCounted` returns true are a majority of each set of voters. A
 * configuration without voters has no quorum.
 */
export function hasQuorum(config: ClusterConfig, isCounted: (id: MemberId) => boolean): boolean {
  if (config.voters.length === 0) return false;
  return voterSetsOf(config).every((voters) => voters.filter(isCounted).length >= majorityOf(voters.length));
}

/**
 * The outcome of an election. It is `lost` if the candidate would have no quorum even with all the votes that
 * are still missing.
 */
export type VoteOutcome = "won" | "lost" | "pending";

/**
 * Returns the outcome of an election so far. In `votes`, true is a granted vote, false is a refused vote, and
 * a voter that has not answered is absent.
 */
export function voteOutcome(config: ClusterConfig, votes: ReadonlyMap<MemberId, boolean>): VoteOutcome {
  if (hasQuorum(config, (id) => votes.get(id) === true)) return "won";
  return hasQuorum(config, (id) => votes.get(id) !== false) ? "pending" : "lost";
}

/**
 * Returns the highest log index that a quorum has, given each voter's match index. Returns 0 for a
 * configuration without voters.
 */
export function quorumIndex(config: ClusterConfig, matchOf: (id: MemberId) => LogIndex): LogIndex {
  if (config.voters.length === 0) return 0 as LogIndex;
  const indexes = voterSetsOf(config).map((voters) => majorityIndex(voters.map(matchOf)));
  return Math.min(...indexes) as LogIndex;
}

/** Returns all voters of the configuration, including the outgoing ones, each once. */
export function votersOf(config: ClusterConfig): readonly MemberId[] {
  return [...new Set([...config.voters, ...config.outgoing])];
}

/** Returns all members that receive the log, each once. */
export function votersAndLearnersOf(config: ClusterConfig): readonly MemberId[] {
  return [...new Set([...config.voters, ...config.outgoing, ...config.learners])];
}

/** Checks whether the configuration is joint, which means that it has two sets of voters. */
export function isJoint({ outgoing }: ClusterConfig): boolean {
  return outgoing.length > 0;
}

/** Returns the sets of voters that each need a majority: two for a joint configuration, and otherwise one. */
function voterSetsOf(config: ClusterConfig): readonly (readonly MemberId[])[] {
  return isJoint(config) ? [config.voters, config.outgoing] : [config.voters];
}

/** Returns the smallest majority of `count` voters: 1 of 1, 2 of 2, 2 of 3, 3 of 4. */
function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

function majorityIndex(matches: readonly LogIndex[]): number {
  const descending = [...matches].sort((a, b) => b - a);
  return descending[majorityOf(descending.length) - 1] ?? 0;
}
