/**
 * Declares the spec's section `identity`, which holds the identity providers and the accepted client
 * certificates.
 */
import { X509Certificate } from "node:crypto";
import { t } from "elysia";
import {
  type ClientCertificates,
  extractPemCertificates,
  IDENTITY_DEFAULTS,
  type IdentityProvider,
  identitySpecOf,
  PEM_CERTIFICATES,
  validateProviders,
} from "../../cluster/identity/identity.ts";
import { invalidField } from "../http/problem.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { section } from "../spec/section.ts";
import {
  type ClientCertificatesRequest,
  ClientCertificatesRequestSchema,
} from "./client-certificate-documents.ts";
import { IdentityRequestSchema, type ProviderRequest } from "./identity-documents.ts";

export const identity = section("identity", {
  scope: "admin",
  schema: orNull(
    t.Object(
      {
        providers: IdentityRequestSchema.properties.providers,
        clientCertificates: t.Optional(ClientCertificatesRequestSchema),
      },
      {
        ...NO_EXTRA_PROPERTIES,
        description: "Identity providers and authorities whose tokens and certificates the API accepts",
      },
    ),
  ),
  defaultToShow: () => ({ providers: [] }),
  show: ({ providers, clientCertificates }) => ({
    providers: providers.map(describeProvider),
    ...(clientCertificates && { clientCertificates: describeClientCertificates(clientCertificates) }),
  }),
  read: ({ providers, clientCertificates }) =>
    identitySpecOf(
      providersFrom(providers),
      clientCertificates && clientCertificatesFrom(clientCertificates),
    ),
});

/**
 * Converts the providers of a request into the form that is stored.
 *
 * @throws {ApiProblem} 422 for a URL that keys cannot be fetched from, and for two providers with the same
 * issuer.
 */
export function providersFrom(requests: readonly ProviderRequest[]): readonly IdentityProvider[] {
  const providers = requests.map(asProvider);
  const invalid = validateProviders(providers);
  if (invalid === null) return providers;
  throw invalidField(invalid.field, invalid.flaw, "Nothing was changed.");
}

function asProvider(request: ProviderRequest): IdentityProvider {
  const { audiences, algorithms, scopes, blockedSubjects = [], caCertificate, ...rest } = request;
  return {
    ...IDENTITY_DEFAULTS,
    ...rest,
    audiences: [...new Set(audiences)],
    algorithms: [...new Set(algorithms ?? IDENTITY_DEFAULTS.algorithms)],
    scopes,
    ...(caCertificate === undefined ? {} : { caCertificate: extractPemCertificates(caCertificate) }),
    ...(blockedSubjects.length === 0 ? {} : { blockedSubjects: [...new Set(blockedSubjects)] }),
  };
}

/** Converts a stored provider into the form that a client can send back in a request. */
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

/**
 * Converts the client certificate settings of a request into the form that is stored.
 *
 * @throws {ApiProblem} 422 if a certificate cannot be parsed, or is not a CA certificate.
 */
export function clientCertificatesFrom({
  authorities: pems,
  scopes,
  blocked = [],
}: ClientCertificatesRequest): ClientCertificates {
  const authorities = extractPemCertificates(pems);
  const problem = validateAuthorities(authorities);
  if (problem !== null) throw invalidField("authorities", problem, "Nothing was changed.");
  return {
    authorities,
    scopes,
    ...(blocked.length === 0 ? {} : { blocked: [...new Set(blocked)] }),
  };
}

/** Converts the stored client certificate settings into the form that a client can send back in a request. */
export function describeClientCertificates({
  authorities,
  scopes,
  blocked,
}: ClientCertificates): ClientCertificatesRequest {
  return {
    authorities,
    scopes: scopes.map((rule) => ({ ...rule })),
    ...(blocked === undefined ? {} : { blocked: [...blocked] }),
  };
}

function validateAuthorities(pems: string): string | null {
  if (!PEM_CERTIFICATES.test(pems)) return "must be one or more certificates in PEM, and nothing else";
  try {
    const nonAuthority = certificatesOf(pems).find(({ ca }) => !ca);
    return nonAuthority === undefined
      ? null
      : `'${subjectOf(nonAuthority)}' is not a CA certificate: it cannot sign others`;
  } catch {
    return "one of them is not a valid certificate";
  }
}

export function certificatesOf(pems: string): readonly X509Certificate[] {
  return pems
    .split(/(?<=-----END CERTIFICATE-----)/)
    .filter((each) => each.trim() !== "")
    .map((each) => new X509Certificate(each));
}

export function subjectOf({ subject }: X509Certificate): string {
  return (subject ?? "").replaceAll("\n", ", ");
}
