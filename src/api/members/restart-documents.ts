/** Schemas of planned restarts. */

import { t } from "elysia";
import { memberName, NO_EXTRA_PROPERTIES } from "../http/schema.ts";
import { ifRole } from "./member-documents.ts";

const strategy = t.Union([t.Literal("auto"), t.Literal("in-place"), t.Literal("switchover")], {
  description:
    "How the primary is restarted: `auto` by a switchover if a standby can take over, no limit such as `max_connections` is lowered, and no rows of unlogged tables or slots would be lost; otherwise in place",
});
const commonRestartFields = {
  onlyIfPending: t.Optional(
    t.Boolean({ description: "Only members with a pending restart. If there are none: 409 `not-pending`" }),
  ),
  allowStall: t.Optional(
    t.Boolean({ description: "Continue even if commits must wait while a standby restarts" }),
  ),
  timeoutSeconds: t.Optional(
    t.Integer({
      minimum: 5,
      maximum: 86_400,
      default: 120,
      description: "The time limit for each member's restart",
    }),
  ),
};

export const RestartRequestSchema = t.Object(
  {
    members: t.Optional(
      t.Array(memberName, {
        minItems: 1,
        maxItems: 100,
        uniqueItems: true,
        description: "Absent: all members",
      }),
    ),
    strategy: t.Optional(strategy),
    ...commonRestartFields,
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RestartRequest",
    examples: [{ onlyIfPending: true }, { members: ["m2", "m3"] }],
  },
);

export const MemberRestartRequestSchema = t.Object(
  {
    strategy: t.Optional(t.Union([t.Literal("in-place"), t.Literal("switchover")])),
    ifRole,
    ...commonRestartFields,
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "MemberRestartRequest",
    examples: [{}, { onlyIfPending: true, ifRole: "standby" }],
  },
);
