/** The schemas of the API's requests and answers for declared roles. */

import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import { DECLARATIONS_MAX, type ROLE_FLAGS, type RoleField } from "../../cluster/roles/declared.ts";
import { OVERLAP_SECONDS_DEFAULT, OVERLAP_SECONDS_MAX } from "../../cluster/roles/login-pair.ts";
import { COMPLETE_LIST, NO_EXTRA_PROPERTIES, withMeanings } from "../http/schema.ts";
import type { DeclarationState } from "./declared-state.ts";

const nullable = <T extends Parameters<typeof t.Union>[0][number]>(schema: T, description: string) =>
  t.Optional(t.Union([schema, t.Null()], { description }));

const FLAG_DESCRIPTIONS: Readonly<Record<(typeof ROLE_FLAGS)[number], string>> = {
  login: "The role can log in",
  superuser:
    "The role is a superuser. This field, createrole, replication and bypassrls need the scope admin",
  createdb: "The role can create databases",
  createrole: "The role can create and change roles",
  replication: "The role can replicate",
  bypassrls: "The role bypasses row-level security",
  inherit: "The role has the privileges of the roles that it is a member of, without SET ROLE",
};

export const SettingsSchema = t.Record(t.String(), t.Union([t.String(), t.Number(), t.Boolean(), t.Null()]), {
  description:
    'Settings, by parameter name. Null resets the parameter. Values read back as text: `false` as `"off"`, `true` as `"on"` and `5` as `"5"`',
});

const roleFields = {
  state: t.Optional(
    t.Union([t.Literal("present"), t.Literal("absent")], {
      description: "absent: the role is dropped, and no other field may be sent. Default: present",
    }),
  ),
  isOnce: t.Optional(
    t.Boolean({
      description:
        "With `state: absent`: the drop came from `DELETE` with `drop`, and spares a later role of this name. A request can keep such a drop, but not begin one",
    }),
  ),
  login: flagField("login"),
  superuser: flagField("superuser"),
  createdb: flagField("createdb"),
  createrole: flagField("createrole"),
  replication: flagField("replication"),
  bypassrls: flagField("bypassrls"),
  inherit: flagField("inherit"),
  connectionLimit: t.Optional(t.Integer({ minimum: -1, maximum: 262_143, description: "-1: no limit" })),
  validUntil: nullable(
    t.String({ maxLength: 40 }),
    "When its password expires: ISO 8601 with a time zone. It reads back in UTC, so compare it as a time. Null: never",
  ),
  memberOf: t.Optional(
    t.Record(t.String(), t.Union([t.Literal("member"), t.Literal("admin"), t.Literal("none")]), {
      description:
        "By the other role's name. `admin`: it can also add members. `none`: it is not a member. Only `none` revokes a membership. One that you leave out stays on the server, even if `wish` does not show it",
    }),
  ),
  settings: t.Optional(SettingsSchema),
  databaseSettings: t.Optional(
    t.Record(t.String(), SettingsSchema, {
      description: "Settings of this role in single databases, by the database's name",
    }),
  ),
  rotation: t.Optional(
    t.Object(
      {
        overlapSeconds: t.Integer({
          minimum: 0,
          maximum: OVERLAP_SECONDS_MAX,
          description: "How long the previous password keeps working after a rotation",
        }),
      },
      {
        ...NO_EXTRA_PROPERTIES,
        description:
          "Set by the first password rotation: the role has two logins, which alternate. A request that leaves this out does not end the rotation",
      },
    ),
  ),
} satisfies Record<"state" | "isOnce" | Exclude<RoleField, "password">, TSchema>;

function flagField(name: (typeof ROLE_FLAGS)[number]) {
  return t.Optional(t.Boolean({ description: FLAG_DESCRIPTIONS[name] }));
}

export const RoleRequestSchema = t.Object(
  {
    ...roleFields,
    password: nullable(
      t.String({ minLength: 1, maxLength: 1_000 }),
      "A SCRAM-SHA-256 verifier, or a password, of which only the verifier is stored. A spec takes no password. Null: the role has no password. `***`, `scram-sha-256` and `none` are never a password: they keep the present value if they describe it, and are refused otherwise",
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RoleRequest",
    description: "Fields that are not sent stay as they are on the server.",
    examples: [
      // Swagger UI prefills the first example, so it needs no other role, and sets no published password.
      { login: true, connectionLimit: 50, settings: { statement_timeout: "30s" } },
      { login: true, password: "a long one of your own", memberOf: { sales_read: "member" } },
    ],
  },
);

/** A role in a spec, which has no one-time drops. */
export const SpecRoleSchema = t.Omit(RoleRequestSchema, ["isOnce"], { title: "SpecRole" });

export const RolesRequestSchema = t.Object(
  {
    drift: t.Optional(
      t.Union([t.Literal("correct"), t.Literal("report")], {
        description: "What happens to manual changes of managed roles and databases",
      }),
    ),
    roles: t.Optional(
      t.Record(t.String(), t.Union([RoleRequestSchema, t.Null()]), {
        description: "By name. Null: the role is no longer managed, and stays as it is on the server",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RolesRequest",
    minProperties: 1,
    examples: [{ roles: { app: { login: true, memberOf: { sales_read: "member" } }, sales_read: {} } }],
  },
);

export const DeclaredStateSchema = t.Union(
  [
    t.Literal("in-force"),
    t.Literal("pending"),
    t.Literal("impossible"),
    t.Literal("drift"),
    t.Literal("unknown"),
  ],
  {
    description: withMeanings("Whether the primary is as `wish` says. Poll until it is `in-force`.", {
      "in-force": "it is applied. After a drop, this means that the object is gone",
      pending: "it is not applied yet, and `reason` may say what it waits for. Keep polling",
      impossible: "PostgreSQL refuses it, and `reason` says what to do. guacamole keeps trying",
      drift: "it was changed manually, which is only reported",
      unknown: "the primary cannot be asked, as during a failover. Keep polling",
    } satisfies Record<DeclarationState["state"], string>),
  },
);

export const WISH_DESCRIPTION =
  "The desired state, which `PUT` accepts as it is. It is normalized, and always has `state`, so it can differ from what you sent. Instead of comparing the two, send yours again: that makes no new version if it means the same";

export const UnmetWithdrawalSchema = t.Optional(
  t.Boolean({
    description:
      "True if a part that is not applied would take access away, such as a lock, a new password, a revocation or the drop of a role",
  }),
);

const LoginsSchema = t.Object(
  {
    newest: t.String({ description: "The login with the newest password" }),
    previous: t.Object({
      login: t.String({ description: "The previous login. Before the first rotation: the role itself" }),
      until: t.String({ format: "date-time", description: "When its password stops working" }),
      state: t.Union([t.Literal("overlapping"), t.Literal("ended")], COMPLETE_LIST),
    }),
  },
  { title: "Logins", description: "The two logins of a role with password rotation, which alternate" },
);

export const RoleSchema = t.Object(
  {
    name: t.String(),
    state: DeclaredStateSchema,
    reason: t.Union([t.String(), t.Null()]),
    hasUnmetWithdrawal: UnmetWithdrawalSchema,
    generation: t.Number({ description: "The version of the configuration that last changed it" }),
    wish: t.Object(
      {
        ...roleFields,
        password: t.Optional(
          t.Union([t.Literal("scram-sha-256"), t.Literal("none")], {
            description: "Whether the role has a password. The stored verifier is never shown",
          }),
        ),
      },
      { description: WISH_DESCRIPTION },
    ),
    logins: t.Optional(LoginsSchema),
    isOnce: t.Optional(t.Boolean({ description: "The drop spares a later role of this name" })),
  },
  { title: "Role" },
);

export const RolesSchema = t.Object(
  {
    generation: t.Number(),
    drift: t.Union([t.Literal("correct"), t.Literal("report")]),
    detail: t.Union([t.String(), t.Null()], { description: "Why the state on the primary is unknown" }),
    roles: t.Array(RoleSchema, { maxItems: DECLARATIONS_MAX }),
    corrected: t.Array(t.Object({ name: t.String(), what: t.String(), at: t.String() }), {
      description: "Manual changes that were reverted since this server became primary",
    }),
  },
  { title: "Roles" },
);

const passwordField = t.String({
  minLength: 1,
  maxLength: 1_000,
  description: "A password, or its SCRAM-SHA-256 verifier. Only the verifier is stored",
});

export const RotationRequestSchema = t.Object(
  {
    password: passwordField,
    overlapSeconds: t.Optional(
      t.Integer({
        minimum: 0,
        maximum: OVERLAP_SECONDS_MAX,
        description: `How long the previous password keeps working. 0: it ends at once. Absent: as in the spec, or ${OVERLAP_SECONDS_DEFAULT}`,
      }),
    ),
    replacesNewest: t.Optional(
      t.Boolean({
        description:
          "Replace the newest password, such as after losing it. The login stays the same. The previous password keeps its expiry, unless `overlapSeconds` ends it earlier",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RotationRequest",
    examples: [{ password: "a long one of your own", overlapSeconds: OVERLAP_SECONDS_DEFAULT }],
  },
);

export const OverlapRequestSchema = t.Object(
  {
    overlapSeconds: t.Integer({
      minimum: 0,
      maximum: OVERLAP_SECONDS_MAX,
      description: "How much longer the previous password works. 0 ends it at once",
    }),
  },
  { ...NO_EXTRA_PROPERTIES, title: "OverlapRequest", examples: [{ overlapSeconds: 43_200 }] },
);

export const RotationResultSchema = t.Object(
  {
    login: t.String({ description: "The login with the new password" }),
    role: RoleSchema,
    notices: t.Array(t.String(), { description: "What must be done elsewhere, one sentence each" }),
  },
  { title: "Rotated" },
);

export type RotationResultDocument = Static<typeof RotationResultSchema>;
export type RoleRequest = Static<typeof RoleRequestSchema>;
export type RoleDocument = Static<typeof RoleSchema>;
export type RolesDocument = Static<typeof RolesSchema>;

/** The path parameter of the routes that concern one role. */
export const ROLE_PARAM = { name: t.String({ minLength: 1, maxLength: 200, examples: ["app"] }) };
