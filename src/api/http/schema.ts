/** Parts that several schemas share. */
import { t } from "elysia";

export const closed = { additionalProperties: false } as const;

/** For text that is written to one line of a log. */
export const ONE_LINE = "^[^\\u0000-\\u001f\\u007f]+$";

export const orNull = <T extends Parameters<typeof t.Union>[0][number]>(schema: T) =>
  t.Union([schema, t.Null()]);

export const instant = t.String({ format: "date-time", description: "ISO 8601, UTC" });

export const memberName = t.String({ pattern: "^[a-z][a-z0-9_-]{0,39}$", description: "Name of a member" });

const scopes = (options: { readonly description: string }) =>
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

export const ScopeWord = scopes({ description: "The scope that the rule gives" });

export const ScopeSchema = scopes({
  description:
    "health: metrics. viewer: all reads except secrets and permissions. operator: the cluster. access: who may connect to PostgreSQL. dba: operator and access. admin: everything",
});

export const EmptyRequestSchema = t.Object({}, { ...closed, title: "EmptyRequest", examples: [{}] });

/** The parameter of paths that name a member. */
export const MEMBER_PARAM = { name: t.String({ description: "Name of a member", examples: ["m2"] }) };

/** An option in a query. */
export const queryFlag = (description: string) =>
  t.Optional(t.Union([t.Literal("true"), t.Literal("false")], { description }));
