/** The schemas of the API's requests and answers for break-glass access. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { APPROVALS_MAX, POLICY_DURATION_MS_MAX } from "../../cluster/roles/break-glass.ts";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";

const SECONDS_MAX = POLICY_DURATION_MS_MAX / 1_000;
const reason = t.String({
  minLength: 3,
  maxLength: 500,
  pattern: ONE_LINE,
  description: "The reason, in one line, for the audit trail",
});

export const BreakGlassRequestSchema = t.Object(
  {
    reason,
    address: t.String({
      maxLength: 50,
      description: "The client's IP address, as PostgreSQL sees it. No other address is accepted",
    }),
    durationSeconds: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: SECONDS_MAX,
        description: "Default: set by the policy, which starts with one hour",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "BreakGlassRequest",
    examples: [{ reason: "INC-4711: orders are stuck", address: "10.0.0.7", durationSeconds: 1800 }],
  },
);

export const BreakGlassExtensionSchema = t.Object(
  {
    durationSeconds: t.Integer({
      minimum: 1,
      maximum: SECONDS_MAX,
      description: "How much longer the access lasts",
    }),
  },
  { ...NO_EXTRA_PROPERTIES, title: "BreakGlassExtension", examples: [{ durationSeconds: 1800 }] },
);

const authorAndTime = { by: t.String({ description: "A token's id, or `local`" }), at: instant };

export const BreakGlassSchema = t.Object(
  {
    id: t.String(),
    state: t.Union([t.Literal("waiting"), t.Literal("open"), t.Literal("ended")], {
      description: "waiting: it needs approvals",
    }),
    role: t.String({ description: "The temporary role, dropped when the access ends" }),
    reason: t.String(),
    by: t.String({ description: "Who requested the access: a token's id, or `local`" }),
    byName: orNull(t.String({ description: "The name of that token" })),
    address: t.String({ description: "The only address that is accepted, as CIDR" }),
    requestedAt: instant,
    durationSeconds: t.Number({ description: "How long the access lasts, including extensions" }),
    approvalsNeeded: t.Number(),
    approvals: t.Array(t.Object(authorAndTime)),
    extensions: t.Array(t.Object({ ...authorAndTime, durationSeconds: t.Number() })),
    openedAt: orNull(instant),
    expiresAt: orNull(
      t.String({
        format: "date-time",
        description:
          "By the clock of the member that opened it. Each member ends the access by its own clock",
      }),
    ),
    ended: orNull(
      t.Object({ ...authorAndTime, why: t.String({ description: "expired, revoked or not-approved" }) }),
    ),
    members: t.Array(
      t.Object({
        name: t.String(),
        state: t.Union([t.Literal("open"), t.Literal("over"), t.Literal("pending"), t.Literal("unknown")], {
          description: "open: that member admits the role, and if it is the primary, has created it",
        }),
        remainingSeconds: orNull(t.Number({ description: "The time left, by that member's clock" })),
        problem: orNull(t.String({ description: "What is wrong on that member" })),
        database: orNull(t.String({ description: "The database that guacamole itself connects to there" })),
      }),
    ),
  },
  { title: "BreakGlass" },
);
export type BreakGlassDocument = Static<typeof BreakGlassSchema>;

export const NewBreakGlassSchema = t.Object(
  { ...BreakGlassSchema.properties, password: t.String({ description: "Shown only now, and not stored" }) },
  { title: "NewBreakGlass" },
);
export type NewBreakGlassDocument = Static<typeof NewBreakGlassSchema>;

export const policyFields = {
  approvals: t.Integer({
    minimum: 0,
    maximum: APPROVALS_MAX,
    description: "How many other people must approve before the access opens",
  }),
  defaultSeconds: t.Integer({
    minimum: 1,
    maximum: SECONDS_MAX,
    description: "The duration if a request gives none",
  }),
  maxSeconds: t.Integer({
    minimum: 1,
    maximum: SECONDS_MAX,
    description: "The maximum, including extensions",
  }),
};

export const BreakGlassPolicySchema = t.Object(
  { generation: t.Number(), ...policyFields },
  { title: "BreakGlassPolicy" },
);
export type BreakGlassPolicyDocument = Static<typeof BreakGlassPolicySchema>;

export const BreakGlassPolicyChangeSchema = t.Partial(t.Object(policyFields), {
  ...NO_EXTRA_PROPERTIES,
  title: "BreakGlassPolicyChange",
  description: "Fields that are not sent stay as they are. Changes apply to later requests",
  examples: [{ approvals: 1, maxSeconds: 14_400 }],
});
export type BreakGlassPolicyChange = Static<typeof BreakGlassPolicyChangeSchema>;
