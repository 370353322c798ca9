/** The API's schemas for the cluster's certificate authority (CA) and its replacement. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { NO_EXTRA_PROPERTIES } from "../http/schema.ts";

const fingerprint = t.String({ description: "SHA-256 of a certificate (DER), hexadecimal" });

const TrustedAuthoritySchema = t.Object(
  {
    fingerprint,
    isSigning: t.Boolean({ description: "It signs the members' certificates. Otherwise it is only trusted" }),
    endsAt: t.Union([t.String({ format: "date-time" }), t.Null()]),
    certificatePem: t.String(),
  },
  { title: "TrustedAuthority" },
);

const AuthorityChangeSchema = t.Object(
  {
    operation: t.String({ description: "The id of the operation" }),
    step: t.Union([t.Literal("trust"), t.Literal("sign")], {
      description:
        "`trust`: every member must trust both authorities. `sign`: every member must get a certificate of the authority that signs now",
    }),
    isHeld: t.Boolean({ description: "The next step waits for `resume`" }),
    isGoingBack: t.Boolean({
      description: "It was cancelled after certificates had been signed, and is being reversed",
    }),
    members: t.Array(
      t.Object({
        member: t.String(),
        trusted: t.Array(fingerprint),
        issuer: t.Union([fingerprint, t.Null()], {
          description: "The authority that signed the member's certificate. Null: unknown",
        }),
        waitsFor: t.Union([t.String(), t.Null()], {
          description: "Why the next step waits for this member. Null: it does not",
        }),
      }),
    ),
    endingRoleCertificates: t.Array(
      t.Object({ role: t.String(), serial: t.String(), expiresAt: t.String({ format: "date-time" }) }),
      {
        description:
          "Role certificates of the authority that will be removed. They stop working then. While the change is held and every member trusts both, new ones are signed by the authority that stays",
      },
    ),
  },
  { title: "AuthorityChange" },
);

export const AuthoritySchema = t.Object(
  {
    fingerprint: t.String({
      description: "The fingerprint of the authority that signs. Join tokens contain it",
    }),
    trusted: t.Array(TrustedAuthoritySchema),
    rolesToRenew: t.Optional(
      t.Array(t.String(), {
        description: "Roles whose newest certificate stops working when the authority is replaced",
      }),
    ),
    rolesToRenewIfCancelled: t.Optional(
      t.Array(t.String(), {
        description: "Roles whose newest certificate stops working if the replacement is cancelled",
      }),
    ),
    change: t.Union([AuthorityChangeSchema, t.Null()]),
  },
  { title: "Authority" },
);
export type AuthorityDocument = Static<typeof AuthoritySchema>;

export const AuthorityRequestSchema = t.Object(
  {
    hold: t.Optional(
      t.Boolean({
        default: false,
        description:
          "Do not sign with the new authority before `resume`. Clients that trust only the old one get time to receive its certificate",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "AuthorityRequest", examples: [{}, { hold: true }] },
);
