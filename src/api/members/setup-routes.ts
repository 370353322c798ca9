import { Elysia } from "elysia";
import { DEFAULT_TAGS } from "../../cluster/member.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { certificateFingerprint, parseJoinToken, secretMatches } from "../http/credential.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, refusalProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { TLS_ADVICE } from "../status/warnings.ts";
import { FEATURE_LEVEL_HEADER } from "./request-admission.ts";
import {
  AdmissionSchema,
  AdmitRequestSchema,
  FormedSchema,
  FormRequestSchema,
  JoinedSchema,
  JoinRequestSchema,
  MeetingQuery,
  MeetingSchema,
} from "./setup-documents.ts";

/**
 * Forming and joining a cluster: on the member's own host over the Unix socket, and over the network with a join
 * token.
 */
export function setupRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .post(
      "/v1/form",
      async ({ body, request, set }) => {
        const { asked } = callerOf(request);
        const requiresTls = body.requireTls ?? false;
        const formed = await ports.form({ clusterName: body.name ?? "main", requiresTls, asked });
        if (!formed.ok) throw refusalProblem(formed.error);
        set.status = 201;
        const { clusterId, memberId, token, caPem } = formed.value;
        return { clusterId, memberId, token, caPem, advice: requiresTls ? [] : [TLS_ADVICE] };
      },
      {
        body: FormRequestSchema,
        response: { 201: FormedSchema },
        detail: describeRoute("local", "setup", "Start a new cluster with this member"),
      },
    )
    .post(
      "/v1/join",
      async ({ body, set }) => {
        const token = parseJoinToken(body.token);
        if (!token.ok) {
          throw new ApiProblem({
            status: 422,
            code: "invalid-request",
            detail: `token: ${token.error}`,
            errors: [{ field: "token", message: token.error }],
          });
        }
        const joined = await ports.join({
          address: body.address,
          token: body.token,
          expectedName: body.expectedName ?? null,
        });
        if (!joined.ok) throw refusalProblem(joined.error);
        set.status = 201;
        const { clusterId, clusterName, memberId } = joined.value;
        return { clusterId, clusterName, memberId };
      },
      {
        body: JoinRequestSchema,
        response: { 201: JoinedSchema },
        detail: describeRoute("local", "setup", "Join this member to an existing cluster"),
      },
    )
    .get(
      "/v1/ca",
      () => {
        const { name, authority } = readSnapshot(ports).state;
        const pem = authority.certificatePem;
        return new Response(pem, {
          headers: {
            "content-type": "application/x-pem-file",
            "x-guacamole-cluster": encodeURIComponent(name),
            "x-guacamole-fingerprint": certificateFingerprint(pem),
          },
        });
      },
      {
        detail: describeRoute(
          "none",
          "certificates",
          "The certificate of the cluster's CA (PEM)",
          "A joining member compares it with the fingerprint in its join token.",
        ),
      },
    )
    .get(
      "/v1/members/meet",
      async ({ query }) => {
        const answer = await ports.answerDiscovery(query.question);
        if (answer !== null) return { answer };
        throw new ApiProblem({
          status: 403,
          code: "cluster-secret-unknown",
          detail: 'This member has another [cluster] secret, or no init = "auto".',
          hint: "The section [cluster] of guacamole.toml is the same on every host.",
        });
      },
      {
        query: MeetingQuery,
        response: { 200: MeetingSchema },
        detail: describeRoute(
          "none",
          "setup",
          'Answer a member that looks for its cluster (`init = "auto"`)',
          "Question and answer are encrypted with the secret that the files of all hosts share.",
        ),
      },
    )
    .post(
      "/v1/members/join",
      async ({ body, request, set }) => {
        const { state } = readSnapshot(ports);
        const featureLevel = Number(request.headers.get(FEATURE_LEVEL_HEADER));
        const token = state.joinTokens.find(({ id }) => id === body.tokenId);
        if (token === undefined || !secretMatches(body.secret, token.secretHash)) {
          throw new ApiProblem({
            status: 401,
            code: "join-token-unknown",
            detail: "The join token is not valid here.",
            hint: "'guacamole member add' on a member creates a new one.",
            headers: { "www-authenticate": 'Bearer realm="guacamole"' },
          });
        }
        if (!(featureLevel >= state.featureLevel)) throw tooOldProblem(ports.version);
        const admission = await ports.admit({
          tokenId: body.tokenId,
          secret: body.secret,
          csrPem: body.csrPem,
          name: body.name,
          hosts: body.hosts,
          addresses: body.addresses,
          kind: body.kind,
          tags: { ...DEFAULT_TAGS, ...body.tags },
          asked: callerOf(request).asked,
        });
        if (!admission.ok) throw refusalProblem(admission.error);
        set.status = 201;
        return { ...admission.value, peers: admission.value.peers.map((peer) => ({ ...peer })) };
      },
      {
        body: AdmitRequestSchema,
        response: { 201: AdmissionSchema },
        detail: describeRoute(
          "none",
          "setup",
          "Admit a new member, and sign its certificate",
          "Called by a joining member, which authenticates with the secret of its join token.",
        ),
      },
    );
}

/** Checked before the token is used: an older release could not read the log. */
function tooOldProblem(version: string): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "release-too-old",
    detail: "The joining member's release is too old for this cluster; it was refused.",
    hint: `Install the release that the cluster runs (this member runs ${version}), and join again with the same token.`,
  });
}
