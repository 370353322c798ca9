/** Building blocks that several API schemas share. */
import { t } from "elysia";

/** Schema options that reject any property which the schema does not list. */
export const NO_EXTRA_PROPERTIES = { additionalProperties: false } as const;

/** Schema options for a list of values that no release may extend, because the OpenAPI document keeps it closed. */
export const COMPLETE_LIST = { isComplete: true } as const;

/** The pattern of a text without control characters, which can be written to one line of a log. */
export const ONE_LINE = "^[^\\u0000-\\u001f\\u007f]+$";

export const orNull = <T extends Parameters<typeof t.Union>[0][number]>(schema: T) =>
  t.Union([schema, t.Null()]);

/**
 * Returns the schema of a text in an answer whose values grow with releases. It stays a plain string for a
 * generated client, which therefore accepts a later value.
 */
export const growingText = (values: readonly string[], description: string) =>
  t.String({ description, "x-extensible-enum": values });

/** Returns a description, followed by a Markdown list of values with their meanings. */
export const withMeanings = (description: string, meanings: Readonly<Record<string, string>>): string =>
  [
    `${description}\n`,
    ...Object.entries(meanings).map(([value, meaning]) => `- \`${value}\`: ${meaning}`),
  ].join("\n");

export const instant = t.String({ format: "date-time", description: "ISO 8601, UTC" });

export const memberName = t.String({ pattern: "^[a-z][a-z0-9_-]{0,39}$", description: "Name of a member" });

const scopeUnion = (options: { readonly description: string }) =>
  t.Union(
    [
      t.Literal("health"),
      t.Literal("viewer"),
      t.Literal("operator"),
      t.Literal("access"),
      t.Literal("dba"),
      t.Literal("admin"),
    ],
    options,
  );

export const GrantedScopeSchema = scopeUnion({ description: "The scope that the rule gives" });

export const ScopeSchema = scopeUnion({
  description:
    "health: metrics. viewer: all reads except secrets and permissions. operator: the cluster. access: who may connect to PostgreSQL. dba: operator and access. admin: everything",
});

/** A scope in an answer. Releases have added scopes, so a generated client has to accept any text. */
export const ShownScopeSchema = t.Union([ScopeSchema, t.String()]);

export const EmptyRequestSchema = t.Object(
  {},
  { ...NO_EXTRA_PROPERTIES, title: "EmptyRequest", examples: [{}] },
);

/** The `name` parameter of the paths that refer to a member. */
export const MEMBER_PARAM = { name: t.String({ description: "Name of a member", examples: ["m2"] }) };

/** Returns the schema of an optional query parameter that is `true` or `false`. */
export const queryFlag = (description: string) =>
  t.Optional(t.Union([t.Literal("true"), t.Literal("false")], { description }));
