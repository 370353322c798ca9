/** Defines the API schemas for a standby cluster, and for a cluster that has a linked site. */
import { type Static, t } from "elysia";
import { instant, memberName, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { slotName } from "../replication/slot-documents.ts";

export const SourceSchema = t.Object(
  {
    hosts: t.Array(
      t.String({ pattern: "^(\\[[0-9A-Fa-f:.]{2,45}\\]|[A-Za-z0-9_][A-Za-z0-9_.-]{0,252})(:[0-9]{1,5})?$" }),
      {
        minItems: 1,
        maxItems: 20,
        uniqueItems: true,
        description: "host:port of every server of the source. The one that accepts writes is followed",
      },
    ),
    user: t.Optional(
      t.String({
        minLength: 1,
        maxLength: 63,
        pattern: ONE_LINE,
        description: "A role with REPLICATION. Default: guacamole_replicator",
      }),
    ),
    password: t.Optional(
      t.String({
        minLength: 1,
        maxLength: 500,
        pattern: ONE_LINE,
        description: "It is never shown. `***` keeps the present one",
      }),
    ),
    tls: t.Optional(
      t.Union(
        [t.Literal("disable"), t.Literal("require"), t.Literal("verify-ca"), t.Literal("verify-full")],
        {
          description: "As libpq's sslmode. Default: require",
        },
      ),
    ),
    caCertificate: t.Optional(
      t.String({ maxLength: 100_000, description: "PEM of the source's CA, for verify-ca and verify-full" }),
    ),
    slot: t.Optional(slotName),
  },
  { ...NO_EXTRA_PROPERTIES, title: "Source", description: "A PostgreSQL primary that is not this cluster's" },
);

export type SourceBody = Static<typeof SourceSchema>;

const SOURCE_EXAMPLE = { hosts: ["10.1.0.1:5432", "10.1.0.2:5432"], password: "only-for-the-example" };

export const FollowRequestSchema = t.Object(
  { source: SourceSchema, head: t.Optional(memberName) },
  { ...NO_EXTRA_PROPERTIES, title: "FollowRequest", examples: [{ source: SOURCE_EXAMPLE }] },
);

export const SourceChangeSchema = t.Object(
  {
    source: t.Optional(SourceSchema),
    anew: t.Optional(
      t.Boolean({
        description: "Follow the source even if its history has diverged. Every member is cloned again",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, minProperties: 1, title: "SourceChange", examples: [{ source: SOURCE_EXAMPLE }] },
);

const checkState = t.Union([t.Literal("ready"), t.Literal("lacking"), t.Literal("untried")], {
  description:
    "`ready` has passed, and `lacking` has failed. `untried` has no result from the last ten minutes",
});

export const ReadinessSchema = t.Object(
  {
    state: checkState,
    triedAgoMs: orNull(t.Number({ description: "The age of the oldest check's result" })),
    checks: t.Array(t.Object({ subject: t.String(), state: checkState, text: t.String() }), {
      description: "The readiness checks. Features that neither site uses are not checked",
    }),
    text: t.String({ description: "The result in a sentence" }),
  },
  { description: "Whether the standby cluster is ready to take over" },
);

export type ReadinessDocument = Static<typeof ReadinessSchema>;

export const SiteSchema = t.Object(
  {
    role: t.Union([t.Literal("primary"), t.Literal("standby"), t.Literal("promoting"), t.Literal("ceded")], {
      description:
        "`ceded`: it has stopped for a site switchover, and does not know yet whether the other site has taken over",
    }),
    other: orNull(
      t.String({
        description: "The name of the linked cluster. Null: there is no link, or nobody has used it",
      }),
    ),
    hosts: t.Array(t.String(), { description: "The servers of the source, or of the other site" }),
    source: orNull(t.String({ description: "The primary that this cluster follows" })),
    head: orNull(t.String({ description: "The standby leader: the member that streams from the source" })),
    isStreaming: orNull(t.Boolean({ description: "The standby cluster receives WAL. Null: not known" })),
    lagBytes: orNull(t.Number({ description: "WAL that it has not received. Null: not known" })),
    heardAgoMs: orNull(
      t.Number({ description: "The time since the other site or the source's primary answered" }),
    ),
    problem: orNull(t.String()),
    text: t.String({ description: "The site's state in one sentence" }),
    readiness: t.Optional(ReadinessSchema),
  },
  { title: "Site", description: "Absent: the cluster follows nobody, and has no link" },
);

export type SiteDocument = Static<typeof SiteSchema>;

export const PromotionSchema = t.Object(
  {
    position: t.String({ description: "How far this site's WAL reaches" }),
    findings: t.Array(t.String(), { description: "The results of the checks, one sentence each" }),
    wouldLose: orNull(
      t.String({ description: "The possible data loss. Null if the source ended and all WAL is here" }),
    ),
    token: orNull(t.String({ description: "Send it as `acceptLoss` to accept that loss" })),
    expiresAt: orNull(instant),
    readiness: t.Optional(ReadinessSchema),
  },
  { title: "Promotion", description: "What would happen if this standby cluster were promoted now" },
);

export type PromotionDocument = Static<typeof PromotionSchema>;

export const PromotionRequestSchema = t.Object(
  {
    acceptLoss: t.Optional(
      t.String({ maxLength: 400, description: "The token of `GET /v1/site/promotion`" }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "PromotionRequest", examples: [{}] },
);
