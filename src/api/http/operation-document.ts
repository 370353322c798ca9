/**
 * The schemas of operations, which are long-running work with progress and a log. Endpoints of every subject
 * answer with these schemas.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import type { OperationKind } from "../../cluster/history/operation-kind.ts";
import { OPERATION_PHASES } from "../../cluster/history/operation-phase.ts";
import { ImpactSchema } from "./impact-document.ts";
import { growingText, instant, orNull, withMeanings } from "./schema.ts";

const KIND_MEANINGS: Readonly<Record<OperationKind, string>> = {
  initialize: "creates or takes over PostgreSQL, and clones it to the other members",
  switchover: "moves the primary to another member",
  handover: "swaps the roles of the primary and standby clusters",
  promotion: "promotes this standby cluster",
  upgrade: "checks, tries or carries out a major version upgrade",
  rollback: "returns to the old major version",
  reinitialize: "rebuilds a standby as a new clone",
  remove: "removes a member",
  recover: "recovers the cluster from one member",
  restart: "restarts PostgreSQL on one member or several",
  stop: "stops a member's PostgreSQL",
  start: "starts a member's PostgreSQL",
  "authority-change": "replaces the cluster's CA",
  backup: "takes a base backup",
  restore: "recovers a backup into a separate directory",
  "restore-adopt": "switches the cluster to the recovered data",
  "restore-forget": "removes the data that a restore has kept",
  rehearsal: "runs a restore test",
  "restore-find": "searches the WAL",
  "restore-open": "opens a temporary copy, and runs for as long as that copy exists",
};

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
    kind: growingText(Object.keys(KIND_MEANINGS), withMeanings("What the operation does.", KIND_MEANINGS)),
    member: t.String({ description: "The member that the operation is about" }),
    status: t.Union([t.Literal("running"), t.Literal("succeeded"), t.Literal("failed")], {
      description:
        "Poll until it is `succeeded` or `failed`, which are final. The last line of `log` says why it failed",
    }),
    isCancelled: t.Optional(
      t.Literal(true, { description: "An operator has cancelled it. It ends with the status `failed`" }),
    ),
    phase: growingText(
      Object.keys(OPERATION_PHASES),
      withMeanings(
        "The present step, for display: wait for `status` instead. In a rolling restart it can also be a member's name, and in a replacement of the CA `waiting for` and names.",
        OPERATION_PHASES,
      ),
    ),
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
        description: "Whether a removed member has reported erasing the cluster's secrets from its disk",
      }),
    ),
    work: t.Array(t.Object({ member: t.String(), work: WorkSchema }), {
      description: "What members are doing for it at this moment",
    }),
  },
  { title: "Operation" },
);

export type OperationDocument = Static<typeof OperationSchema>;
