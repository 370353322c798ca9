/** Schemas of the poolers' settings and state. */

import type { TSchema } from "@sinclair/typebox";
import { type Static, t } from "elysia";
import { NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";

export const POOLED_ROLES_MAX = 1_000;

const mode = (description: string) =>
  t.Union([t.Literal("transaction"), t.Literal("session")], { description });

const roleMode = mode("Overrides the cluster's pool mode. Only for names of letters, digits and `_.-`");
const admit = t.Boolean({
  description:
    "The role may log in through the poolers although it is privileged. A change needs the scope `admin`",
});

const reserve = t.Integer({
  minimum: 0,
  maximum: 262_143,
  description:
    "Server connections reserved for direct clients and members. Default: a tenth of `max_connections`, and at least 10 unless that is more than a quarter",
});

const byRole = <Schema extends TSchema>(schema: Schema, description: string) =>
  t.Optional(t.Record(t.String(), schema, { maxProperties: POOLED_ROLES_MAX, description }));

export const PoolerSpecSchema = t.Object(
  {
    mode: t.Optional(
      mode(
        "The pool mode. `session` works with every driver. `transaction` keeps clients connected through a switchover, but loses commits with some drivers. A new cluster has `session`. If absent, the modes stay as they are",
      ),
    ),
    isModeChosen: t.Optional(
      t.Boolean({
        description:
          "Whether `transaction` was chosen explicitly. Setting `mode` is enough, unless `poolSize`, `maxClients` and `pauseTimeout` are all given too: that is treated as an export, which can end session pooling only with `isModeChosen: true`",
      }),
    ),
    roles: byRole(
      t.Object({ mode: t.Optional(roleMode), admit: t.Optional(admit) }, NO_EXTRA_PROPERTIES),
      "Settings for individual roles, by name",
    ),
    poolSize: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 10_000,
        description:
          "With transaction pooling: server connections per host, for each pair of database name and role, within the connection budget. Default: 20",
      }),
    ),
    reserve: t.Optional(reserve),
    maxClients: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 100_000,
        description: "The maximum number of clients per host. Default: 1000",
      }),
    ),
    pauseTimeout: t.Optional(
      t.String({
        pattern: ONE_LINE,
        maxLength: 40,
        description:
          "How long a planned change waits for running transactions: from 100ms to 30s. Default: 2s",
      }),
    ),
    reset: t.Optional(
      t.Boolean({
        description:
          "Transaction pooling resets a server connection after each transaction. False is faster, but a client's settings, role, temporary tables and locks leak to the next client, and migrations need `pooler reconnect`. Default: true, which responses omit",
      }),
    ),
    keepPrepared: t.Optional(
      t.Boolean({
        description:
          "The reset keeps prepared statements, unless a role has session pooling. Migrations then need `pooler reconnect`, and SQL's `PREPARE` reaches the next client. Default, which responses omit: false",
      }),
    ),
    readFallback: t.Optional(
      t.Union([t.Literal("primary"), t.Literal("none")], {
        description:
          "Where `NAME_ro` is routed while no standby is available. `none`: its clients are disconnected and refused. Default, which responses omit: primary",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "PoolerSpec",
    description: "Connection pooler settings, for the hosts with `[pooler]` in their files",
  },
);
export type PoolerSpecBody = Static<typeof PoolerSpecSchema>;

export const MemberPoolerSchema = t.Object(
  {
    state: t.String({
      description:
        "`serving`: a query through it has reached the primary. `read-only`: this is a standby cluster, and a query has reached one of its standbys. `paused`: new transactions wait for a change of the primary. `starting`. `failing`: it runs, and queries fail. `closed`: it cannot serve, and does not listen, so that clients try the next host. `down`: it does not run. `unknown`: its member or its supervisor does not answer",
    }),
    address: t.String({ description: "host:port for clients" }),
    problem: orNull(t.String({ description: "What is wrong, or what it waits for" })),
    version: orNull(t.String({ description: "PgBouncer's version. Null means unknown, also below" })),
    primary: orNull(t.String({ description: "The member that a database's name is routed to" })),
    standby: orNull(t.String({ description: "The member that `NAME_ro` is routed to" })),
    clients: orNull(t.Integer({ description: "Connected clients" })),
    waiting: orNull(t.Integer({ description: "Clients that wait for a server connection" })),
  },
  { title: "MemberPooler", description: "The host's PgBouncer. Absent: it has none, or has never reported" },
);
export type MemberPoolerDocument = Static<typeof MemberPoolerSchema>;

const PoolSchema = t.Object(
  {
    database: t.String({ description: "The name that its clients have asked for" }),
    role: t.String(),
    activeClients: t.Integer({ description: "Clients that are idle, or have a server connection" }),
    waitingClients: t.Integer(),
    activeServers: t.Integer(),
    idleServers: t.Integer(),
    longestWaitMs: t.Number({ description: "The longest wait among the waiting clients" }),
  },
  { title: "Pool" },
);

const BudgetSchema = t.Object(
  {
    connections: t.Integer({
      description: "What all pooled clients share: `maxConnections` minus `privileged`, `reserve` and `own`",
    }),
    maxConnections: t.Integer({ description: "The primary's active `max_connections`" }),
    privileged: t.Integer({ description: "`superuser_reserved_connections` and `reserved_connections`" }),
    reserve: t.Integer({ description: "Connections reserved for direct clients and members" }),
    own: t.Integer({ description: "Connections for the poolers' checks and logins" }),
    available: t.Integer({
      description: "`connections`, minus what direct clients now use beyond the reserve",
    }),
    used: t.Integer({ description: "Connections that pooled clients use, as PostgreSQL counts them" }),
    waiting: t.Integer({ description: "Clients waiting at poolers that have lacked budget for 3 s" }),
  },
  { title: "PoolerBudget", description: "The primary's connection budget. Null until a pooler counts it" },
);

const {
  isModeChosen,
  roles,
  reset,
  keepPrepared,
  readFallback,
  reserve: optionalReserve,
  ...alwaysShown
} = PoolerSpecSchema.properties;

export const PoolerSchema = t.Object(
  {
    settings: t.Object({
      ...t.Required(t.Object(alwaysShown)).properties,
      isModeChosen,
      roles,
      reset,
      keepPrepared,
      readFallback,
      reserve: optionalReserve,
    }),
    budget: orNull(BudgetSchema),
    hosts: t.Array(
      t.Object({
        member: t.String(),
        ...MemberPoolerSchema.properties,
        hasSettings: t.Boolean({ description: "Its PgBouncer has shown that it read these settings" }),
        pools: orNull(t.Array(PoolSchema, { description: "Up to 200 pools. Null if unknown" })),
      }),
      { description: "The members with `[pooler]` in their files" },
    ),
    unheard: t.Array(t.String(), { description: "Members that have not reported if they run a pooler" }),
    notices: t.Array(t.String(), { description: "Problems with the settings, and a change's effects" }),
  },
  { title: "Pooler" },
);
export type PoolerDocument = Static<typeof PoolerSchema>;

export const PoolerChangeSchema = t.Object(
  {
    ...PoolerSpecSchema.properties,
    reserve: t.Optional(
      orNull(t.Integer({ ...reserve, description: `${reserve.description}. Null: that default` })),
    ),
    roles: byRole(
      orNull(t.Object({ mode: t.Optional(orNull(roleMode)), admit: t.Optional(admit) }, NO_EXTRA_PROPERTIES)),
      "Only the roles and fields that are sent change. Null removes a role's mode, or all its settings",
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "PoolerChange",
    examples: [
      { poolSize: 30, pauseTimeout: "5s" },
      { mode: "session", roles: { web: { mode: "transaction" } } },
    ],
  },
);
export type PoolerChange = Static<typeof PoolerChangeSchema>;
