/**
 * The API's schemas for the status of the whole cluster, and for requests to initialize it or to switch over.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { SEVERITIES, WARNING_CODES } from "../../cluster/monitoring/warning-codes.ts";
import { WORKLOADS } from "../../cluster/parameters/suggest-parameters.ts";
import { ArchiveSchema } from "../backup/archive-documents.ts";
import { JobSchema } from "../backup/job-documents.ts";
import { DurabilitySchema, SyncStandbysSchema, zoneName } from "../failover/policy-documents.ts";
import { PredictionSchema } from "../failover/prediction-document.ts";
import { ImpactSchema } from "../http/impact-document.ts";
import { instant, memberName, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { MemberSchema } from "../members/member-documents.ts";
import { RestartWindowSchema } from "../members/window-documents.ts";
import { SiteSchema } from "../site/site-documents.ts";

export const FreshnessSchema = t.Object(
  {
    consistency: t.Union([t.Literal("local"), t.Literal("linearizable")]),
    index: t.Number({ description: "The log index of the cluster state" }),
    answeredBy: t.String({ description: "Name of the member that answered" }),
  },
  { title: "Freshness" },
);

export const EpochStateSchema = t.Object(
  {
    epoch: t.Number(),
    primary: t.String(),
    since: instant,
    reason: t.String(),
    timeline: orNull(t.Number()),
    cohort: SyncStandbysSchema,
    pendingCohort: orNull(SyncStandbysSchema),
    fence: orNull(t.Object({ reason: t.String(), since: instant })),
  },
  { title: "Reign", description: "One primary's term of office (an epoch)" },
);

export const WarningSchema = t.Object(
  {
    code: t.Union(WARNING_CODES.map((code) => t.Literal(code))),
    severity: t.Optional(t.Union(SEVERITIES.map((severity) => t.Literal(severity)))),
    text: t.String(),
    hint: t.String({ description: "What to do about it" }),
  },
  { title: "Warning" },
);

export const ScheduledSwitchoverSchema = t.Object(
  {
    id: t.String({ description: "The id of the operation that will run it" }),
    at: t.String({ format: "date-time", description: "The scheduled time, by the leader's clock" }),
    from: t.String({ description: "The primary that is to hand over" }),
    to: orNull(t.String({ description: "Null: the best standby at that time" })),
    by: t.String({ description: "Who asked for it" }),
    askedAt: instant,
    price: t.Optional(ImpactSchema),
  },
  {
    title: "ScheduledSwitchover",
    description: "A scheduled switchover. It runs once, or is cancelled with a reason",
  },
);

export type ScheduledSwitchoverDocument = Static<typeof ScheduledSwitchoverSchema>;

export const ClusterSchema = t.Object(
  {
    clusterId: t.String(),
    name: t.String(),
    generation: t.Number(),
    isInitialized: t.Boolean(),
    systemIdentifier: orNull(t.String()),
    isWritable: t.Boolean({
      description:
        "The primary is out of recovery, not fenced and open to applications, and enough synchronous standbys stream",
    }),
    isWritableUnknown: t.Optional(
      t.Literal(true, {
        description:
          "The primary's member is silent, so its commits cannot be seen. `isWritable` is then only what the standbys' streams suggest",
      }),
    ),
    isReadOnlyByDefault: t.Optional(
      t.Literal(true, { description: "default_transaction_read_only is on for the whole primary" }),
    ),
    writableReason: t.String({ description: "Why the cluster is writable or not" }),
    unwritableSince: orNull(
      t.Object(
        { at: instant, isExact: t.Boolean({ description: "False if the outage may have begun earlier" }) },
        { description: "When writes stopped, as this member saw it. Null: writable, or not initialized" },
      ),
    ),
    isCutOff: t.Boolean({
      description:
        "The answering member reaches no Raft leader, and the voters that it cannot reach are a majority: they may have another primary",
    }),
    reign: orNull(EpochStateSchema),
    site: t.Optional(SiteSchema),
    durability: DurabilitySchema,
    preferredZone: t.Optional(t.String({ description: "Where the primary should be. Absent: anywhere" })),
    raft: t.Object(
      {
        leader: orNull(t.String()),
        role: t.String(),
        term: t.Number(),
        commitIndex: t.Number(),
        voters: t.Array(t.String()),
        learners: t.Array(t.String()),
      },
      { title: "Raft" },
    ),
    decision: orNull(
      t.Object(
        {
          by: t.String(),
          reason: t.String(),
          text: t.String(),
          wayOut: orNull(t.String({ description: "What can be done about it; null: nothing needs to be" })),
          voters: t.Optional(t.Object({ reason: t.String(), text: t.String() })),
        },
        { title: "Decision", description: "What the leader does or waits for, and why" },
      ),
    ),
    members: t.Array(MemberSchema),
    switchover: orNull(t.Object({ operationId: t.String(), to: t.String(), phase: t.String() })),
    scheduledSwitchover: orNull(ScheduledSwitchoverSchema),
    restartWindow: t.Optional(RestartWindowSchema),
    pauses: t.Array(t.String(), { description: "List the reasons why automatic failover is paused" }),
    archive: orNull(ArchiveSchema),
    isStanzaPending: t.Optional(t.Literal(true, { description: "pgBackRest's stanza is not checked yet" })),
    backup: orNull(JobSchema),
    rehearsal: orNull(JobSchema),
    isDrill: t.Optional(
      t.Literal(true, { description: "This is a copy of another cluster, for a drill or for staging" }),
    ),
    warnings: t.Array(WarningSchema, { description: "Everything that needs attention, the worst first" }),
    ifLost: t.Optional(
      t.Array(PredictionSchema, {
        description: "The prediction for losing each member, as in GET /v1/explain",
      }),
    ),
    recentFailover: orNull(
      t.Object(
        { number: t.Number({ description: "As in GET /v1/history" }), at: instant, text: t.String() },
        { description: "The last failover, if it began within 24 hours" },
      ),
    ),
    advice: t.Array(t.Object({ text: t.String(), hint: t.String() }), {
      description: "Suggestions for a safer setup, which guacamole does not apply itself",
    }),
    upgradeFinishesAt: orNull(
      t.String({ format: "date-time", description: "As `finishesAt` of GET /v1/upgrade" }),
    ),
    runningOperations: t.Array(t.String()),
    failoverCount: t.Number(),
    switchoverCount: t.Number(),
    freshness: FreshnessSchema,
  },
  { title: "Cluster" },
);

export type ClusterDocument = Static<typeof ClusterSchema>;

/** The values that `initdb --wal-segsize` accepts. */
export const WAL_SEGMENT_SIZES_MB = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024] as const;

/**
 * The default WAL segment size is a quarter of PostgreSQL's, because a failover copies one segment and sends
 * it to the standbys again. That saves more time than it costs to rename four times as many spare segments,
 * even with 8 GB of them (`docs/reference/benchmarks-appendix.md`).
 */
export const DEFAULT_WAL_SEGMENT_MB = 4;

export const EmptyUnloggedSchema = t.Boolean({
  description: "Accept that a takeover may empty unlogged tables",
});

export const DurabilityChoiceSchema = t.Union([t.Literal("quorum"), t.Literal("async")], {
  description:
    "The replication mode after a takeover. Required if the server replicates asynchronously. Default: the server's synchronous mode, or the cluster's if the server has no standby",
});

export const InitializeRequestSchema = t.Object(
  {
    method: t.Optional(
      t.Union([t.Literal("new"), t.Literal("existing")], {
        default: "new",
        description:
          "`new`: initdb on one member. `existing`: that member takes over the PostgreSQL that runs in its data directory, with its settings and rules. The others clone it",
      }),
    ),
    primary: t.Optional(memberName),
    durability: t.Optional(DurabilityChoiceSchema),
    emptyUnlogged: t.Optional(EmptyUnloggedSchema),
    encoding: t.Optional(t.String({ pattern: "^[A-Za-z0-9_-]{1,32}$", default: "UTF8" })),
    locale: t.Optional(t.String({ pattern: "^[A-Za-z0-9_.@-]{1,64}$", default: "C.UTF-8" })),
    walSegmentMb: t.Optional(
      t.Union(
        WAL_SEGMENT_SIZES_MB.map((size) => t.Literal(size)),
        {
          default: DEFAULT_WAL_SEGMENT_MB,
          description:
            "The WAL segment size in MB. A promotion copies one segment, which the standbys receive again. Larger segments mean fewer files to archive, and fewer spare files to rename in a failover",
        },
      ),
    ),
    tune: t.Optional(
      t.Union(
        WORKLOADS.map((each) => t.Literal(each)),
        {
          description:
            "Start with the values of `GET /v1/parameters/suggest` for this workload. They go into the new data's postgresql.conf, so the spec's parameters override them. Left out: PostgreSQL's defaults",
        },
      ),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "InitializeRequest",
    examples: [{}, { primary: "m1", locale: "en_US.UTF-8" }],
  },
);

export const SwitchoverRequestSchema = t.Object(
  {
    to: t.Optional(memberName),
    zone: t.Optional(zoneName("The best standby of this zone takes over. Not with `to` or `at`")),
    at: t.Optional(
      t.String({
        maxLength: 60,
        description: "When to switch over, in RFC 3339 with a time zone. Default: now",
      }),
    ),
    interrupt: t.Optional(
      t.Boolean({
        description:
          "Transactions that outlast the poolers' pause fail, and the switchover continues. Left out: the switchover fails. Not with `at`",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "SwitchoverRequest",
    examples: [{ to: "m2" }, { zone: "a" }, { to: "m2", at: "2027-01-31T03:00:00+01:00" }],
  },
);
