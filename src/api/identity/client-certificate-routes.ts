import { X509Certificate } from "node:crypto";
import { Elysia } from "elysia";
import {
  type ClientCertificates,
  identityWith,
  PEM_CERTIFICATES,
  plainCertificates,
  providersOf,
} from "../../cluster/identity/identity.ts";
import type { RequestedChange } from "../http/change-spec.ts";
import type { ClusterSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, type RequestCaller } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { changeIdentity } from "./change-identity.ts";
import {
  type ClientCertificatesDocument,
  type ClientCertificatesRequest,
  ClientCertificatesRequestSchema,
  ClientCertificatesSchema,
} from "./client-certificate-documents.ts";

const PATH = "/v1/access/client-certificates";

/** Which TLS client certificates the API accepts (`roadmap/0014-identity.md`). */
export function clientCertificateRoutes(ports: ApiPorts) {
  const change = (
    caller: RequestCaller,
    headers: RequestedChange["headers"],
    wanted: ClientCertificates | undefined,
  ): Promise<ClusterSnapshot> => {
    const requested = { caller, headers, route: "client-certificates" };
    return changeIdentity(ports, requested, (spec) => identityWith(providersOf(spec), wanted));
  };

  return new Elysia({ normalize: false })
    .get(
      PATH,
      async ({ query, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describe(ports, snapshot);
      },
      {
        query: consistencyQuery,
        response: { 200: ClientCertificatesSchema },
        detail: describeRoute(
          "viewer",
          "api-access",
          "Show which client certificates are accepted, and their scopes",
        ),
      },
    )
    .put(
      PATH,
      async ({ body, request, headers, set }) => {
        const snapshot = await change(callerOf(request), headers, clientCertificatesFrom(body));
        set.headers["etag"] = etagOf(snapshot.state);
        return describe(ports, snapshot);
      },
      {
        body: ClientCertificatesRequestSchema,
        headers: specChangeHeaders,
        response: { 200: ClientCertificatesSchema },
        detail: describeRoute(
          "admin",
          "api-access",
          "Accept client certificates of exactly these authorities",
          "A member accepts them on a port of its own (`[api] certificate-listen`). A request without a token has the scopes of the rules that match the certificate; a request with a token has the token's. Each change of the authorities ends the open connections.",
        ),
      },
    )
    .delete(
      PATH,
      async ({ request, headers, set }) => {
        const snapshot = await change(callerOf(request), headers, undefined);
        set.headers["etag"] = etagOf(snapshot.state);
        return describe(ports, snapshot);
      },
      {
        headers: specChangeHeaders,
        response: { 200: ClientCertificatesSchema },
        detail: describeRoute("admin", "api-access", "Accept no client certificates"),
      },
    );
}

/**
 * The request in the form that is stored.
 *
 * @throws {ApiProblem} 422 if a certificate cannot be read, or does not belong to a CA.
 */
export function clientCertificatesFrom({
  authorities: said,
  scopes,
  blocked = [],
}: ClientCertificatesRequest): ClientCertificates {
  const authorities = plainCertificates(said);
  const flaw = validateAuthorities(authorities);
  if (flaw !== null) {
    throw new ApiProblem({
      status: 422,
      code: "invalid-request",
      detail: `authorities: ${flaw}. Nothing was changed.`,
      errors: [{ field: "authorities", message: flaw }],
    });
  }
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

function describe(ports: ApiPorts, { state }: ClusterSnapshot): ClientCertificatesDocument {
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
