/** Building blocks that several API schemas share. */
import { t } from "elysia";

/** Schema options that reject any property which the schema does not list. */
export const NO_EXTRA_PROPERTIES = { additionalProperties: false } as const;

/** The pattern of a text without control characters, which can be written to one line of a log. */
export const ONE_LINE = "^[^\\u0000-\\u001f\\u007f]+$";

export const orNull = <T extends Parameters<typeof t.Union>[0][number]>(schema: T) =>
  t.Union([schema, t.Null()]);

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

export const EmptyRequestSchema = t.Object(
  {},
  { ...NO_EXTRA_PROPERTIES, title: "EmptyRequest", examples: [{}] },
);

/** The `name` parameter of the paths that refer to a member. */
export const MEMBER_PARAM = { name: t.String({ description: "Name of a member", examples: ["m2"] }) };

/** Returns the schema of an optional query parameter that is `true` or `false`. */
export const queryFlag = (description: string) =>
  t.Optional(t.Union([t.Literal("true"), t.Literal("false")], { description }));
