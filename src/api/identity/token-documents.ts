/** The API's schemas for guacamole's own API tokens. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, NO_EXTRA_PROPERTIES, orNull, ScopeSchema, ShownScopeSchema } from "../http/schema.ts";

export const SECONDS_PER_YEAR = 366 * 24 * 3600;

export const TokenRequestSchema = t.Object(
  {
    scope: ScopeSchema,
    name: t.Optional(
      t.String({
        pattern: "^[A-Za-z0-9][A-Za-z0-9@._-]{0,62}$",
        description: "Who or what uses the token. Unique among the tokens that have not expired",
      }),
    ),
    expiresIn: t.Optional(
      t.Integer({
        minimum: 60,
        maximum: 10 * SECONDS_PER_YEAR,
        description: "Seconds from now. Without this and `expiresAt` the token does not expire",
      }),
    ),
    expiresAt: t.Optional(instant),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "TokenRequest",
    examples: [
      { name: "grafana", scope: "health" },
      { name: "ann", scope: "operator", expiresIn: 2_592_000 },
    ],
  },
);

export const tokenFields = {
  id: t.String(),
  name: orNull(t.String()),
  scope: ShownScopeSchema,
  createdAt: instant,
  by: orNull(t.String({ description: "Who created it: a token's id, or `local`. Null: unknown" })),
  expiresAt: orNull(instant),
};

export const TokenSchema = t.Object(
  {
    ...tokenFields,
    isExpired: t.Boolean(),
    lastUsedAt: orNull(
      t.String({
        format: "date-time",
        description: "Its last use, up to an hour behind if another member got the request. Null if unknown",
      }),
    ),
  },
  { title: "Token" },
);

export type TokenDocument = Static<typeof TokenSchema>;

export const NewTokenSchema = t.Object(
  { ...tokenFields, token: t.String({ description: "Shown only now, and not stored" }) },
  { title: "NewToken" },
);

export type NewTokenDocument = Static<typeof NewTokenSchema>;
