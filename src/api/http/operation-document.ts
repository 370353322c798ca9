/**
 * The schemas of operations, which are long-running work with progress and a log. Endpoints of every subject
 * answer with these schemas.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { ImpactSchema } from "./impact-document.ts";
import { instant, orNull } from "./schema.ts";

export const WorkSchema = t.Object(
  {
    kind: t.String({ description: "initdb, clone, rewind, start or stop" }),
    phase: t.String(),
    doneBytes: orNull(t.Number()),
    totalBytes: orNull(t.Number()),
    copyingMs: t.Optional(t.Number({ description: "For how long it has been copying" })),
    stillMs: t.Optional(t.Number({ description: "For how long its program has done nothing" })),
  },
  { title: "Work", description: "Long-running work in progress on a member" },
);

export const OperationSchema = t.Object(
  {
    id: t.String(),
    kind: t.String(),
    member: t.String({ description: "The member that the operation is about" }),
    status: t.Union([t.Literal("running"), t.Literal("succeeded"), t.Literal("failed")]),
    phase: t.String(),
    by: t.String(),
    byName: t.Optional(t.String({ description: "The name of that token, while it exists" })),
    startedAt: instant,
    finishedAt: orNull(instant),
    log: t.Array(t.Object({ at: instant, message: t.String() })),
    restart: t.Optional(
      t.Object(
        {
          strategy: t.String(),
          isPaused: t.Boolean(),
          members: t.Array(
            t.Object({
              member: t.String(),
              state: t.Union([t.Literal("waiting"), t.Literal("restarting"), t.Literal("restarted")]),
            }),
          ),
        },
        { description: "Each member's progress in a rolling restart" },
      ),
    ),
    price: t.Optional(ImpactSchema),
    isErased: t.Optional(
      t.Boolean({
        description:
          "Whether a removed member has reported erasing the cluster's secrets from its disk. Absent until an upgrade from 0.4.0 is finished",
      }),
    ),
    work: t.Array(t.Object({ member: t.String(), work: WorkSchema }), {
      description: "What members are doing for it at this moment",
    }),
  },
  { title: "Operation" },
);

export type OperationDocument = Static<typeof OperationSchema>;
