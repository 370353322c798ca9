/** The API's schemas for a member: its state, and the requests that change it. */

import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import { type MemberTags, ZONE_NAME_PATTERN } from "../../cluster/member.ts";
import { WorkSchema } from "../http/operation-document.ts";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { MemberPoolerSchema } from "../pooler/pooler-documents.ts";

export const pendingCancelHold = t.Union([t.Literal("load"), t.Literal("remove")], {
  description:
    "What a restart does with guacamole's module that holds cancel requests. `shared_preload_libraries` is pending for that reason",
});

export const HookResultSchema = t.Object(
  {
    hook: t.String(),
    isOk: t.Boolean(),
    attempts: t.Integer({ description: "The number of attempts" }),
    detail: t.String({ description: "The reason of a failure, or the output" }),
    at: instant,
  },
  { title: "HookResult" },
);

export const HooksSchema = t.Array(
  t.Object(
    {
      member: t.String(),
      hook: t.String({
        description: "before-switchover, on-role-change, after-switchover or after-failover",
      }),
      program: t.String({ description: "The program in that host's guacamole.toml" }),
      timeoutMs: t.Number({ description: "The time limit of each attempt" }),
      attempts: t.Integer({ description: "The maximum number of attempts" }),
      last: orNull(HookResultSchema),
    },
    { title: "Hook" },
  ),
);

export type HooksDocument = Static<typeof HooksSchema>;

/**
 * The tags for load balancers' health checks. They apply in addition to the tags in the member's
 * `guacamole.toml`.
 */
const BALANCING_TAGS = {
  isNoLoadBalance: t.Optional(
    t.Boolean({ description: "Health checks send read traffic to other standbys" }),
  ),
  custom: t.Optional(
    t.Record(t.String({ pattern: "^[\\w.-]{1,60}$" }), t.String({ pattern: "^[\\w.:-]{1,60}$" }), {
      ...NO_EXTRA_PROPERTIES,
      maxProperties: 100,
      description: "Custom tags, for `?tag_NAME=VALUE` in health checks. A change replaces all of them",
      examples: [{ dc: "ams" }],
    }),
  ),
};

/** A member's tags, as answers show them. */
export const TAG_FIELDS = {
  failoverPriority: t.Number(),
  isNoFailover: t.Boolean(),
  isNoSync: t.Boolean(),
  isCloneSource: t.Boolean(),
  zone: orNull(t.String()),
  ...BALANCING_TAGS,
};

export const MemberSchema = t.Object(
  {
    id: t.String(),
    name: t.String(),
    kind: t.Union([t.Literal("data"), t.Literal("witness")]),
    role: t.Union([t.Literal("primary"), t.Literal("standby"), t.Literal("witness"), t.Literal("none")], {
      description: "The member's role. It is `none` until the cluster is initialized",
    }),
    state: t.String({
      description:
        "The member's present state: running, streaming, delayed, promoting, starting, stopped, empty, foreign-data, unresponsive, superseded, fenced, not-streaming, initializing, cloning, rewinding, stopping, voting, unreachable, unknown",
    }),
    timeline: orNull(t.Number()),
    position: orNull(t.String({ description: "How far its WAL reaches, as timeline:lsn" })),
    lagBytes: orNull(t.Number({ description: "WAL that the primary has and this standby has not received" })),
    replayLagBytes: orNull(
      t.Number({ description: "WAL that the primary has and this standby has not replayed" }),
    ),
    replayLagMs: orNull(
      t.Number({
        description: "The age of the oldest WAL that this standby has not replayed, to about a second",
      }),
    ),
    upstream: orNull(t.String({ description: "host:port that it streams from" })),
    follows: orNull(t.String({ description: "The member that it streams from. Null: none, or unknown" })),
    reason: orNull(t.String({ description: "What the member does or waits for" })),
    detail: orNull(t.String()),
    isLeader: t.Boolean({ description: "The member is the leader of the control plane (Raft)" }),
    isVoter: t.Boolean(),
    vote: t.Union([t.Literal("voter"), t.Literal("learner"), t.Literal("none")], {
      description: "Its present role in the Raft group. `none`: it is not in the group yet, or no longer",
    }),
    voting: t.Union([t.Literal("auto"), t.Literal("voter"), t.Literal("learner")], {
      description: "Whether the member is configured to vote",
    }),
    isLeaving: t.Boolean({ description: "The member is being removed" }),
    stopped: orNull(
      t.Object(
        {
          by: t.String({ description: "A token's id or name, or `local`" }),
          at: instant,
          reason: orNull(t.String()),
          isHostAway: t.Boolean({ description: "The whole host is under maintenance" }),
        },
        {
          description:
            "An operator stopped its PostgreSQL, which stays stopped until it is started. Null: it runs",
        },
      ),
    ),
    isCaughtUp: orNull(
      t.Boolean({
        description: "Its Raft log is complete, or nearly. Null if this member cannot tell",
      }),
    ),
    matchLag: orNull(
      t.Number({
        description: "How many log entries it is missing, as the leader knows. Null on other members",
      }),
    ),
    isConnected: orNull(t.Boolean({ description: "The answering member has a working connection to it" })),
    hasOpenStream: t.Optional(
      t.Literal(true, {
        description:
          "The member is silent, but another one still sees a replication connection with its server",
      }),
    ),
    isInCohort: t.Boolean({
      description: "The member is a synchronous standby: its acknowledgements count for commits",
    }),
    seenAgoMs: orNull(t.Number({ description: "The age of this information" })),
    pledgedEpoch: orNull(t.Number()),
    apiAddress: t.String(),
    peerAddress: t.String(),
    postgresAddress: t.String({
      description:
        "host:port of its PostgreSQL. For a connection string that finds the primary after a failover, list those of all members of the kind `data`, and add `target_session_attrs=read-write` and `sslmode=require`. For the poolers, take `pooler.address` instead",
    }),
    tags: t.Object(TAG_FIELDS),
    data: t.Union([t.Literal("none"), t.Literal("ready"), t.Literal("replace")]),
    hooks: orNull(
      t.Object(
        {
          guardsSwitchover: t.Boolean({
            description:
              "A program runs before this member gives up the primary role in a switchover, and can refuse it",
          }),
          last: orNull(HookResultSchema),
        },
        {
          description:
            "The hook programs that run when the member's role or the primary changes. Null if there are none",
        },
      ),
    ),
    work: orNull(WorkSchema),
    pendingRestart: t.Array(t.String(), {
      description: "Parameters with a pending restart",
    }),
    holdsCancels: t.Optional(
      t.Boolean({
        description:
          "Whether its server has the module that holds cancel requests, or had it when it last ran. Absent: not known",
      }),
    ),
    pendingCancelHold: t.Optional(pendingCancelHold),
    certificates: orNull(
      t.Object(
        {
          memberEndsAt: t.String({
            description: "Expiry of the certificate for other members",
          }),
          apiEndsAt: t.String({ description: "Expiry of the API's certificate" }),
          postgresEndsAt: t.Optional(
            t.String({ description: "Expiry of the certificate that PostgreSQL shows" }),
          ),
          authorityEndsAt: t.String(),
          problems: t.Array(t.String(), { description: "Problems that need attention" }),
          issuer: orNull(
            t.String({
              description: "SHA-256 of the authority that signed the member's certificate. Null: unknown",
            }),
          ),
          trusted: t.Array(t.String(), {
            description: "SHA-256 of the trusted authorities: two during a replacement",
          }),
        },
        { description: "The member's certificates. Null: unknown" },
      ),
    ),
    syslog: orNull(
      t.Object(
        {
          target: t.String(),
          problem: orNull(t.String({ description: "Why nothing can be sent now" })),
          waiting: t.Number(),
          lost: t.Number({
            description: "The maximum number of entries that were never sent, since the member started",
          }),
        },
        { description: "How the audit trail is sent to the host's syslog daemon. Null: none is configured" },
      ),
    ),
    cache: t.Optional(
      t.Object(
        {
          listedAt: t.String({ description: "When the primary listed its hot blocks" }),
          wantedBytes: t.Number({ description: "The listed blocks that this standby has, and has room for" }),
          cachedBytes: t.Number({ description: "How much of `wantedBytes` was in the kernel's cache" }),
          isMemoryShort: t.Boolean({ description: "Memory is short, so the coldest blocks are left out" }),
        },
        { description: "This standby's cache (`warmStandbys`). Absent without a list of hot blocks" },
      ),
    ),
    postgresVersion: orNull(
      t.String({
        description: "The running server's version, such as `17.5`. Null: not running, or unknown",
      }),
    ),
    installedPostgresVersion: orNull(
      t.String({ description: "The version that a restart would start. Null: unknown" }),
    ),
    version: orNull(t.String({ description: "guacamole's version" })),
    release: orNull(
      t.String({
        description: "Version and commit of the member's binary. Null: unknown",
      }),
    ),
    supervisor: orNull(
      t.Object(
        {
          release: t.String({ description: "Version and commit of the supervisor's binary, if known" }),
          whyKept: orNull(
            t.String({
              description:
                "Why the supervisor still runs another release than the member, and what to do. Null: it runs the same release, or is being replaced",
            }),
          ),
        },
        {
          description:
            "The process that runs PostgreSQL and continues when the member restarts. Null: none, or unknown",
        },
      ),
    ),
    pooler: t.Optional(MemberPoolerSchema),
  },
  { title: "Member" },
);

export type MemberDocument = Static<typeof MemberSchema>;

/** The tags that a request can change. */
export const TAG_CHANGES = {
  failoverPriority: t.Optional(
    t.Integer({
      minimum: -1_000_000,
      maximum: 1_000_000,
      description: "Among standbys with the same WAL, the one with the highest priority is promoted",
    }),
  ),
  isNoFailover: t.Optional(t.Boolean({ description: "The member is never promoted" })),
  isNoSync: t.Optional(t.Boolean({ description: "The member is never a synchronous standby" })),
  isCloneSource: t.Optional(
    t.Boolean({ description: "New members are cloned from this one instead of the primary" }),
  ),
  zone: t.Optional(
    orNull(
      t.String({
        pattern: ZONE_NAME_PATTERN.source,
        description: "The member's failure domain, such as a rack or a data centre. Null: none",
      }),
    ),
  ),
  ...BALANCING_TAGS,
};

export const MemberChangeSchema = t.Object(
  {
    ...TAG_CHANGES,
    voting: t.Optional(
      t.Union([t.Literal("auto"), t.Literal("voter"), t.Literal("learner")], {
        description: "Whether the member is configured to vote",
      }),
    ),
  } satisfies Record<keyof MemberTags | "voting", TSchema>,
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "MemberChange",
    examples: [{ zone: "a", isNoSync: true }],
  },
);

export const DivergedWalSchema = t.Object(
  {
    timeline: t.Number(),
    forkedAt: t.String({ description: "Where the member's WAL left the cluster's history" }),
    keptAt: instant,
    bytes: t.Number({ description: "The size of the kept WAL" }),
    transactionCount: t.Number(),
    transactions: t.Array(
      t.Object({
        transactionId: t.Number(),
        kind: t.Union([t.Literal("commit"), t.Literal("prepare")]),
        at: t.String({ description: "The commit time in PostgreSQL's WAL" }),
        lsn: t.String(),
      }),
      {
        description:
          "Transactions in doubt: committed on this member only, without guacamole's own test commits. The first thousand",
      },
    ),
    problem: orNull(t.String({ description: "Why the WAL could not be read to its end" })),
  },
  {
    title: "Fork",
    description: "Diverged WAL, which a former primary wrote after the new primary's timeline had started",
  },
);

export type DivergedWalDocument = Static<typeof DivergedWalSchema>;

export const ifRole = t.Optional(
  t.Union([t.Literal("primary"), t.Literal("standby")], {
    description: "Only if the member has this role. Otherwise: 409 `condition-not-met`",
  }),
);

export const StopRequestSchema = t.Object(
  {
    reason: t.Optional(
      t.String({
        minLength: 1,
        maxLength: 200,
        pattern: ONE_LINE,
        description: "The reason, shown in `status`",
      }),
    ),
    ifRole,
    isHostAway: t.Optional(
      t.Boolean({
        description:
          "Maintenance mode: the Raft leadership also moves to another member, and so does the vote if a non-voting member exists",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "StopRequest",
    examples: [{}, { reason: "more memory", isHostAway: true }],
  },
);

export const ReinitializeRequestSchema = t.Object(
  {
    from: t.Optional(
      t.Union([t.Literal("backup"), t.Literal("primary")], {
        description:
          "`backup`: start from the newest backup, if a suitable one exists. Default: `backups.cloneFrom` of the spec",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "ReinitializeRequest", examples: [{}, { from: "backup" }] },
);

export const VotingRequestSchema = t.Object(
  {
    voting: t.Union([t.Literal("auto"), t.Literal("voter"), t.Literal("learner")], {
      description: "`auto`: the member votes if that makes the group safer",
    }),
  },
  { ...NO_EXTRA_PROPERTIES, title: "VotingRequest", examples: [{ voting: "auto" }] },
);
