/** The API's schemas for publications, subscriptions and logical replication slots. */
import { type Static, t } from "elysia";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { DeclaredStateSchema } from "../roles/role-documents.ts";

const nameSchema = (description: string) => t.String({ minLength: 1, maxLength: 200, description });

const PublishedTableSchema = t.Object(
  {
    columns: t.Optional(
      t.Array(nameSchema("A column"), { description: "Only these columns. Absent: all of them" }),
    ),
    where: t.Optional(
      t.String({
        maxLength: 4_000,
        description: "Only rows that match this SQL condition. Absent: all of them",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "PublishedTable" },
);

export const PublicationRequestSchema = t.Object(
  {
    allTables: t.Optional(t.Boolean({ description: "Every table of the database, present and future" })),
    schemas: t.Optional(
      t.Array(nameSchema("A schema"), { description: "Every table of these schemas, present and future" }),
    ),
    tables: t.Optional(
      t.Record(t.String(), t.Record(t.String(), PublishedTableSchema), {
        description: "By schema, and then by table",
      }),
    ),
    operations: t.Optional(
      t.Array(
        t.Union([t.Literal("insert"), t.Literal("update"), t.Literal("delete"), t.Literal("truncate")]),
        {
          description: "Which changes are published. Absent: all of them",
        },
      ),
    ),
    viaRoot: t.Optional(
      t.Boolean({ description: "Changes of partitions are published as changes of the partitioned table" }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "PublicationRequest",
    examples: [
      { tables: { public: { orders: {}, customers: { columns: ["id", "name"], where: "id > 1000" } } } },
    ],
  },
);

export const SubscriptionRequestSchema = t.Object(
  {
    source: t.Object(
      {
        hosts: t.Optional(
          t.Array(t.String({ maxLength: 300, examples: ["10.1.0.1:5432"] }), {
            maxItems: 20,
            description:
              "host:port of each server of the publisher. The one that takes writes is used. Absent: another database of this cluster",
          }),
        ),
        database: nameSchema("The publisher's database"),
        user: t.Optional(
          nameSchema("A role of the publisher with the attribute REPLICATION. Needed with `hosts`"),
        ),
        tls: t.Optional(
          t.Union([t.Literal("disable"), t.Literal("require"), t.Literal("verify-full")], {
            description:
              "verify-full: its certificate must be of an authority that the host trusts. Default: require",
          }),
        ),
        caFile: t.Optional(
          t.String({
            maxLength: 1_000,
            description: "With verify-full: the publisher's CA, as a PEM file at this path on each host",
          }),
        ),
      },
      { ...NO_EXTRA_PROPERTIES, description: "Where the changes come from" },
    ),
    password: t.Optional(
      t.String({
        maxLength: 500,
        description:
          "The password of `source.user`. PostgreSQL stores it; it is never shown. ***: keep the current one",
      }),
    ),
    publications: t.Array(nameSchema("A publication of the publisher"), {
      minItems: 1,
      description: "The publisher's publications that it receives",
    }),
    isEnabled: t.Optional(
      t.Boolean({ description: "false: it is paused, and the publisher keeps WAL for it" }),
    ),
    copiesData: t.Optional(
      t.Boolean({ description: "Whether rows that exist when it is created are copied. Default: true" }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "SubscriptionRequest",
    examples: [
      {
        source: { hosts: ["10.1.0.1:5432", "10.1.0.2:5432"], database: "sales", user: "reader" },
        password: "only-for-the-example",
        publications: ["orders"],
      },
    ],
  },
);

export const LogicalSlotRequestSchema = t.Object(
  {
    plugin: t.Optional(
      t.String({
        maxLength: 63,
        examples: ["pgoutput"],
        description: "The output plugin. Default: pgoutput",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "LogicalSlotRequest" },
);

const byNameDescription = (what: string) => `By name. Null: the ${what} is dropped`;
const entriesSchema = <S extends Parameters<typeof t.Union>[0][number]>(schema: S, what: string) =>
  t.Optional(t.Record(t.String(), t.Union([schema, t.Null()]), { description: byNameDescription(what) }));

/** The fields of a declared database that are about logical replication. */
export const logicalReplicationFields = {
  publications: entriesSchema(PublicationRequestSchema, "publication"),
  subscriptions: entriesSchema(SubscriptionRequestSchema, "subscription"),
  logicalSlots: entriesSchema(LogicalSlotRequestSchema, "slot"),
};

/** The fields that show whether a declaration is in effect on the primary. */
const declarationStateFields = {
  state: DeclaredStateSchema,
  reason: orNull(t.String()),
  generation: t.Number({ description: "The version of the configuration that last changed its database" }),
};

export const PublicationSchema = t.Object(
  {
    database: t.String(),
    name: t.String(),
    ...declarationStateFields,
    wish: orNull(PublicationRequestSchema),
    notices: t.Optional(
      t.Array(t.String(), {
        description:
          "Only from a dry run: the tables that would refuse UPDATE or DELETE, and what subscribers would lack",
      }),
    ),
  },
  { title: "Publication" },
);

export const SubscriptionSchema = t.Object(
  {
    database: t.String(),
    name: t.String(),
    ...declarationStateFields,
    wish: orNull(SubscriptionRequestSchema),
    isPausedByRestore: t.Optional(
      t.Boolean({ description: "A restore has paused it until it is resumed, whatever `wish` says" }),
    ),
    now: orNull(
      t.Object(
        {
          slot: orNull(t.String({ description: "Its slot on the publisher" })),
          stall: t.Optional(
            t.String({ description: "Why it makes no progress. Absent: it is not known to stall" }),
          ),
          isRunning: t.Boolean({ description: "It is connected to its publisher" }),
          tables: t.Number(),
          copying: t.Number({ description: "Tables whose rows are still being copied" }),
          behindBytes: orNull(
            t.Number({
              description:
                "The publisher's WAL that it has not confirmed. Null: the publisher does not answer, or does not have its slot",
            }),
          ),
          heardAt: orNull(t.String({ description: "When the publisher was last heard" })),
          errors: t.Number({
            description: "How often changes could not be stored. PostgreSQL's log says why",
          }),
          conflicts: orNull(
            t.Number({
              description: "The number of replication conflicts. Null before PostgreSQL 18",
            }),
          ),
        },
        {
          description: "Its state on the primary. Null if it is missing, or the primary does not answer",
        },
      ),
    ),
  },
  { title: "Subscription" },
);

export const LogicalSlotSchema = t.Object(
  {
    database: t.String(),
    name: t.String(),
    isDeclared: t.Boolean({
      description: "false: it is being dropped, or guacamole leaves a slot of this name alone",
    }),
    state: declarationStateFields.state,
    reason: declarationStateFields.reason,
    wish: t.Optional(orNull(LogicalSlotRequestSchema)),
  },
  { title: "LogicalSlot" },
);

export const ConsumerSchema = t.Object(
  {
    slot: t.String(),
    database: t.String(),
    isDeclared: t.Boolean({ description: "It was added with guacamole" }),
    isActive: t.Boolean({ description: "Somebody receives changes through it" }),
    members: t.Array(
      t.Object({
        member: t.String(),
        canContinue: t.Boolean({ description: "The consumer could continue there without a gap" }),
      }),
      { description: "The standbys" },
    ),
    problem: orNull(t.String({ description: "Why no standby has a copy, or what the consumer has lost" })),
  },
  {
    title: "Consumer",
    description: "A logical replication slot on the primary, and where its consumer could continue",
  },
);

export type PublicationRequest = Static<typeof PublicationRequestSchema>;
export type SubscriptionRequest = Static<typeof SubscriptionRequestSchema>;
export type PublicationDocument = Static<typeof PublicationSchema>;
export type SubscriptionDocument = Static<typeof SubscriptionSchema>;
export type ConsumerDocument = Static<typeof ConsumerSchema>;
