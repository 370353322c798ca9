/**
 * The API's schemas for the failover history, for manual failovers, and for the prediction of what would
 * happen if members were lost.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { ImpactSchema, UNLOGGED_TABLES_FIELDS } from "../http/impact-document.ts";
import { instant, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { ClusterSchema, WarningSchema } from "../status/cluster-documents.ts";
import { SyncStandbysSchema } from "./policy-documents.ts";
import { PredictionSchema, WritesSchema } from "./prediction-document.ts";

export const FailoverSchema = t.Object(
  {
    number: t.Number(),
    kind: t.Union([t.Literal("automatic"), t.Literal("switchover"), t.Literal("manual")]),
    epoch: t.Number({ description: "The epoch that ended" }),
    nextEpoch: orNull(t.Number()),
    from: t.String(),
    to: orNull(t.String()),
    at: instant,
    by: t.String({ description: "Who requested it. `leader`: it was automatic" }),
    byName: t.Optional(t.String({ description: "The name of that token, while it exists" })),
    reason: t.String(),
    reasonText: t.String(),
    basis: orNull(
      t.Union([t.Literal("proof"), t.Literal("silence")], {
        description:
          "`proof`: the primary's host reported the failure, so there was no wait. `silence`: the heartbeat timeout expired; `detectionMs` says after how long. Null: the change was requested",
      }),
    ),
    evidence: t.Array(t.String(), { description: "What the leader observed, one sentence each" }),
    detectionMs: orNull(
      t.Number({
        description:
          "From the first sign of the failure, or the stop of the old primary, to the decision. Null: that beginning is unknown",
      }),
    ),
    pauseMs: orNull(
      t.Number({
        description:
          "The downtime: how long no commit could be acknowledged. Null: it is not over, or its start is unknown",
      }),
    ),
    phases: t.Array(
      t.Object({
        phase: t.String({ description: "revoked, promoted, writable or rejoined" }),
        afterMs: t.Number({ description: "The time since the decision" }),
      }),
    ),
    positions: t.Array(
      t.Object({ member: t.String(), position: orNull(t.String()), hasPledged: t.Boolean() }),
      { description: "How far each member's WAL reached when the successor was chosen" },
    ),
    passedOver: t.Array(t.Object({ member: t.String(), reason: t.String() })),
    loss: orNull(
      t.String({
        description:
          "The possible data loss: which acknowledged commits may be lost, apart from those of `cancelledLoss`. Null: none, or no successor is chosen yet",
      }),
    ),
    cancelledLoss: t.Optional(
      t.String({
        description:
          "Present if commits whose wait for a standby was cancelled may be lost, because the old primary is not known to have held cancel requests. Whole sentences",
      }),
    ),
    lost: t.Optional(
      t.Object(
        {
          emptied: t.Object(UNLOGGED_TABLES_FIELDS, {
            description: "All unlogged tables and sequences. Which of them had rows is not known",
          }),
          slots: orNull(
            t.Array(t.String(), {
              description:
                "The old primary's logical and unused slots that the new one lacks. Null: not known",
            }),
          ),
        },
        { description: "What was lost besides commits, as seen on the new primary. Absent: not known" },
      ),
    ),
  },
  { title: "Failover", description: "One change of the primary" },
);

export type FailoverDocument = Static<typeof FailoverSchema>;

export const LossOfferSchema = t.Object(
  {
    token: t.String({ description: "Send it as `acceptLoss` to accept this loss" }),
    epoch: t.Number({ description: "The epoch in which the token is valid" }),
    member: t.String(),
    position: t.String({
      description: "How far that member's WAL reaches. If it has less later, the token is not valid",
    }),
    wouldLose: t.String(),
    alternatives: t.Array(
      t.Object({
        member: t.String(),
        wal: t.Union([t.Literal("equal"), t.Literal("more"), t.Literal("undecided"), t.Literal("unread")], {
          description:
            "Its WAL beside the offered member's. `undecided`: longer, but perhaps of an abandoned history. `unread`: its end is not known yet",
        }),
        canTakeOver: t.Boolean({ description: "Whether `to` may name it, together with this offer's token" }),
        text: t.String({ description: "The comparison, and what to do" }),
      }),
      { description: "The other reachable members that have as much, or may have more" },
    ),
    expiresAt: instant,
  },
  { title: "LossOffer", description: "A member that can be promoted if a person accepts the loss" },
);

export type LossOfferDocument = Static<typeof LossOfferSchema>;

export const ExplanationSchema = t.Object(
  {
    lost: t.Array(t.String(), {
      description: "The members whose loss is explained. Empty: the present situation",
    }),
    outcome: t.Union([
      t.Literal("no-primary"),
      t.Literal("goes-on"),
      t.Literal("commits-wait"),
      t.Literal("commits-weaker"),
      t.Literal("failover"),
      t.Literal("held"),
      t.Literal("unknown"),
    ]),
    writes: t.Optional(WritesSchema),
    isWritableUnknown: t.Optional(
      t.Literal(true, {
        description: "As in GET /v1/cluster. The outcome `goes-on` is then only an assumption",
      }),
    ),
    sentence: t.String(),
    reason: orNull(t.String()),
    reasonText: orNull(t.String()),
    wayOut: orNull(t.String({ description: "What can be done about it" })),
    isMajorityLeft: t.Boolean({ description: "Enough voters are left for a quorum" }),
    primary: orNull(t.String()),
    successor: orNull(t.String()),
    cohort: orNull(SyncStandbysSchema),
    passedOver: t.Array(t.Object({ member: t.String(), reason: t.String() })),
    detectionMs: orNull(
      t.Number({
        description:
          "How long a lost host is unresponsive before the decision. A crash is handled without this wait",
      }),
    ),
    writableAfterMs: orNull(
      t.Number({
        description:
          "The downtime (RTO): from the loss to the first acknowledged commit. Null: writes do not resume by themselves",
      }),
    ),
    replay: t.Optional(
      t.Array(
        t.Object({
          member: t.String(),
          leftBytes: t.Number(),
          bytesPerSecond: orNull(
            t.Number({ description: "The measured replay rate. If null, `ms` assumes 64 MB/s" }),
          ),
          ms: t.Number(),
        }),
        {
          description:
            "The WAL that the new primary and its synchronous standbys must replay before writes resume, slowest member first. That time is part of `writableAfterMs`",
        },
      ),
    ),
    loss: orNull(
      t.String({ description: "The possible data loss: which acknowledged commits may be lost. Null: none" }),
    ),
    lossOffer: orNull(LossOfferSchema),
    recentFailover: ClusterSchema.properties.recentFailover,
    warnings: t.Optional(
      t.Array(WarningSchema, { description: "As in GET /v1/cluster. Absent from a prediction" }),
    ),
    archive: orNull(t.String({ description: "What becomes of WAL that is not archived yet" })),
    consumersLost: t.Array(t.Object({ member: t.String(), slots: t.Array(t.String()) }), {
      description:
        "For each standby, the logical slots whose consumers could not continue if it became primary. Standbys without such slots are omitted",
    }),
    unlogged: t.Optional(
      orNull(
        t.Object(UNLOGGED_TABLES_FIELDS, {
          description:
            "Unlogged tables, which a change of the primary empties. Null: no server could be asked",
        }),
      ),
    ),
    price: t.Optional(ImpactSchema),
    leader: orNull(
      t.Object({ by: t.String(), reason: t.String(), text: t.String(), wayOut: orNull(t.String()) }),
    ),
    ifLost: t.Array(PredictionSchema, {
      description: "The prediction for losing each member, if the request names none",
    }),
    seenAgoMs: t.Record(t.String(), t.Number(), {
      description: "The age of the information about each member",
    }),
  },
  { title: "Explanation" },
);

export type ExplanationDocument = Static<typeof ExplanationSchema>;

export const FailoverRequestSchema = t.Object(
  {
    to: t.Optional(
      t.String({
        maxLength: 60,
        description: "Preferred among the standbys that have every acknowledged commit",
      }),
    ),
    acceptLoss: t.Optional(t.String({ maxLength: 400, description: "The token of a `lossOffer`" })),
  },
  { ...NO_EXTRA_PROPERTIES, title: "FailoverRequest", examples: [{ to: "m2" }] },
);
