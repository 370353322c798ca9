/** Schemas of the Raft group. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, orNull } from "../http/schema.ts";
import { FreshnessSchema } from "../status/cluster-documents.ts";

export const GroupSchema = t.Object(
  {
    voters: t.Array(t.String()),
    outgoing: t.Array(t.String(), {
      description: "While the group changes: the previous voters, whose majority must also agree",
    }),
    learners: t.Array(t.String()),
    learnersNext: t.Array(t.String(), {
      description: "Voters that become learners once the change is complete",
    }),
  },
  { title: "Group", description: "Names of members" },
);

export const ConsensusSchema = t.Object(
  {
    leader: orNull(t.String()),
    role: t.String({ description: "The role of the answering member" }),
    term: t.Number(),
    commitIndex: t.Number(),
    appliedIndex: t.Number(),
    lastIndex: t.Number(),
    floorIndex: t.Number({
      description: "The log starts after this entry. The effects of earlier entries are in the state",
    }),
    group: GroupSchema,
    isChanging: t.Boolean({ description: "The group is being changed" }),
    refusal: orNull(t.String({ description: "Why a change of the voters is not done yet" })),
    reason: orNull(t.String({ description: "Why the leader chose the present voters" })),
    followers: t.Array(
      t.Object({
        name: t.String(),
        matchIndex: t.Number(),
        lag: t.Number({ description: "How many log entries the follower is missing" }),
        isActive: t.Boolean(),
        isCaughtUp: t.Boolean(),
      }),
      { description: "The followers as the leader sees them. Empty on other members" },
    ),
    featureLevel: t.Number({ description: "The feature level of the log entries that members may write" }),
    stateHash: orNull(
      t.Object(
        { index: t.Number(), hash: t.String() },
        { description: "All members have the same hash at the same index" },
      ),
    ),
    removed: t.Array(t.Object({ name: t.String(), id: t.String(), at: instant }), {
      description: "Removed members. Their ids can never take part again",
    }),
    freshness: FreshnessSchema,
  },
  { title: "Consensus" },
);

export type ConsensusDocument = Static<typeof ConsensusSchema>;
