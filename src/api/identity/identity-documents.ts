import type { Static, TSchema } from "@sinclair/typebox";
import { t } from "elysia";
import { IDENTITY_DEFAULTS, type IdentityProvider, PROVIDERS_MAX } from "../../cluster/identity/identity.ts";
import { GrantedScopeSchema, NO_EXTRA_PROPERTIES, orNull, ShownScopeSchema } from "../http/schema.ts";

/** The API's schemas for the identity providers (OpenID Connect) whose tokens it accepts. */

const urlSchema = (description: string) => t.String({ minLength: 8, maxLength: 300, description });
const AlgorithmName = t.Union([
  t.Literal("RS256"),
  t.Literal("RS384"),
  t.Literal("RS512"),
  t.Literal("PS256"),
  t.Literal("PS384"),
  t.Literal("PS512"),
  t.Literal("ES256"),
  t.Literal("ES384"),
  t.Literal("ES512"),
  t.Literal("Ed25519"),
  t.Literal("EdDSA"),
]);
const LIST_ITEMS_MAX = 100;

const providerFields = {
  name: t.String({ pattern: "^[a-z0-9][a-z0-9-]{0,62}$", description: "A unique name, shown to people" }),
  issuer: urlSchema("The issuer, exactly as in its tokens (`iss`)"),
  audiences: t.Array(t.String({ minLength: 1, maxLength: 200 }), {
    minItems: 1,
    maxItems: 10,
    description: "Accepted audiences (`aud`), for example guacamole's client id. A token needs one of them",
  }),
  jwksUri: t.Optional(
    urlSchema("URL of its keys; default: from the issuer's `/.well-known/openid-configuration`"),
  ),
  caCertificate: t.Optional(
    t.String({
      maxLength: 16_000,
      description:
        "PEM: the authority that signed the provider's TLS certificate. Absent: the authorities that each member's system trusts",
    }),
  ),
  algorithms: t.Optional(
    t.Array(AlgorithmName, {
      minItems: 1,
      description: "Accepted signature algorithms",
      default: [...IDENTITY_DEFAULTS.algorithms],
    }),
  ),
  clockToleranceSeconds: t.Optional(
    t.Integer({
      minimum: 0,
      maximum: 300,
      default: IDENTITY_DEFAULTS.clockToleranceSeconds,
      description: "The accepted difference between the clocks",
    }),
  ),
  maxAgeSeconds: t.Optional(
    t.Integer({
      minimum: 60,
      maximum: 2_592_000,
      default: IDENTITY_DEFAULTS.maxAgeSeconds,
      description: "Tokens that were issued longer ago are refused, even if they have not expired",
    }),
  ),
  nameClaim: t.Optional(
    t.String({
      minLength: 1,
      maxLength: 100,
      description: "The claim that contains the person's name: `preferred_username`",
    }),
  ),
  scopes: t.Array(
    t.Object(
      {
        claim: t.String({
          minLength: 1,
          maxLength: 200,
          description: "The claim's name, or a path with dots: `groups`, `realm_access.roles`, `sub`",
        }),
        value: t.String({
          minLength: 1,
          maxLength: 300,
          description: "The claim's value, or one element of its list. `email` counts only if it is verified",
        }),
        scope: GrantedScopeSchema,
      },
      NO_EXTRA_PROPERTIES,
    ),
    {
      maxItems: LIST_ITEMS_MAX,
      description: "A token gets the scopes of all rules that match it, and no access if none does",
    },
  ),
  blockedSubjects: t.Optional(
    t.Array(t.String({ minLength: 1, maxLength: 255 }), {
      maxItems: LIST_ITEMS_MAX,
      description: "Subjects (`sub`) whose valid tokens are refused",
    }),
  ),
} satisfies Record<keyof IdentityProvider, TSchema>;

const EXAMPLE = {
  name: "corp",
  issuer: "https://id.example.org/realms/main",
  audiences: ["guacamole"],
  nameClaim: "preferred_username",
  scopes: [
    { claim: "groups", value: "dba", scope: "admin" as const },
    { claim: "groups", value: "on-call", scope: "operator" as const },
  ],
};

const ProviderRequestSchema = t.Object(providerFields, {
  ...NO_EXTRA_PROPERTIES,
  title: "IdentityProviderRequest",
  examples: [EXAMPLE],
});
export type ProviderRequest = Static<typeof ProviderRequestSchema>;

export const IdentityRequestSchema = t.Object(
  {
    providers: t.Array(ProviderRequestSchema, {
      maxItems: PROVIDERS_MAX,
      description: "The OpenID Connect providers whose tokens are accepted",
    }),
  },
  { ...NO_EXTRA_PROPERTIES, title: "IdentityRequest", examples: [{ providers: [EXAMPLE] }] },
);

export const IdentitySchema = t.Object(
  {
    generation: t.Integer(),
    answeredBy: t.String({ description: "The member that reports the state of the keys" }),
    providers: t.Array(
      t.Object({
        ...providerFields,
        keys: t.Object(
          {
            count: t.Integer({ description: "The number of known public keys" }),
            fetchedAt: orNull(t.String({ format: "date-time", description: "Null: not fetched yet" })),
            problem: orNull(t.String({ description: "Why the last attempt to fetch them failed" })),
          },
          {
            description:
              "The keys that the answering member has. Each member fetches them when it needs them",
          },
        ),
      }),
    ),
  },
  { title: "Identity" },
);
export type IdentityDocument = Static<typeof IdentitySchema>;

export const ExplainTokenRequestSchema = t.Object(
  {
    token: t.String({
      minLength: 1,
      maxLength: 16_000,
      description: "A signed token (JWT). It is not stored",
    }),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "TokenQuestion",
    examples: [{ token: "eyJhbGciOi….eyJpc3Mi….c2lnbmF0…" }],
  },
);

export const TokenExplanationSchema = t.Object(
  {
    isGood: t.Boolean({ description: "It would be accepted, with these scopes" }),
    provider: orNull(t.String()),
    by: orNull(t.String({ description: "The identity in the audit trail: `issuer#subject`" })),
    name: orNull(t.String()),
    scopes: t.Array(ShownScopeSchema),
    why: orNull(t.String({ description: "Why it would be refused" })),
  },
  { title: "TokenExplanation" },
);
export type TokenExplanationDocument = Static<typeof TokenExplanationSchema>;
