import { certificateFingerprint } from "../http/credential.ts";
import { command, operation, read } from "../http/endpoint.ts";
import { type ApiProblem, conflict } from "../http/problem.ts";
import { EmptyRequestSchema } from "../http/schema.ts";
import { AuthorityRequestSchema, AuthoritySchema } from "./authority-documents.ts";
import { describeAuthority } from "./describe-authority.ts";

/** The routes that show and replace the cluster's certificate authority (`roadmap/0012-certificates.md`). */
export const authorityRoutes = [
  read("GET /v1/certificates/authority", {
    scope: "viewer",
    group: "certificates",
    summary: "Show the cluster's certificate authority, and the progress of its replacement",
    description: "During a replacement there are two authorities, and clients that trust both keep working.",
    answers: { 200: AuthoritySchema },
    show: ({ ports, snapshot }) => describeAuthority(snapshot, ports.clock.wallMs()),
  }),
  operation("POST /v1/certificates/authority", {
    scope: "admin",
    group: "certificates",
    summary: "Replace the cluster's certificate authority, without a restart",
    description:
      "First every member trusts the new authority too. Then members get certificates of the new one. When no certificate of the old one is in use, it is no longer trusted. Each step waits for members that are down, until they are back or removed. Unused join tokens expire when the new authority starts to sign.",
    body: AuthorityRequestSchema,
    repeatAs: "authority replace",
    async change({ ports, snapshot, state, body }, operationId) {
      const authority = await ports.createNextAuthority(state);
      const currentPem = state.authority.certificatePem;
      return {
        kind: "replace-authority",
        operationId,
        memberId: snapshot.selfId,
        presentPem: currentPem,
        presentFingerprint: certificateFingerprint(currentPem),
        authority,
        fingerprint: certificateFingerprint(authority.certificatePem),
        isHeld: body.hold ?? false,
      };
    },
  }),
  replacementControlRoute(
    "hold",
    "Hold the replacement of the certificate authority: no further step begins",
  ),
  replacementControlRoute("resume", "Resume the replacement of the certificate authority"),
  replacementControlRoute(
    "cancel",
    "Cancel the replacement of the certificate authority",
    "If the new authority has signed nothing yet, the old one simply stays. Otherwise members get certificates of the old one again, and the new one is removed once no member uses it; that cannot be cancelled.",
  ),
];

/** Builds the route that holds, resumes or cancels the running replacement of the certificate authority. */
function replacementControlRoute<Verb extends "hold" | "resume" | "cancel">(
  verb: Verb,
  summary: string,
  description?: string,
) {
  return command(`POST /v1/certificates/authority/${verb}`, {
    scope: "admin",
    group: "certificates",
    summary,
    description,
    body: EmptyRequestSchema,
    answers: { 200: AuthoritySchema },
    repeatAs: `authority ${verb}`,
    change({ state }) {
      const operationId = state.authorityChange?.operationId;
      if (operationId === undefined) throw noReplacementProblem();
      return { kind: "steer-authority", operationId, wish: verb };
    },
    show: ({ ports, snapshot }) => describeAuthority(snapshot, ports.clock.wallMs()),
  });
}

function noReplacementProblem(): ApiProblem {
  return conflict(
    "stale-operation",
    "The cluster's certificate authority is not being replaced.",
    "'guacamole certificates rotate-authority --hold' begins to replace it.",
  );
}
