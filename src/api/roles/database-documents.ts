/** The schemas of the API's requests and answers for declared databases. */
import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import { type DatabaseField, DECLARATIONS_MAX } from "../../cluster/roles/declared.ts";
import {
  COLUMN_PRIVILEGES,
  FUNCTION_PRIVILEGES,
  type ObjectPrivilege,
  SEQUENCE_PRIVILEGES,
  TABLE_PRIVILEGES,
  TYPE_PRIVILEGES,
} from "../../cluster/roles/grants.ts";
import { NO_EXTRA_PROPERTIES } from "../http/schema.ts";
import { logicalReplicationFields } from "../replication/logical-documents.ts";
import {
  DeclaredStateSchema,
  SettingsSchema,
  UnmetWithdrawalSchema,
  WISH_DESCRIPTION,
} from "./role-documents.ts";

const optionalName = (description: string) =>
  t.Optional(t.String({ minLength: 1, maxLength: 200, description }));

const ExtensionSpecSchema = t.Object(
  {
    schema: optionalName("The schema for the extension's objects"),
    version: optionalName("Absent: the host's default version. An installed extension keeps its version"),
  },
  { ...NO_EXTRA_PROPERTIES, title: "ExtensionWish" },
);

/**
 * Returns the schema of a map from roles to their privileges. The role names are validated later, with the
 * whole declaration.
 */
const grantsSchemaOf = (privileges: readonly ObjectPrivilege[]) =>
  t.Record(
    t.String(),
    t.Array(t.Union(privileges.map((each) => t.Literal(each))), { maxItems: privileges.length }),
    { description: "By role (`public`: every role). Each role gets exactly these privileges" },
  );

const GRANT_SCHEMAS = {
  tables: grantsSchemaOf(TABLE_PRIVILEGES),
  sequences: grantsSchemaOf(SEQUENCE_PRIVILEGES),
  functions: grantsSchemaOf(FUNCTION_PRIVILEGES),
  types: grantsSchemaOf(TYPE_PRIVILEGES),
  columns: grantsSchemaOf(COLUMN_PRIVILEGES),
} as const;

const describeObjectKey = (what: string) =>
  `By the name of ${what}. *: every one, present and future, except for roles that are listed under its name`;

const defaultPrivilegesField = (where: string) =>
  t.Optional(
    t.Record(
      t.String(),
      t.Object(
        {
          tables: t.Optional(GRANT_SCHEMAS.tables),
          sequences: t.Optional(GRANT_SCHEMAS.sequences),
          functions: t.Optional(GRANT_SCHEMAS.functions),
          types: t.Optional(GRANT_SCHEMAS.types),
        },
        { ...NO_EXTRA_PROPERTIES, title: "DefaultPrivileges" },
      ),
      { description: `Default privileges for new objects ${where}, by the role that creates them` },
    ),
  );

const SchemaSpecSchema = t.Object(
  {
    owner: optionalName("A role"),
    privileges: t.Optional(
      t.Record(t.String(), t.Array(t.Union([t.Literal("usage"), t.Literal("create")]), { maxItems: 2 }), {
        description: "By role (`public`: every role). Each role gets exactly these privileges",
      }),
    ),
    tables: t.Optional(
      t.Record(t.String(), GRANT_SCHEMAS.tables, {
        description: `${describeObjectKey("a table")}. This includes views and foreign tables. The privilege maintain needs PostgreSQL 17`,
      }),
    ),
    sequences: t.Optional(
      t.Record(t.String(), GRANT_SCHEMAS.sequences, { description: describeObjectKey("a sequence") }),
    ),
    functions: t.Optional(
      t.Record(t.String(), GRANT_SCHEMAS.functions, {
        description: `${describeObjectKey("a function, with its types if others have the same name: total(integer, text)")}. This includes procedures and aggregates`,
      }),
    ),
    types: t.Optional(
      t.Record(t.String(), GRANT_SCHEMAS.types, {
        description: `${describeObjectKey("a type")}. This includes domains, enumerations and ranges, but not the row types of tables`,
      }),
    ),
    columns: t.Optional(
      t.Record(t.String(), GRANT_SCHEMAS.columns, {
        description: `${describeObjectKey("a column, with its table: orders(total)")}. orders: every column of that table. A role with the privilege on the whole table does not need it here`,
      }),
    ),
    defaultPrivileges: defaultPrivilegesField("in this schema, in addition to those for all schemas"),
  },
  NO_EXTRA_PROPERTIES,
);

const databaseFields = {
  state: t.Optional(
    t.Union([t.Literal("present"), t.Literal("absent")], {
      description: "absent: the database is dropped, and no other field may be sent. Default: present",
    }),
  ),
  owner: optionalName("A role"),
  template: optionalName("The template database, used when the database is created"),
  encoding: optionalName("Used when the database is created; it cannot be changed later"),
  locale: optionalName("Used when the database is created; it cannot be changed later"),
  connectionLimit: t.Optional(t.Integer({ minimum: -1, maximum: 262_143, description: "-1: no limit" })),
  settings: t.Optional(SettingsSchema),
  extensions: t.Optional(
    t.Record(t.String(), t.Union([ExtensionSpecSchema, t.Null()]), {
      description:
        "By name. Null: the extension is dropped. Extensions that PostgreSQL does not mark as trusted need the scope admin",
    }),
  ),
  schemas: t.Optional(
    t.Record(t.String(), t.Union([SchemaSpecSchema, t.Null()]), {
      description: "By name. Null: the schema is dropped once it is empty",
    }),
  ),
  privileges: t.Optional(
    t.Record(
      t.String(),
      t.Array(t.Union([t.Literal("connect"), t.Literal("create"), t.Literal("temporary")]), { maxItems: 3 }),
      {
        description:
          "By role (`public`: every role). Each role gets exactly these privileges, so `[]` revokes them. A role that you leave out keeps what it has, and gets connect with a new grant inside the database. A database that guacamole creates gives `public` no connect, unless you list that",
      },
    ),
  ),
  defaultPrivileges: defaultPrivilegesField("in all schemas"),
  ...logicalReplicationFields,
} satisfies Record<"state" | DatabaseField, TSchema>;

export const DatabaseRequestSchema = t.Object(databaseFields, {
  ...NO_EXTRA_PROPERTIES,
  title: "DatabaseRequest",
  description: "Fields that are not sent stay as they are on the server.",
  examples: [
    // Swagger UI prefills the first example, so it names no role that a new cluster lacks.
    { connectionLimit: 100, settings: { statement_timeout: "30s" } },
    { owner: "app" },
    {
      owner: "sales",
      privileges: { public: [], app: ["connect"] },
      extensions: { hstore: { schema: "public" } },
      schemas: {
        reports: {
          owner: "sales",
          privileges: { app: ["usage"] },
          tables: { "*": { app: ["select"] }, orders: { app: ["select", "insert"] } },
          sequences: { "*": { app: ["usage"] } },
          functions: { "total(integer)": { public: [], app: ["execute"] } },
          types: { mood: { public: [], app: ["usage"] } },
          columns: { "people(name)": { support: ["select"] } },
          defaultPrivileges: { sales: { tables: { app: ["select"] } } },
        },
      },
      defaultPrivileges: { sales: { functions: { public: [] } } },
      settings: { statement_timeout: "30s" },
    },
  ],
});

export const DatabasesRequestSchema = t.Object(
  {
    databases: t.Record(t.String(), t.Union([DatabaseRequestSchema, t.Null()]), {
      description: "By name. Null: the database is no longer managed, and stays as it is on the server",
    }),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "DatabasesRequest",
    examples: [{ databases: { sales: { connectionLimit: 100 } } }],
  },
);

export const DatabaseSchema = t.Object(
  {
    name: t.String(),
    state: DeclaredStateSchema,
    reason: t.Union([t.String(), t.Null()]),
    hasUnmetWithdrawal: UnmetWithdrawalSchema,
    generation: t.Number({ description: "The version of the configuration that last changed it" }),
    wish: t.Object(databaseFields, { description: WISH_DESCRIPTION }),
  },
  { title: "Database" },
);

export const DatabasesSchema = t.Object({
  generation: t.Number(),
  drift: t.Union([t.Literal("correct"), t.Literal("report")]),
  detail: t.Union([t.String(), t.Null()], { description: "Why the state on the primary is unknown" }),
  databases: t.Array(DatabaseSchema, { maxItems: DECLARATIONS_MAX }),
  open: t.Optional(
    t.Union([t.Array(t.String()), t.Null()], {
      description:
        "The databases that every role can enter, managed or not, apart from postgres. Null if the primary does not say. Only in the answer to GET",
    }),
  ),
  corrected: t.Array(t.Object({ name: t.String(), what: t.String(), at: t.String() }), {
    description: "Manual changes that were reverted since this server became primary",
  }),
});

export type DatabaseRequest = Static<typeof DatabaseRequestSchema>;
export type DatabaseDocument = Static<typeof DatabaseSchema>;
export type DatabasesDocument = Static<typeof DatabasesSchema>;
