/** The API schemas for PostgreSQL's parameters. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { pendingCancelHold } from "../members/member-documents.ts";
import { RestartWindowSchema } from "../members/window-documents.ts";

/** The changes to one layer of parameters. */

const ChangesSchema = t.Record(
  t.String(),
  t.Union([t.String({ maxLength: 4_000 }), t.Number(), t.Boolean(), t.Null()]),
  {
    maxProperties: 200,
    description: "By name. A value as in PostgreSQL's configuration files. Null removes it from this layer",
  },
);

export const DriftSchema = t.Union([t.Literal("correct"), t.Literal("report")], {
  description:
    "What happens to ALTER SYSTEM changes of configured parameters. `correct`: reverted; `report`: kept and reported. Parameters that guacamole manages itself are always reverted",
});

export const ParametersChangeSchema = t.Object(
  {
    cluster: t.Optional(ChangesSchema),
    primary: t.Optional(ChangesSchema),
    standby: t.Optional(ChangesSchema),
    members: t.Optional(t.Record(t.String(), ChangesSchema, { description: "By the member's name" })),
    drift: t.Optional(DriftSchema),
    declare: t.Optional(
      t.Boolean({
        description:
          "Accept custom parameters such as `app.tenant`. By default, a name with a dot is refused as a typing error unless its library exists",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "ParametersChange",
    examples: [
      {
        cluster: { work_mem: "64MB", log_min_duration_statement: "1s" },
        members: { m2: { work_mem: null } },
      },
      { standby: { max_standby_streaming_delay: "5min" } },
      { drift: "report" },
    ],
  },
);
export type ParametersChange = Static<typeof ParametersChangeSchema>;

const ValuesSchema = t.Record(t.String(), t.String());

export const ParameterLayersSchema = t.Object(
  {
    cluster: ValuesSchema,
    primary: ValuesSchema,
    standby: ValuesSchema,
    members: t.Record(t.String(), ValuesSchema),
  },
  {
    description:
      "The configured values in layers: a member's values override those of its role, which override those of the cluster",
  },
);

const MemberParameterSchema = t.Object(
  {
    member: t.String(),
    role: t.Union([t.Literal("primary"), t.Literal("standby")]),
    desired: orNull(
      t.String({
        description: "The configured value for this member; null: none, so postgresql.conf applies",
      }),
    ),
    desiredFrom: orNull(t.Union([t.Literal("cluster"), t.Literal("role"), t.Literal("member")])),
    effective: orNull(
      t.String({
        description:
          "The value that PostgreSQL reports. Null: the server does not have this parameter, or is in `unseen`",
      }),
    ),
    source: orNull(
      t.String({
        description:
          "Where the effective value comes from: default, base-file, cluster, role, member, guacamole, alter-system, command-line, unknown, or PostgreSQL's own name for another source",
      }),
    ),
    pendingRestart: t.Boolean({ description: "Another value is pending until a restart" }),
    isDrifting: t.Boolean({
      description: "The active value differs from the configured one, and a restart would not change that",
    }),
  },
  { title: "MemberParameter" },
);

export const ParametersSchema = t.Object(
  {
    generation: t.Number({ description: "The version of the spec, for use in If-Match" }),
    desired: ParameterLayersSchema,
    drift: DriftSchema,
    parameters: t.Array(
      t.Object({
        name: t.String(),
        description: t.String(),
        unit: orNull(t.String({ description: "The unit of a value without one" })),
        allowed: t.String({ description: "The accepted values" }),
        takesEffect: t.Union(
          [t.Literal("reload"), t.Literal("new-connections"), t.Literal("restart"), t.Literal("never")],
          { description: "`restart` also if no server could be asked" },
        ),
        needs: t.Union([t.Literal("operator"), t.Literal("admin"), t.Literal("nobody")], {
          description: "The scope that can change it; `nobody`: guacamole manages it",
        }),
        members: t.Array(MemberParameterSchema),
        differsBetweenMembers: t.Optional(
          t.Boolean({
            description:
              "True if members have different active values, although none was configured for a role or a member, as after an edit of one postgresql.conf. Absent otherwise",
          }),
        ),
        overrides: t.Object(
          {
            count: t.Number(),
            first: t.Array(
              t.Object({ role: orNull(t.String()), database: orNull(t.String()), value: t.String() }),
            ),
          },
          {
            description:
              "Other values for new sessions, set with ALTER ROLE and ALTER DATABASE: their number, and the first of them. Null: any role, any database",
          },
        ),
      }),
      { description: "Configured parameters, and those that differ from PostgreSQL's defaults" },
    ),
    pendingRestart: t.Array(
      t.Object({ member: t.String(), names: t.Array(t.String()), cancelHold: t.Optional(pendingCancelHold) }),
      {
        description: "The members that need a restart. Those in `unapplied` may be missing",
      },
    ),
    restartWindow: t.Optional(RestartWindowSchema),
    alterSystem: t.Optional(
      t.Array(t.Object({ member: t.String(), name: t.String(), value: t.String() }), {
        description: "Every value that ALTER SYSTEM has set and that is kept, also before a reload",
      }),
    ),
    takenOut: t.Array(t.Object({ member: t.String(), names: t.Array(t.String()) }), {
      description: "ALTER SYSTEM changes of configured parameters that were reverted",
    }),
    rewritten: t.Array(t.Object({ member: t.String(), names: t.Array(t.String()) }), {
      description: "Guacamole's own files that were changed on a host, and repaired",
    }),
    fileErrors: t.Array(
      t.Object({
        member: t.String(),
        file: t.String(),
        line: t.Number(),
        name: orNull(t.String()),
        error: t.String(),
      }),
      { description: "Lines of configuration files that PostgreSQL rejects" },
    ),
    unseen: t.Array(t.Object({ member: t.String(), why: t.String() }), {
      description: "Members whose PostgreSQL could not be asked",
    }),
    unapplied: t.Optional(
      t.Array(t.Object({ member: t.String(), why: t.String() }), {
        description:
          "Members that have not applied this spec version yet, and what they wait for. Absent: none",
      }),
    ),
    notices: t.Array(t.String(), { description: "Which effects of the change come later" }),
  },
  { title: "Parameters" },
);
export type ParametersDocument = Static<typeof ParametersSchema>;
