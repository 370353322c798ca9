import { Elysia } from "elysia";
import { OperationSchema } from "../history/event-documents.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { certificateFingerprint } from "../http/credential.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { changeRequestOf, requireUnderstood, submit } from "../http/submit.ts";
import { EmptyRequestSchema } from "../status/cluster-documents.ts";
import { acceptedOperation, begunBy, idempotent } from "../status/cluster-routes.ts";
import { AuthorityRequestSchema, AuthoritySchema } from "./authority-documents.ts";
import { describeAuthority } from "./describe-authority.ts";

/** The cluster's certificate authority, and its replacement (`roadmap/0012-certificates.md`). */
export function authorityRoutes(ports: ApiPorts) {
  const steer = async (request: Request, key: string | null, word: Steering) => {
    const changeRequest = changeRequestOf(ports, callerOf(request), `authority ${word}`, key);
    const operationId = readSnapshot(ports).state.authorityChange?.operationId;
    if (operationId === undefined) throw nothingUnderWay();
    await submit(ports, changeRequest, { kind: "steer-authority", operationId, wish: word });
    return describeAuthority(readSnapshot(ports), ports.clock.wallMs());
  };
  const routes = new Elysia({ normalize: false })
    .get(
      "/v1/certificates/authority",
      async ({ query }) => describeAuthority(await readSnapshotWith(ports, query), ports.clock.wallMs()),
      {
        query: consistencyQuery,
        response: { 200: AuthoritySchema },
        detail: describeShared(
          "viewer",
          "certificates",
          "Show the cluster's certificate authority, and the progress of its replacement",
          "During a replacement there are two: clients that trust both keep working.",
        ),
      },
    )
    .post(
      "/v1/certificates/authority",
      async ({ body, request, headers, set }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "authority replace",
          headers["idempotency-key"] ?? null,
        );
        const { state, selfId } = readSnapshot(ports);
        if (begunBy(state, changeRequest) !== null) return acceptedOperation(ports, changeRequest, set);
        const authority = await ports.succeedAuthority(state);
        const presentPem = state.authority.certificatePem;
        const change = {
          kind: "replace-authority",
          operationId: changeRequest.commandId,
          memberId: selfId,
          presentPem,
          presentFingerprint: certificateFingerprint(presentPem),
          authority,
          fingerprint: certificateFingerprint(authority.certificatePem),
          isHeld: body.hold ?? false,
        } as const;
        requireUnderstood(state, change);
        await submit(ports, changeRequest, change);
        return acceptedOperation(ports, changeRequest, set);
      },
      {
        body: AuthorityRequestSchema,
        headers: idempotent,
        response: { 202: OperationSchema },
        detail: describeRoute(
          "admin",
          "certificates",
          "Replace the cluster's certificate authority, without a restart",
          "First every member trusts the new authority too. Then members get certificates of the new one. When no certificate of the old one is in use, it is no longer trusted. Each step waits for members that are down, until they are back or removed. Unused join tokens expire when the new authority starts to sign.",
        ),
      },
    );
  for (const [word, [summary, description]] of Object.entries(STEERING) as [
    Steering,
    (typeof STEERING)[Steering],
  ][])
    routes.post(
      `/v1/certificates/authority/${word}`,
      ({ request, headers }) => steer(request, headers["idempotency-key"] ?? null, word),
      {
        body: EmptyRequestSchema,
        headers: idempotent,
        response: { 200: AuthoritySchema },
        detail: describeRoute("admin", "certificates", summary, description),
      },
    );
  return routes;
}

type Steering = "hold" | "resume" | "cancel";
const STEERING: Readonly<Record<Steering, readonly [summary: string, description?: string]>> = {
  hold: ["Hold the replacement of the certificate authority: no further step begins"],
  resume: ["Resume the replacement of the certificate authority"],
  cancel: [
    "Cancel the replacement of the certificate authority",
    "If the new authority has signed nothing yet, the old one simply stays. Otherwise members get certificates of the old one again, and the new one is removed once no member uses it; that cannot be cancelled.",
  ],
};

function nothingUnderWay(): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "stale-operation",
    detail: "The cluster's certificate authority is not being replaced.",
    hint: "'guacamole certificates rotate-authority' replaces it.",
  });
}
