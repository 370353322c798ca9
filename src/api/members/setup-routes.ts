import { t } from "elysia";
import { DEFAULT_TAGS } from "../../cluster/member.ts";
import { certificateFingerprint, parseJoinToken, secretMatches } from "../http/credential.ts";
import { action, plain } from "../http/endpoint.ts";
import { ApiProblem, conflict, invalidField, refusalProblem } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { FEATURE_LEVEL_HEADER } from "./request-admission.ts";
import {
  AdmissionSchema,
  AdmitRequestSchema,
  DiscoveryAnswerSchema,
  FormedSchema,
  FormRequestSchema,
  JoinedSchema,
  JoinRequestSchema,
} from "./setup-documents.ts";

/**
 * The endpoints for forming and joining a cluster. Some are called on the member's own host over the Unix
 * socket, and the others over the network by a member that wants to join.
 */
export const setupRoutes = [
  action("POST /v1/form", {
    scope: "local",
    group: "setup",
    summary: "Start a new cluster with this member",
    body: FormRequestSchema,
    answers: { 201: FormedSchema },
    takesKey: false,
    async run({ ports, caller: { asked }, body }) {
      const requiresTls = body.requireTls ?? true;
      const formed = await ports.form({ clusterName: body.name ?? "main", requiresTls, asked });
      if (!formed.ok) throw refusalProblem(formed.error);
      const { clusterId, memberId, token, caPem } = formed.value;
      return { clusterId, memberId, token, caPem };
    },
  }),
  action("POST /v1/join", {
    scope: "local",
    group: "setup",
    summary: "Join this member to an existing cluster",
    body: JoinRequestSchema,
    answers: { 201: JoinedSchema },
    takesKey: false,
    async run({ ports, body: { address, token, expectedName = null } }) {
      const parsed = parseJoinToken(token);
      if (!parsed.ok) throw invalidField("token", parsed.error);
      const joined = await ports.join({ address, token, expectedName });
      if (!joined.ok) throw refusalProblem(joined.error);
      const { clusterId, clusterName, memberId } = joined.value;
      return { clusterId, clusterName, memberId };
    },
  }),
  plain("GET /v1/ca", {
    scope: "none",
    group: "certificates",
    summary: "The certificate of the cluster's CA (PEM)",
    description: "A joining member compares it with the fingerprint in its join token.",
    produces: "application/x-pem-file",
    handle({ ports }) {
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
  }),
  plain("GET /v1/members/meet", {
    scope: "none",
    group: "setup",
    summary: 'Answer a member that looks for its cluster (`init = "auto"`)',
    description: "Question and answer are encrypted with the secret that the files of all hosts share.",
    query: { question: t.String({ maxLength: 2_000, description: "Encrypted" }) },
    answers: { 200: DiscoveryAnswerSchema },
    async handle({ ports, query }) {
      const answer = await ports.answerDiscovery(query.question);
      if (answer !== null) return { answer };
      throw new ApiProblem({
        status: 403,
        code: "cluster-secret-unknown",
        detail: 'This member has another [cluster] secret, or no init = "auto".',
        hint: "The section [cluster] of guacamole.toml is the same on every host.",
      });
    },
  }),
  action("POST /v1/members/join", {
    scope: "none",
    group: "setup",
    summary: "Admit a new member, and sign its certificate",
    description: "Called by a joining member, which authenticates with the secret of its join token.",
    body: AdmitRequestSchema,
    answers: { 201: AdmissionSchema },
    takesKey: false,
    async run({ ports, caller: { asked }, body, request }) {
      const { state } = readSnapshot(ports);
      const featureLevel = Number(request.headers.get(FEATURE_LEVEL_HEADER));
      const { tokenId, secret, csrPem, name, hosts, addresses, kind } = body;
      const token = state.joinTokens.find(({ id }) => id === tokenId);
      if (token === undefined || !secretMatches(secret, token.secretHash)) {
        throw new ApiProblem({
          status: 401,
          code: "join-token-unknown",
          detail: "The join token is not valid here.",
          hint: "'guacamole member add' on a member creates a new one.",
          headers: { "www-authenticate": 'Bearer realm="guacamole"' },
        });
      }
      if (!(featureLevel >= state.featureLevel)) throw releaseTooOldProblem(ports.version);
      const tags = { ...DEFAULT_TAGS, ...body.tags };
      const admission = await ports.admit({
        tokenId,
        secret,
        csrPem,
        name,
        hosts,
        addresses,
        kind,
        tags,
        asked,
      });
      if (!admission.ok) throw refusalProblem(admission.error);
      return { ...admission.value, peers: [...admission.value.peers] };
    },
  }),
];

/**
 * Returns the refusal for a joining member whose release could not read the Raft log. The release is checked
 * before the join token is used up.
 */
function releaseTooOldProblem(version: string): ApiProblem {
  return conflict(
    "release-too-old",
    "The joining member's release is too old for this cluster; it was refused.",
    `Install the release that the cluster runs (this member runs ${version}), and join again with the same token.`,
  );
}
