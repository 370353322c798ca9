import { t } from "elysia";
import { LossOfferSchema } from "../failover/failover-documents.ts";
import { conflict } from "../http/problem.ts";

const EXAMPLE = conflict("member-unknown", "No member has this name.", "Members are: m1, m2, m3.");

/** `ProblemDocument`, for the OpenAPI document. */
export const ProblemSchema = t.Object(
  {
    type: t.String(),
    title: t.String(),
    status: t.Integer(),
    code: t.String({ description: "For programs. It never changes" }),
    detail: t.String(),
    hint: t.Optional(t.String()),
    errors: t.Optional(t.Array(t.Object({ field: t.String(), message: t.String() }))),
    lossOffer: t.Optional(LossOfferSchema),
    ends: t.Optional(t.Array(t.String(), { description: "The protections that the change would end" })),
    isPartlyDone: t.Optional(
      t.Boolean({ description: "An earlier step of the request was carried out, and stays" }),
    ),
  },
  { title: "Problem", examples: [EXAMPLE.toDocument()] },
);
