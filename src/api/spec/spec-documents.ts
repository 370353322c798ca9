/** The schemas of the API's answers about the spec and its versions. */
import { type Static, t } from "elysia";
import { orNull } from "../http/schema.ts";
import { SpecBodySchema } from "./spec-body.ts";

const SpecChangeSchema = t.Object({
  path: t.String({ description: "Keys separated by dots. A key that contains a dot is quoted" }),
  at: orNull(t.Integer({ description: "In a list: the index of the first change" })),
  before: t.Unknown({ description: "Null: it did not exist. In a list: the removed elements" }),
  after: t.Unknown({ description: "Null: it no longer exists. In a list: the added elements" }),
  absence: t.Optional(
    t.Union([t.Literal("removed"), t.Literal("undeclared")], {
      description: "Why `after` is null, in `declared`: the spec sets it to null, or no longer manages it",
    }),
  ),
});
export type SpecChangeDocument = Static<typeof SpecChangeSchema>;

const SpecVersionSchema = t.Object(
  {
    generation: t.Integer(),
    checksum: t.String({ description: "SHA-256 of this version and its parent's checksum" }),
    parent: orNull(t.String({ description: "Checksum of the previous version. Null: none is stored" })),
    at: t.String({ format: "date-time" }),
    by: t.String({ description: "A token's id, or `local`" }),
    byName: orNull(t.String()),
    reason: orNull(t.String({ description: "The reason from the header `X-Reason`" })),
    request: orNull(t.String()),
    changes: t.Array(SpecChangeSchema),
  },
  { title: "SpecVersion" },
);
export type SpecVersionDocument = Static<typeof SpecVersionSchema>;

export const SpecHistorySchema = t.Object(
  {
    generation: t.Integer({ description: "The present version" }),
    versions: t.Array(SpecVersionSchema, { description: "All stored versions, newest first" }),
    next: orNull(
      t.Integer({ description: "Send it as ?before= for the next page. Null: this is the last one" }),
    ),
    notices: t.Optional(
      t.Array(t.String(), {
        description: "After a rollback: data protections that it turned off, and other notes",
      }),
    ),
  },
  { title: "SpecHistory" },
);
export type SpecHistoryDocument = Static<typeof SpecHistorySchema>;

export const SpecAtSchema = t.Object(
  {
    generation: t.Integer(),
    spec: SpecBodySchema,
  },
  { description: "All settings of that version. Secrets are masked" },
);
export type SpecAtDocument = Static<typeof SpecAtSchema>;

export const SpecSchema = t.Object({
  generation: t.Integer({ description: "The version of the spec, for use in If-Match" }),
  spec: SpecBodySchema,
  checksum: orNull(
    t.String({ description: "Checksum of the newest version (`/v1/spec/history`). Null: none is stored" }),
  ),
  members: t.Array(
    t.Object({
      name: t.String(),
      state: t.Union(
        [t.Literal("in-force"), t.Literal("behind"), t.Literal("different"), t.Literal("unknown")],
        {
          description:
            "Poll until it is `in-force`: applied (`/v1/parameters` shows pending restarts). `behind`: not applied yet. `different`: the member has another version with the same number. `unknown`: the member does not report it",
        },
      ),
      generation: orNull(
        t.Integer({ description: "The version that the member has applied. Null: unknown" }),
      ),
    }),
    { description: "The version on each member, as it reports it" },
  ),
});
export type SpecDocument = Static<typeof SpecSchema>;

export const SpecAppliedSchema = t.Object(
  {
    generation: t.Integer({
      description: "The spec's new version, or in a dry run the one that was checked",
    }),
    isDryRun: t.Boolean(),
    changes: t.Array(SpecChangeSchema, { description: "The differences. Empty if nothing changes" }),
    notices: t.Array(t.String(), {
      description: "The data protections that the change turns off, and its delayed effects",
    }),
    tried: t.Array(t.Object({ member: t.String(), isGood: t.Boolean(), detail: t.String() }), {
      description:
        "The members whose PostgreSQL checked the pg_hba.conf rules. Empty: the rules are the same",
    }),
  },
  { title: "SpecApplied" },
);
export type SpecAppliedDocument = Static<typeof SpecAppliedSchema>;

export const SpecDiffSchema = t.Object(
  { from: t.Integer(), to: t.Integer(), changes: t.Array(SpecChangeSchema) },
  { title: "SpecDiff" },
);
export type SpecDiffDocument = Static<typeof SpecDiffSchema>;

export const SpecBlameSchema = t.Object(
  {
    generation: t.Integer(),
    values: t.Array(
      t.Object({
        path: t.String(),
        value: t.Unknown(),
        generation: orNull(
          t.Integer({
            description: "The version that set it. Null: older than the oldest stored version",
          }),
        ),
        at: orNull(t.String({ format: "date-time" })),
        by: orNull(t.String()),
        reason: orNull(t.String()),
      }),
    ),
    untold: t.Integer({ description: "How many more values there are" }),
  },
  { title: "SpecBlame" },
);
export type SpecBlameDocument = Static<typeof SpecBlameSchema>;
