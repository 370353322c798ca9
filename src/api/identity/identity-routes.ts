import { identitySpecOf, providersOf } from "../../cluster/identity/identity.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import {
  ExplainTokenRequestSchema,
  type IdentityDocument,
  IdentityRequestSchema,
  IdentitySchema,
  TokenExplanationSchema,
} from "./identity-documents.ts";
import type { IdentityAuthenticator } from "./identity-gate.ts";
import { describeProvider, providersFrom } from "./identity-section.ts";

/**
 * Builds the routes that show and set the identity providers whose tokens the API accepts
 * (`roadmap/0014-identity.md`).
 */
export function identityRoutes(gate: IdentityAuthenticator) {
  return [
    read("GET /v1/access/identity-providers", {
      scope: "viewer",
      group: "api-access",
      summary: "List the trusted identity providers and their rules",
      answers: { 200: IdentitySchema },
      show: (call) => describeIdentity(call, gate),
    }),
    specChange("PUT /v1/access/identity-providers", {
      scope: "admin",
      group: "api-access",
      summary: "Trust exactly these identity providers",
      description:
        "A request with a token of theirs (`Authorization: Bearer eyJ…`) has the scopes of the rules that match. Guacamole's own tokens keep working. `keys` says why an issuer's keys could not be loaded.",
      body: IdentityRequestSchema,
      answers: { 200: IdentitySchema },
      repeatAs: "identity-providers",
      change(call) {
        const certificates = call.state.spec.identity?.clientCertificates;
        return prepareSectionChange(call, {
          identity: identitySpecOf(providersFrom(call.body.providers), certificates),
        });
      },
      async show(call) {
        // The keys are fetched first, so that the answer shows whether each provider's keys can be loaded.
        await Promise.all(providersOf(call.state.spec).map((provider) => gate.keys.refresh(provider)));
        return describeIdentity(call, gate);
      },
    }),
    read("POST /v1/access/identity-providers/explain", {
      scope: "admin",
      group: "api-access",
      summary: "Show why a signed token is accepted or refused, and its scopes",
      description: "It changes nothing. Other routes give less detail when they refuse a token.",
      body: ExplainTokenRequestSchema,
      answers: { 200: TokenExplanationSchema },
      async show({ body }) {
        const checkResult = await gate.check(body.token);
        if (!checkResult.ok) {
          const { by, why } = checkResult.error;
          return { isGood: false, provider: null, by, name: null, scopes: [], why };
        }
        const { provider, by, name, scopes } = checkResult.value;
        const isGood = scopes.length > 0;
        const why = isGood ? null : `no rule of ${provider} gives it a scope`;
        return { isGood, provider, by, name, scopes: [...scopes], why };
      },
    }),
  ];
}

function describeIdentity({ ports, state }: ClusterCall, gate: IdentityAuthenticator): IdentityDocument {
  return {
    generation: state.generation,
    answeredBy: ports.name,
    providers: providersOf(state.spec).map((provider) => {
      const { count, fetchedAtWallMs, problem } = gate.keys.statusOf(provider);
      const fetchedAt = fetchedAtWallMs === null ? null : toInstant(fetchedAtWallMs);
      return { ...describeProvider(provider), keys: { count, fetchedAt, problem } };
    }),
  };
}
