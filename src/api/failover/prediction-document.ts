/** The prediction for one lost member, as `GET /v1/cluster` and `GET /v1/explain` show it. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { orNull } from "../http/schema.ts";

export const WritesSchema = t.Union([t.Literal("available"), t.Literal("blocked"), t.Literal("unknown")], {
  description:
    "Whether the cluster accepts writes after the loss without a person's help, at once or after a failover",
});

export const PredictionSchema = t.Object({
  member: t.String(),
  outcome: t.String(),
  writes: t.Optional(WritesSchema),
  successor: t.Optional(orNull(t.String())),
  writableAfterMs: t.Optional(orNull(t.Number({ description: "The downtime of a failover" }))),
  loss: t.Optional(orNull(t.String({ description: "Which acknowledged commits may be lost. Null: none" }))),
  sentence: t.String(),
});

export type PredictionDocument = Static<typeof PredictionSchema>;
