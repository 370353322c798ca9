import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import { CERTIFICATE_ATTRIBUTES, type ClientCertificates } from "../../cluster/identity/identity.ts";
import { GrantedScopeSchema, NO_EXTRA_PROPERTIES } from "../http/schema.ts";

/** The API's schemas for the client certificates that it accepts in place of a token. */

const [CN, O, OU, EMAIL, DNS, URI, SHA256] = CERTIFICATE_ATTRIBUTES;
const RULES_MAX = 100;
const BLOCKED_CERTIFICATES_MAX = 1_000;

const RuleSchema = t.Object(
  {
    attribute: t.Union(
      [
        t.Literal(CN),
        t.Literal(O),
        t.Literal(OU),
        t.Literal(EMAIL),
        t.Literal(DNS),
        t.Literal(URI),
        t.Literal(SHA256),
      ],
      {
        description:
          "Of the subject: `cn`, `o`, `ou`. Of the alternative names: `email`, `dns`, `uri` (for example a SPIFFE id). `sha256`: one single certificate",
      },
    ),
    value: t.String({ minLength: 1, maxLength: 300, description: "The exact value" }),
    scope: GrantedScopeSchema,
  },
  NO_EXTRA_PROPERTIES,
);

const settingsFields = {
  authorities: t.String({
    minLength: 1,
    maxLength: 32_000,
    description: "PEM: one or more certificates of the authorities that sign accepted client certificates",
  }),
  scopes: t.Array(RuleSchema, {
    maxItems: RULES_MAX,
    description: "A certificate gets the scopes of all rules that match it, and no access if none does",
  }),
  blocked: t.Optional(
    t.Array(t.String({ pattern: "^[0-9a-f]{64}$" }), {
      maxItems: BLOCKED_CERTIFICATES_MAX,
      description: "SHA-256 of valid certificates that are refused (DER, hexadecimal)",
    }),
  ),
} satisfies Record<keyof ClientCertificates, TSchema>;

export const CLIENT_CERTIFICATES_EXAMPLE = {
  authorities: "-----BEGIN CERTIFICATE-----\nMIIB…\n-----END CERTIFICATE-----\n",
  scopes: [
    { attribute: "ou" as const, value: "dba", scope: "admin" as const },
    { attribute: "uri" as const, value: "spiffe://example.org/ci", scope: "operator" as const },
  ],
};

export const ClientCertificatesRequestSchema = t.Object(settingsFields, {
  ...NO_EXTRA_PROPERTIES,
  title: "ClientCertificatesRequest",
  description: "The client certificates that the API accepts in place of a token",
  examples: [CLIENT_CERTIFICATES_EXAMPLE],
});
export type ClientCertificatesRequest = Static<typeof ClientCertificatesRequestSchema>;

export const ClientCertificatesSchema = t.Object(
  {
    generation: t.Integer(),
    answeredBy: t.String({ description: "The member that reports `port` and `problem`" }),
    port: t.Union([t.Integer(), t.Null()], {
      description:
        "The port on which that member accepts client certificates (`[api] certificate-listen`). Null: none",
    }),
    problem: t.Union([t.String(), t.Null()], { description: "Why it does not listen" }),
    wanted: t.Union([t.Object(settingsFields), t.Null()], {
      description: "Null: no client certificates are accepted",
    }),
    authorities: t.Array(
      t.Object({ subject: t.String(), sha256: t.String(), expiresAt: t.String({ format: "date-time" }) }),
    ),
  },
  { title: "ClientCertificates" },
);
export type ClientCertificatesDocument = Static<typeof ClientCertificatesSchema>;
