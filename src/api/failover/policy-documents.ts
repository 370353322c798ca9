/** API schemas of the replication mode, the failover settings, the timeouts and the replication topology. */

import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import type { PlacementSpec } from "../../cluster/failover/placement.ts";
import { ZONE_NAME_PATTERN } from "../../cluster/member.ts";
import { DELAY_MS_MAX } from "../../cluster/replication/delays.ts";
import type { AsyncDurability, FailoverSpec, QuorumDurability, Timing } from "../../cluster/spec/spec.ts";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { TAG_FIELDS } from "../members/member-documents.ts";

export const SyncStandbysSchema = t.Object(
  { standbys: t.Array(t.String(), { description: "Names of members" }), k: t.Number() },
  { title: "Cohort", description: "The synchronous standbys: `k` of them must acknowledge each commit" },
);

export const quorumFields = {
  synchronousStandbys: t.Integer({
    minimum: 1,
    maximum: 20,
    description: "How many standbys must have flushed a commit before it is acknowledged",
  }),
  onQuorumLoss: t.Union([t.Literal("block"), t.Literal("degrade")], {
    description:
      "If too few synchronous standbys are left: block commits, or require fewer standbys and report it",
  }),
  staleReads: t.Optional(
    t.Union([t.Literal("allow"), t.Literal("refuse")], {
      description:
        "Whether a primary that is isolated by a network partition may serve reads until it learns of a new primary. 'refuse': it is fenced first, and a failover waits for that",
    }),
  ),
  acrossZones: t.Optional(
    t.Boolean({
      description:
        "While enough standbys outside the primary's zone are up to date, only they are synchronous, so no commit exists in just one zone. The tag `zone` sets a member's zone",
    }),
  ),
} satisfies Record<Exclude<keyof QuorumDurability, "mode">, TSchema>;

export const asyncFields = {
  maxLagBytes: t.Integer({
    minimum: 0,
    maximum: Number.MAX_SAFE_INTEGER,
    description: "A standby that lags by more WAL than this is never promoted automatically",
  }),
} satisfies Record<Exclude<keyof AsyncDurability, "mode">, TSchema>;

export const quorumAnnotations = {
  title: "QuorumDurability",
  description: "With the mode `quorum` (synchronous replication), a failover loses no acknowledged commit",
};

export const asyncAnnotations = {
  title: "AsyncDurability",
  description:
    "With the mode `async`, the primary acknowledges commits alone, under a lease. A failover may lose commits that were not replicated",
};

export const DurabilitySchema = t.Union(
  [
    t.Object(
      { mode: t.Literal("quorum"), ...quorumFields },
      { ...NO_EXTRA_PROPERTIES, ...quorumAnnotations },
    ),
    t.Object({ mode: t.Literal("async"), ...asyncFields }, { ...NO_EXTRA_PROPERTIES, ...asyncAnnotations }),
  ],
  {
    title: "Durability",
    description:
      "The replication mode: when a commit is acknowledged, and therefore what a failover can lose",
  },
);

/**
 * A change of the replication mode's settings. `mode` is required, and the other fields are sent only if they
 * change.
 */
export const DurabilityChangeSchema = t.Union(
  [
    t.Object(
      { mode: t.Literal("quorum"), ...t.Partial(t.Object(quorumFields)).properties },
      { ...NO_EXTRA_PROPERTIES, ...quorumAnnotations, title: "QuorumDurabilityChange" },
    ),
    t.Object(
      { mode: t.Literal("async"), ...t.Partial(t.Object(asyncFields)).properties },
      { ...NO_EXTRA_PROPERTIES, ...asyncAnnotations, title: "AsyncDurabilityChange" },
    ),
  ],
  { title: "DurabilityChange" },
);

/** The settings that determine what happens when the primary fails. */
export const FailoverPolicySchema = t.Object(
  {
    onCrash: t.Union([t.Literal("auto"), t.Literal("failover"), t.Literal("restart")], {
      description:
        "When PostgreSQL crashes on the primary: promote another member, or wait for its restart. `auto`: `failover` in quorum mode, `restart` in async mode",
    }),
    restartMsMax: t.Integer({
      minimum: 0,
      maximum: 3_600_000,
      description:
        "How long a failover waits for a primary that may restart, after a crash or when it responds again",
    }),
    calmMs: t.Integer({
      minimum: 0,
      maximum: 3_600_000,
      description: "For this long after an automatic failover, an unresponsive host is given twice as long",
    }),
    crashLoopCount: t.Integer({
      minimum: 2,
      maximum: 100,
      description:
        "Once this many new primaries in a row have failed soon after their promotion, each further failover is delayed, by five minutes at most",
    }),
    crashLoopMs: t.Integer({
      minimum: 0,
      maximum: 3_600_000,
      description: "How soon after its promotion a primary must fail to count for `crashLoopCount`",
    }),
    diskStallMs: t.Integer({
      minimum: 500,
      maximum: 600_000,
      description: "How long a stalled or full disk may keep PostgreSQL from working before a failover",
    }),
  } satisfies Record<keyof FailoverSpec, TSchema>,
  { ...NO_EXTRA_PROPERTIES, title: "FailoverPolicy", description: "Settings for automatic failover" },
);

export const zoneName = (description: string) => t.String({ pattern: ZONE_NAME_PATTERN.source, description });

const placementFields = {
  preferredZone: zoneName(
    "Among the members that have every acknowledged commit, one with this `zone` tag becomes primary. This takes precedence over `failover-priority`",
  ),
  returnAfterMs: t.Integer({
    minimum: 1_000,
    maximum: 7 * 86_400_000,
    description:
      "Automatic failback: a switchover moves the primary to that zone once a member there has been able to take over for this long, and only inside the maintenance window if there is one. Absent: only on request",
  }),
} satisfies Record<keyof PlacementSpec, TSchema>;

export const PlacementSchema = t.Object(
  { ...placementFields, returnAfterMs: t.Optional(placementFields.returnAfterMs) },
  { ...NO_EXTRA_PROPERTIES, title: "Placement", description: "The zone in which the primary should run" },
);

export const TimingSchema = t.Object(
  {
    heartbeatMs: t.Integer({
      minimum: 10,
      maximum: 60_000,
      description:
        "How often the Raft leader sends a heartbeat; with `isPatient` an idle group has as few as two a second. At most a fifth of `electionMsMin`, and a quarter of `suspectMs`",
    }),
    electionMsMin: t.Integer({
      minimum: 50,
      maximum: 600_000,
      description:
        "The minimum election timeout: how long a voter goes without hearing from the Raft leader before it starts an election. The longer heartbeat interval of an idle group is added. There is no wait if the leader's port refuses connections",
    }),
    electionMsMax: t.Integer({
      minimum: 60,
      maximum: 600_000,
      description: "The maximum election timeout. Each voter picks a random value between the two",
    }),
    suspectMs: t.Integer({
      minimum: 100,
      maximum: 600_000,
      description:
        "How long a member must be unresponsive before it is suspected. With `isPatient` this is the heartbeat timeout (patience)",
    }),
    isPatient: t.Optional(
      t.Boolean({
        description:
          "`suspectMs` is the timeout for every kind of unresponsiveness: also a frozen postmaster, stalled writes, and a stalled disk unless `diskStallMs` was set. The lease outlasts it. Absent: these have their own short timeouts",
      }),
    ),
    leaseMs: t.Integer({
      minimum: 500,
      maximum: 3_600_000,
      description:
        "How long a primary continues without contact to the leader, in async mode or with `staleReads: refuse`. At least twice `suspectMs`; if it is left out, four times. With `isPatient` at least 2 s; if it is left out, 3 s more than `suspectMs` and `diskStallMs`",
    }),
  } satisfies Record<keyof Timing, TSchema>,
  { ...NO_EXTRA_PROPERTIES, title: "Timing" },
);

/** The limits are those that `pg_basebackup` accepts for `--max-rate`. */
export const cloneRateMax = t.Integer({
  minimum: 32 * 1024,
  maximum: 1024 ** 3,
  description: "The maximum transfer rate of a clone, in bytes per second. Absent: no limit",
});

export const memberSlots = t.Boolean({
  description:
    "Absent: members retain the WAL that another member needs while it is running or was stopped on purpose, as far as disk space allows. True: replication slots also retain it for a lost member, up to `max_slot_wal_keep_size`. False: only `wal_keep_size` applies",
});

export const holdCancels = t.Boolean({
  description:
    "A cancel request, such as a driver's query timeout, does not end a commit's wait for a standby. False: such a commit reports success, and a failover can lose it. A change needs a restart. Absent: true",
});

export const warmStandbys = t.Boolean({
  description:
    "Standbys that may become primary keep the primary's hot blocks in the kernel's cache. It needs PostgreSQL's module `pg_buffercache`. Absent: false. A new cluster starts with true",
});

export const DelaySchema = t.Object(
  {
    ms: t.Integer({
      minimum: 1_000,
      maximum: DELAY_MS_MAX,
      description: "The replay delay, in milliseconds",
    }),
    until: t.Optional(
      t.String({
        maxLength: 40,
        description: "Replay up to this time immediately, and pause there",
        examples: ["2027-01-31T14:03:00Z"],
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "Delay", description: "A delayed standby, which is never promoted" },
);

export const delaysSchemaOf = <S extends TSchema>(delay: S) =>
  t.Record(t.String({ maxLength: 100 }), delay, {
    maxProperties: 1_000,
    description: "Delayed standbys, by member name",
  });

export const TopologySchema = t.Object(
  {
    generation: t.Number({ description: "The version of the spec, for use in If-Match" }),
    durability: DurabilitySchema,
    failover: FailoverPolicySchema,
    placement: t.Optional(PlacementSchema),
    timing: TimingSchema,
    cloneRateMax: orNull(cloneRateMax),
    memberSlots: t.Boolean({
      description: "Replication slots keep WAL for members, also for one that is lost",
    }),
    holdCancels: t.Optional(holdCancels),
    warmStandbys: t.Optional(warmStandbys),
    keepsWal: t.Boolean({
      description: "Members raise `wal_keep_size` while another one needs more",
    }),
    notice: orNull(t.String({ description: "The disadvantages of these settings. Null: none" })),
    primary: orNull(t.String()),
    cohort: orNull(SyncStandbysSchema),
    isChanging: t.Optional(
      t.Boolean({
        description:
          "A change is in progress: commits may still be acknowledged with the previous synchronous standbys, or under a lease that is about to end",
      }),
    ),
    members: t.Array(
      t.Object({
        name: t.String(),
        role: t.String(),
        upstream: orNull(t.String({ description: "host:port of the server that it streams from now" })),
        follows: orNull(t.String({ description: "The member that it streams from now" })),
        configuredUpstream: t.String({ description: "`primary`, `nearest`, or the name of a member" }),
        delay: orNull(DelaySchema),
        isInCohort: t.Boolean(),
        ...TAG_FIELDS,
      }),
    ),
  },
  { title: "Topology" },
);

export type TopologyDocument = Static<typeof TopologySchema>;

/** Builds the schema of a map from a standby's name to its upstream. */
export const upstreamsSchemaOf = <S extends TSchema>(upstream: S) =>
  t.Record(t.String({ maxLength: 100 }), upstream, {
    maxProperties: 1_000,
    description:
      "Cascading replication: the upstream of each member that does not stream from the primary, by member name. The value is `nearest` (a member in the same zone) or a member's name",
  });

export const upstreamName = t.String({ minLength: 1, maxLength: 100 });

export const TopologyChangeSchema = t.Object(
  {
    upstreams: t.Optional(upstreamsSchemaOf(orNull(upstreamName))),
    delays: t.Optional(delaysSchemaOf(orNull(DelaySchema))),
    cloneRateMax: t.Optional(orNull(cloneRateMax)),
    memberSlots: t.Optional(orNull(memberSlots)),
    holdCancels: t.Optional(holdCancels),
    warmStandbys: t.Optional(warmStandbys),
    preferredZone: t.Optional(orNull(placementFields.preferredZone)),
    returnAfterMs: t.Optional(orNull(placementFields.returnAfterMs)),
    durability: t.Optional(DurabilityChangeSchema),
    failover: t.Optional(
      t.Partial(FailoverPolicySchema, {
        ...NO_EXTRA_PROPERTIES,
        minProperties: 1,
        title: "FailoverPolicyChange",
      }),
    ),
    timing: t.Optional(
      t.Union([
        t.Object(
          {
            profile: t.Union([t.Literal("lan-fast"), t.Literal("lan"), t.Literal("wan")], {
              description: "A timing profile, which sets all timeouts together",
            }),
          },
          NO_EXTRA_PROPERTIES,
        ),
        t.Partial(TimingSchema, { ...NO_EXTRA_PROPERTIES, minProperties: 1, title: "TimingChange" }),
      ]),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "TopologyChange",
    examples: [
      { durability: { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "degrade" } },
      { durability: { mode: "quorum", acrossZones: true } },
      { durability: { mode: "async" }, timing: { profile: "lan-fast" } },
      { durability: { mode: "async", maxLagBytes: 16_777_216 } },
      { preferredZone: "a", returnAfterMs: 300_000 },
      { upstreams: { m4: "m3", m5: "nearest", m6: null } },
      { delays: { m4: { ms: 14_400_000 } } },
    ],
  },
);

export type TopologyChange = Static<typeof TopologyChangeSchema>;

export const reasonText = t.String({
  minLength: 1,
  maxLength: 200,
  pattern: ONE_LINE,
  description: "The reason, shown to people. The same text ends the pause",
});

export const PauseRequestSchema = t.Object(
  { reason: reasonText },
  { ...NO_EXTRA_PROPERTIES, title: "PauseRequest", examples: [{ reason: "moving the storage of m2" }] },
);

export const PausesSchema = t.Array(
  t.Object({ reason: t.String(), by: t.String(), since: instant }, { title: "Pause" }),
);

export type PausesDocument = Static<typeof PausesSchema>;
