/** The API schemas for `pg_hba.conf` rules and `pg_ident.conf` entries. */
import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import {
  type HbaRule,
  IDENT_MAPS_MAX,
  type IdentMap,
  ITEM_NAME,
  RULES_MAX,
} from "../../cluster/hba/hba-rule.ts";
import { memberName, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";

/** Builds the schema of a rule's list of databases or users. */

const nameListSchema = (description: string) =>
  t.Array(t.String({ minLength: 1, maxLength: 1_000 }), { minItems: 1, maxItems: 200, description });

const itemName = t.String({
  pattern: ITEM_NAME.source,
  description: "An optional name, with which the entry can be changed, moved and removed",
});
const ruleMember = t.String({
  pattern: "^(other-site:)?[a-z][a-z0-9_-]{0,39}$",
  description: "Name of a member. After `other-site:`: of a member of the linked site",
});

const ruleFields = {
  name: t.Optional(itemName),
  type: t.Union(
    [
      t.Literal("local"),
      t.Literal("host"),
      t.Literal("hostssl"),
      t.Literal("hostnossl"),
      t.Literal("hostgssenc"),
      t.Literal("hostnogssenc"),
    ],
    { description: "The type of the connection" },
  ),
  databases: nameListSchema(
    "As in pg_hba.conf: a name, all, sameuser, samerole, replication, /regular expression",
  ),
  users: nameListSchema("As in pg_hba.conf: a name, all, +role, /regular expression"),
  address: t.Optional(
    t.String({
      maxLength: 300,
      description: "A CIDR range, a host name, .suffix, all, samehost or samenet",
    }),
  ),
  method: t.String({ maxLength: 40, description: "scram-sha-256, reject, cert, peer, ldap, …" }),
  options: t.Optional(t.Record(t.String(), t.String(), { description: "The options of the method" })),
  comment: t.Optional(t.String({ maxLength: 2_000, description: "A comment" })),
  roles: t.Optional(
    t.Array(t.Union([t.Literal("primary"), t.Literal("standby")]), {
      minItems: 1,
      maxItems: 2,
      description: "The rule applies only while the member has one of these roles. Absent: both",
    }),
  ),
  members: t.Optional(
    t.Array(ruleMember, {
      minItems: 1,
      maxItems: 100,
      description: "The rule applies only on these members. Absent: all",
    }),
  ),
} satisfies Record<keyof HbaRule, TSchema>;
export const HbaRuleSchema = t.Object(ruleFields, { ...NO_EXTRA_PROPERTIES, title: "HbaRule" });

const entryFields = {
  name: t.Optional(itemName),
  map: t.String({
    minLength: 1,
    maxLength: 500,
    description: "The map's name, which rules use in the option `map`",
  }),
  systemUser: t.String({
    minLength: 1,
    maxLength: 500,
    description: "A name, or a regular expression after a slash: /expression",
  }),
  databaseUser: t.String({
    minLength: 1,
    maxLength: 500,
    description: "A role. \\1 is the first group of the expression",
  }),
} satisfies Record<keyof IdentMap, TSchema>;
export const IdentMapSchema = t.Object(entryFields, {
  ...NO_EXTRA_PROPERTIES,
  title: "IdentMap",
  description: "An entry of a map: a line of pg_ident.conf",
});

export const HbaRequestSchema = t.Object(
  {
    rules: t.Optional(t.Array(HbaRuleSchema, { maxItems: RULES_MAX })),
    text: t.Optional(
      t.String({ maxLength: 500_000, description: "The text of a pg_hba.conf, instead of `rules`" }),
    ),
    identMaps: t.Optional(
      t.Array(IdentMapSchema, { maxItems: IDENT_MAPS_MAX, description: "Absent: the present maps stay" }),
    ),
    identText: t.Optional(
      t.String({ maxLength: 500_000, description: "The text of a pg_ident.conf, instead of `identMaps`" }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "HbaRequest",
    minProperties: 1,
    examples: [
      {
        rules: [
          {
            type: "hostssl",
            databases: ["sales"],
            users: ["app"],
            address: "10.0.0.0/8",
            method: "scram-sha-256",
          },
          { type: "host", databases: ["all"], users: ["all"], address: "all", method: "reject" },
        ],
      },
    ],
  },
);
export type HbaRequest = Static<typeof HbaRequestSchema>;

const itemReference = t.Union([itemName, t.Integer({ minimum: 1, maximum: RULES_MAX })]);
/** The fields that give a rule or map entry its position in the list. */
const positionFields = {
  at: t.Optional(t.Integer({ minimum: 1, maximum: RULES_MAX, description: "Its new position in the list" })),
  before: t.Optional(itemReference),
  after: t.Optional(itemReference),
};
const POSITION_DESCRIPTION = "Send at most one place: `at`, `before` or `after`, with a name or number";
const CHANGE_DESCRIPTION =
  "Fields that are not sent stay, and null removes a field. A place (`at`, `before` or `after`, with a name or number) moves the entry";

export const HbaRuleAdditionSchema = t.Object(
  { ...ruleFields, ...positionFields },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "HbaRuleAddition",
    description: `${POSITION_DESCRIPTION}. Default: before the first rule that would hide it, or last if there is none or that rule rejects`,
    examples: [
      {
        name: "sales-app",
        type: "hostssl",
        databases: ["sales"],
        users: ["app"],
        address: "10.0.0.0/8",
        method: "scram-sha-256",
      },
    ],
  },
);
export type HbaRuleAddition = Static<typeof HbaRuleAdditionSchema>;

const { type, databases, users, method } = ruleFields;
const optionalOrNull = <T extends Parameters<typeof t.Union>[0][number]>(schema: T) =>
  t.Optional(t.Union([schema, t.Null()]));

export const HbaRuleChangeSchema = t.Object(
  {
    name: optionalOrNull(itemName),
    type: t.Optional(type),
    databases: t.Optional(databases),
    users: t.Optional(users),
    address: optionalOrNull(t.String({ maxLength: 300 })),
    method: t.Optional(method),
    options: optionalOrNull(t.Record(t.String(), t.String())),
    comment: optionalOrNull(t.String({ maxLength: 2_000 })),
    roles: optionalOrNull(
      t.Array(t.Union([t.Literal("primary"), t.Literal("standby")]), { minItems: 1, maxItems: 2 }),
    ),
    members: optionalOrNull(t.Array(ruleMember, { minItems: 1, maxItems: 100 })),
    ...positionFields,
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "HbaRuleChange",
    description: CHANGE_DESCRIPTION,
    examples: [{ address: "10.1.0.0/16", comment: "the new office" }, { at: 1 }],
  },
);
export type HbaRuleChange = Static<typeof HbaRuleChangeSchema>;

export const IdentMapAdditionSchema = t.Object(
  { ...entryFields, ...positionFields },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "IdentMapAddition",
    description: `${POSITION_DESCRIPTION}. Default: last`,
    examples: [
      { name: "staff", map: "krb", systemUser: "/^(.*)@EXAMPLE\\.COM$", databaseUser: "\\1" },
      { map: "krb", systemUser: "root@EXAMPLE.COM", databaseUser: "postgres", before: "staff" },
    ],
  },
);
export type IdentMapAddition = Static<typeof IdentMapAdditionSchema>;

export const IdentMapChangeSchema = t.Object(
  {
    name: optionalOrNull(itemName),
    map: t.Optional(entryFields.map),
    systemUser: t.Optional(entryFields.systemUser),
    databaseUser: t.Optional(entryFields.databaseUser),
    ...positionFields,
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "IdentMapChange",
    description: CHANGE_DESCRIPTION,
    examples: [{ databaseUser: "reports" }, { at: 1 }],
  },
);
export type IdentMapChange = Static<typeof IdentMapChangeSchema>;

const NumberedRuleSchema = t.Object(
  { number: t.Number(), ...ruleFields, text: t.String({ description: "Its line in pg_hba.conf" }) },
  { title: "NumberedHbaRule" },
);

export const HbaRuleShownSchema = t.Object(
  {
    generation: t.Number({ description: "The version of the spec, for use in If-Match" }),
    rule: NumberedRuleSchema,
  },
  { title: "HbaRuleShown" },
);

const NumberedIdentMapSchema = t.Object(
  { number: t.Number(), ...entryFields, text: t.String({ description: "Its line in pg_ident.conf" }) },
  { title: "NumberedIdentMap" },
);

export const IdentMapShownSchema = t.Object(
  {
    generation: t.Number({ description: "The version of the spec, for use in If-Match" }),
    identMap: NumberedIdentMapSchema,
  },
  { title: "IdentMapShown" },
);

export const HbaSchema = t.Object(
  {
    generation: t.Number({ description: "The version of the spec, for use in If-Match" }),
    isDefault: t.Boolean({
      description:
        "The default rules apply: applications connect with a password, and only members can replicate",
    }),
    ownRules: t.Array(NumberedRuleSchema, {
      description: "Guacamole's own rules. They come first, so that no rule can lock members out",
    }),
    rules: t.Array(NumberedRuleSchema, {
      description: "The configured rules, which follow `ownRules`. The first rule that matches applies",
    }),
    identMaps: t.Array(NumberedIdentMapSchema, { description: "Entries of maps, as in pg_ident.conf" }),
    text: t.String({
      description: "The rules as the text of a pg_hba.conf, which can be edited and sent back",
    }),
    warnings: t.Array(t.Object({ rule: t.Number(), code: t.String(), message: t.String() }), {
      description: "Likely mistakes: rules that never match, methods that let anybody in",
    }),
    members: t.Array(
      t.Object({
        name: t.String(),
        state: t.Union(
          [t.Literal("in-force"), t.Literal("pending"), t.Literal("refused"), t.Literal("unknown")],
          {
            description:
              "Poll until it is `in-force`: the member's PostgreSQL has loaded the rules. `pending`: it has not yet. `refused`: it rejects the rules, and keeps the previous ones. `unknown`: the member does not report them, as when it is down",
          },
        ),
        problem: orNull(t.String()),
      }),
    ),
    tried: t.Array(t.Object({ member: t.String(), isGood: t.Boolean(), detail: t.String() }), {
      description: "The members whose PostgreSQL checked the rules. Empty for a read",
    }),
  },
  { title: "Hba" },
);
export type HbaDocument = Static<typeof HbaSchema>;

export const HbaExplainRequestSchema = t.Object(
  {
    user: t.String({ minLength: 1, maxLength: 200 }),
    database: t.Optional(
      t.String({ minLength: 1, maxLength: 200, description: "Absent: the database with the user's name" }),
    ),
    isReplication: t.Optional(
      t.Boolean({ description: "A connection for physical replication, which has no database" }),
    ),
    address: t.Optional(
      t.String({
        maxLength: 100,
        description: "The client's IP address. Absent: a connection over the Unix socket",
      }),
    ),
    encryption: t.Optional(t.Union([t.Literal("none"), t.Literal("ssl"), t.Literal("gss")])),
    memberOf: t.Optional(
      t.Array(t.String({ maxLength: 200 }), {
        maxItems: 1_000,
        description: "The roles that the user is a member of, directly or indirectly. Absent: unknown",
      }),
    ),
    member: t.Optional(memberName),
    rules: t.Optional(
      t.Array(HbaRuleSchema, {
        maxItems: RULES_MAX,
        description: "Check these rules instead of the present ones",
      }),
    ),
    text: t.Optional(t.String({ maxLength: 500_000, description: "Like `rules`, but as pg_hba.conf text" })),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "HbaExplainRequest",
    examples: [{ user: "app", database: "sales", address: "10.0.0.7", encryption: "ssl" }],
  },
);
export type HbaExplainRequest = Static<typeof HbaExplainRequestSchema>;

const MatchedRuleSchema = t.Object({
  number: t.Number({ description: "Its number in the list" }),
  origin: t.Union([t.Literal("guacamole"), t.Literal("cluster")]),
  method: t.String(),
  text: t.String(),
});

export const HbaExplanationSchema = t.Object(
  {
    outcome: t.Union([t.Literal("rule"), t.Literal("no-rule"), t.Literal("depends")], {
      description: "`no-rule`: refused, because no rule matches. `depends`: only the server can decide",
    }),
    sentence: t.String(),
    rule: orNull(MatchedRuleSchema),
    open: t.Array(t.Object({ rule: MatchedRuleSchema, unknown: t.String() }), {
      description: "Earlier rules that may also match, and which fact is missing",
    }),
    member: orNull(t.String()),
    role: t.String(),
  },
  { title: "HbaExplanation" },
);
export type HbaExplanationDocument = Static<typeof HbaExplanationSchema>;
