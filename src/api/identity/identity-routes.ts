import { Elysia } from "elysia";
import {
  IDENTITY_DEFAULTS,
  type IdentityProvider,
  identityWith,
  plainCertificates,
  providersOf,
  validateProviders,
} from "../../cluster/identity/identity.ts";
import type { ClusterSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { changeIdentity } from "./change-identity.ts";
import {
  type IdentityDocument,
  IdentityRequestSchema,
  IdentitySchema,
  type ProviderRequest,
  type TokenExplanationDocument,
  TokenExplanationSchema,
  TokenQuestionSchema,
} from "./identity-documents.ts";
import type { IdentityGate } from "./identity-gate.ts";

const PATH = "/v1/access/identity-providers";

/** The identity providers whose tokens the API accepts (`roadmap/0014-identity.md`). */
export function identityRoutes(ports: ApiPorts, gate: IdentityGate) {
  return new Elysia({ normalize: false })
    .get(
      PATH,
      async ({ query, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeIdentity(ports, snapshot, gate);
      },
      {
        query: consistencyQuery,
        response: { 200: IdentitySchema },
        detail: describeRoute("viewer", "api-access", "List the trusted identity providers and their rules"),
      },
    )
    .put(
      PATH,
      async ({ body, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: "identity-providers" };
        const providers = providersFrom(body.providers);
        const snapshot = await changeIdentity(ports, asked, ({ identity }) =>
          identityWith(providers, identity?.clientCertificates),
        );
        // The answer says whether the providers' keys can be fetched.
        await Promise.all(providersOf(snapshot.state.spec).map((provider) => gate.keys.look(provider)));
        set.headers["etag"] = etagOf(snapshot.state);
        return describeIdentity(ports, snapshot, gate);
      },
      {
        body: IdentityRequestSchema,
        headers: specChangeHeaders,
        response: { 200: IdentitySchema },
        detail: describeRoute(
          "admin",
          "api-access",
          "Trust exactly these identity providers",
          "A request with a token of theirs (`Authorization: Bearer eyJ…`) has the scopes of the rules that match. Guacamole's own tokens keep working. `keys` says why an issuer's keys could not be loaded.",
        ),
      },
    )
    .post(
      `${PATH}/explain`,
      async ({ body }): Promise<TokenExplanationDocument> => {
        const found = await gate.check(body.token);
        if (!found.ok) {
          const { by, why } = found.error;
          return { isGood: false, provider: null, by, name: null, scopes: [], why };
        }
        const { provider, by, name, scopes } = found.value;
        const isGood = scopes.length > 0;
        const why = isGood ? null : `no rule of ${provider} gives it a scope`;
        return { isGood, provider, by, name, scopes: [...scopes], why };
      },
      {
        body: TokenQuestionSchema,
        response: { 200: TokenExplanationSchema },
        detail: describeRoute(
          "admin",
          "api-access",
          "Show why a signed token is accepted or refused, and its scopes",
          "Other routes tell clients less. It changes nothing.",
        ),
      },
    );
}

/**
 * The request in the form that is stored.
 *
 * @throws {ApiProblem} 422 for a URL that keys cannot be fetched from, and for two providers with the same issuer.
 */
export function providersFrom(requests: readonly ProviderRequest[]): readonly IdentityProvider[] {
  const providers = requests.map(asProvider);
  const wrong = validateProviders(providers);
  if (wrong === null) return providers;
  const { field, flaw } = wrong;
  throw new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: ${flaw}. Nothing was changed.`,
    errors: [{ field, message: flaw }],
  });
}

function asProvider(request: ProviderRequest): IdentityProvider {
  const { audiences, algorithms, scopes, blockedSubjects = [], caCertificate, ...rest } = request;
  return {
    ...IDENTITY_DEFAULTS,
    ...rest,
    audiences: [...new Set(audiences)],
    algorithms: [...new Set(algorithms ?? IDENTITY_DEFAULTS.algorithms)],
    scopes,
    ...(caCertificate === undefined ? {} : { caCertificate: plainCertificates(caCertificate) }),
    ...(blockedSubjects.length === 0 ? {} : { blockedSubjects: [...new Set(blockedSubjects)] }),
  };
}

/** In the form that a request can send back. */
export function describeProvider(provider: IdentityProvider): ProviderRequest {
  const { audiences, algorithms, scopes, blockedSubjects, ...rest } = provider;
  return {
    ...rest,
    audiences: [...audiences],
    algorithms: [...algorithms],
    scopes: scopes.map((rule) => ({ ...rule })),
    ...(blockedSubjects === undefined ? {} : { blockedSubjects: [...blockedSubjects] }),
  };
}

function describeIdentity(ports: ApiPorts, { state }: ClusterSnapshot, gate: IdentityGate): IdentityDocument {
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
