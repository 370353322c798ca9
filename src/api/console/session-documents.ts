/** Schemas of the console's links and sessions. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";

const scope = t.Union([t.Literal("viewer"), t.Literal("operator")], {
  description: "`operator` if the caller has that scope and the link is not read-only",
});

export const LinkRequestSchema = t.Object(
  { isReadOnly: t.Optional(t.Boolean({ description: "The session may only read" })) },
  { ...NO_EXTRA_PROPERTIES, title: "ConsoleLinkRequest", examples: [{}, { isReadOnly: true }] },
);

export const LinkSchema = t.Object(
  {
    url: t.String({ description: "Signs in once. Shown only now, and not stored" }),
    member: t.String({ description: "The only member that knows the link" }),
    scope,
    expiresAt: instant,
  },
  { title: "ConsoleLink" },
);

export type LinkDocument = Static<typeof LinkSchema>;

export const RedeemRequestSchema = t.Object(
  { code: t.String({ maxLength: 500, description: "The text after `#code=` in a link" }) },
  { ...NO_EXTRA_PROPERTIES, title: "RedeemLinkRequest", examples: [{ code: "gcm_link.m1.…" }] },
);

export const SessionSchema = t.Object(
  {
    ticket: t.String({ description: "Send it like a token: `Authorization: Bearer gcm_ticket.…`" }),
    expiresAt: t.String({ format: "date-time", description: "The end of this ticket" }),
    endsAt: t.String({ format: "date-time", description: "The end of the session" }),
    by: t.String({ description: "The caller behind the session, as in the audit trail" }),
    name: orNull(t.String({ description: "The name of the token or of the person" })),
    scope,
  },
  { title: "ConsoleSession" },
);

export type SessionDocument = Static<typeof SessionSchema>;

export const SignOutSchema = t.Object(
  {
    isKnownToAll: t.Boolean({
      description: "The sign-out applies on all members. If false, it may apply only here, until a restart",
    }),
  },
  { title: "ConsoleSignOut" },
);

export type SignOutDocument = Static<typeof SignOutSchema>;
