/** The document of `GET /v1/consensus`. */

import type { MemberId } from "../../base/ids.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, leaderActivityOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import type { ConsensusDocument } from "./consensus-documents.ts";

export function describeConsensus(
  snapshot: ClusterSnapshot,
  answeredBy: string,
  consistency: "local" | "linearizable",
): ConsensusDocument {
  const { raft, state, appliedIndex } = snapshot;
  const names = (ids: readonly MemberId[]) => ids.map((id) => memberName(state, id)).sort();
  const { voters, outgoing, learners, learnersNext } = raft.config;
  return {
    leader: raft.leaderId === null ? null : memberName(state, raft.leaderId),
    role: raft.role,
    term: raft.term,
    commitIndex: raft.commitIndex,
    appliedIndex,
    lastIndex: raft.lastIndex,
    floorIndex: raft.floorIndex,
    group: {
      voters: names(voters),
      outgoing: names(outgoing),
      learners: names(learners),
      learnersNext: names(learnersNext),
    },
    isChanging: raft.isConfigPending || outgoing.length > 0,
    refusal: raft.configRefusal,
    reason: leaderActivityOf(snapshot)?.voters?.text ?? null,
    followers: raft.followers.map(({ id, matchIndex, isActive, isCaughtUp }) => ({
      name: memberName(state, id),
      matchIndex,
      lag: Math.max(0, raft.lastIndex - matchIndex),
      isActive,
      isCaughtUp,
    })),
    featureLevel: state.featureLevel,
    stateHash: raft.stateHash === null ? null : { ...raft.stateHash },
    removed: (state.removed ?? []).map(({ id, name, atMs }) => ({ id, name, at: toInstant(atMs) })),
    freshness: { consistency, index: appliedIndex, answeredBy },
  };
}
