import { X509Certificate } from "node:crypto";
import {
  type ClientCertificates,
  identityWith,
  PEM_CERTIFICATES,
  plainCertificates,
  providersOf,
} from "../../cluster/identity/identity.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { invalidField } from "../http/problem.ts";
import { changeIdentity } from "./change-identity.ts";
import {
  type ClientCertificatesDocument,
  type ClientCertificatesRequest,
  ClientCertificatesRequestSchema,
  ClientCertificatesSchema,
} from "./client-certificate-documents.ts";

/** Which TLS client certificates the API accepts (`roadmap/0014-identity.md`). */
export const clientCertificateRoutes = [
  read("GET /v1/access/client-certificates", {
    scope: "viewer",
    group: "api-access",
    summary: "Show which client certificates are accepted, and their scopes",
    answers: { 200: ClientCertificatesSchema },
    show: describe,
  }),
  specChange("PUT /v1/access/client-certificates", {
    scope: "admin",
    group: "api-access",
    summary: "Accept client certificates of exactly these authorities",
    description:
      "A member accepts them on a port of its own (`[api] certificate-listen`). A request without a token has the scopes of the rules that match the certificate; a request with a token has the token's. Each change of the authorities ends the open connections.",
    body: ClientCertificatesRequestSchema,
    answers: { 200: ClientCertificatesSchema },
    repeatAs: "client-certificates",
    change: ({ state, body }) =>
      changeIdentity(state, identityWith(providersOf(state.spec), clientCertificatesFrom(body))),
    show: describe,
  }),
  specChange("DELETE /v1/access/client-certificates", {
    scope: "admin",
    group: "api-access",
    summary: "Accept no client certificates",
    answers: { 200: ClientCertificatesSchema },
    repeatAs: "client-certificates",
    change: ({ state }) => changeIdentity(state, identityWith(providersOf(state.spec), undefined)),
    show: describe,
  }),
];

/**
 * The request in the form that is stored.
 *
 * @throws {ApiProblem} 422 if a certificate cannot be read, or does not belong to a CA.
 */
export function clientCertificatesFrom({
  authorities: pems,
  scopes,
  blocked = [],
}: ClientCertificatesRequest): ClientCertificates {
  const authorities = plainCertificates(pems);
  const flaw = validateAuthorities(authorities);
  if (flaw !== null) throw invalidField("authorities", flaw, "Nothing was changed.");
  return {
    authorities,
    scopes,
    ...(blocked.length === 0 ? {} : { blocked: [...new Set(blocked)] }),
  };
}

/** In the form that a request can send back. */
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
    const other = certificatesOf(pems).find(({ ca }) => !ca);
    return other === undefined
      ? null
      : `'${subjectOf(other)}' is not a CA certificate: it cannot sign others`;
  } catch {
    return "one of them is not a valid certificate";
  }
}

function certificatesOf(pems: string): readonly X509Certificate[] {
  return pems
    .split(/(?<=-----END CERTIFICATE-----)/)
    .filter((each) => each.trim() !== "")
    .map((each) => new X509Certificate(each));
}

function subjectOf({ subject }: X509Certificate): string {
  return (subject ?? "").replaceAll("\n", ", ");
}

function describe({ ports, state }: ClusterCall): ClientCertificatesDocument {
  const present = state.spec.identity?.clientCertificates;
  return {
    generation: state.generation,
    answeredBy: ports.name,
    ...ports.certificateListener(),
    wanted: present === undefined ? null : describeClientCertificates(present),
    authorities: (present === undefined ? [] : certificatesOf(present.authorities)).map((each) => ({
      subject: subjectOf(each),
      sha256: each.fingerprint256.replaceAll(":", "").toLowerCase(),
      expiresAt: toInstant(Date.parse(each.validTo)),
    })),
  };
}
