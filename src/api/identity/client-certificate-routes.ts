import { type ClientCertificates, identitySpecOf, providersOf } from "../../cluster/identity/identity.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import {
  type ClientCertificatesDocument,
  ClientCertificatesRequestSchema,
  ClientCertificatesSchema,
} from "./client-certificate-documents.ts";
import {
  certificatesOf,
  clientCertificatesFrom,
  describeClientCertificates,
  subjectOf,
} from "./identity-section.ts";

/**
 * The routes that show and set which TLS client certificates the API accepts (`roadmap/0014-identity.md`).
 */
export const clientCertificateRoutes = [
  read("GET /v1/access/client-certificates", {
    scope: "viewer",
    group: "api-access",
    summary: "Show which client certificates are accepted, and their scopes",
    answers: { 200: ClientCertificatesSchema },
    show: describeAcceptedCertificates,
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
    change: (call) => setAcceptedCertificates(call, clientCertificatesFrom(call.body)),
    show: describeAcceptedCertificates,
  }),
  specChange("DELETE /v1/access/client-certificates", {
    scope: "admin",
    group: "api-access",
    summary: "Accept no client certificates",
    answers: { 200: ClientCertificatesSchema },
    repeatAs: "client-certificates",
    change: (call) => setAcceptedCertificates(call, undefined),
    show: describeAcceptedCertificates,
  }),
];

function setAcceptedCertificates(call: ClusterCall, certificates: ClientCertificates | undefined) {
  return prepareSectionChange(call, { identity: identitySpecOf(providersOf(call.state.spec), certificates) });
}

function describeAcceptedCertificates({ ports, state }: ClusterCall): ClientCertificatesDocument {
  const settings = state.spec.identity?.clientCertificates;
  return {
    generation: state.generation,
    answeredBy: ports.name,
    ...ports.certificateListener(),
    wanted: settings === undefined ? null : describeClientCertificates(settings),
    authorities: (settings === undefined ? [] : certificatesOf(settings.authorities)).map((each) => ({
      subject: subjectOf(each),
      sha256: each.fingerprint256.replaceAll(":", "").toLowerCase(),
      expiresAt: toInstant(Date.parse(each.validTo)),
    })),
  };
}
