import { unescape as percentDecoded } from "node:querystring";
import { parseJsonObject } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { FEATURE_LEVEL } from "../../cluster/feature-level.ts";
import { memberIdOf } from "../../cluster/identity/common-name.ts";
import { type HttpAnswer, type HttpFailure, type HttpRequest, http, type Route } from "../../system/http.ts";
import { CLUSTER_SERVER_NAME, certificateFingerprint, type JoinTokenParts } from "../http/credential.ts";
import type { Refusal } from "../http/ports.ts";
import type { ProblemDocument } from "../http/problem.ts";
import { isTemporaryRefusal, RetryWindow } from "../http/temporary-refusal.ts";
import type { AdmissionDocument, AdmitRequestDocument } from "./setup-documents.ts";

/** The HTTP header in which a joining member sends its feature level. */
export const FEATURE_LEVEL_HEADER = "x-guacamole-feature-level";

const CA_DEADLINE_MS = 5_000;
const JOIN_DEADLINE_MS = 30_000;
/**
 * How long a request is repeated while the other member answers that it is starting. A busy member may do so
 * for a while.
 */
const RETRY_WHILE_STARTING_MS_MAX = 10_000;

export interface AdmissionRequest {
  /** The `host:port` of the API of any member. */
  readonly address: string;
  readonly token: JoinTokenParts;
  /** If not null, the cluster must have this name. The name is checked before the token is used. */
  readonly expectedName: string | null;
  readonly joiner: Omit<AdmitRequestDocument, "tokenId" | "secret">;
}

/**
 * Carries out the joining member's side of `guacamole join`. It fetches the CA's certificate from a member
 * that it does not trust yet, and compares the certificate with the fingerprint in the join token. It sends
 * the token's secret only to a server whose certificate that CA has signed.
 *
 * `caPem` in the result is the certificate that was compared, not the one in the answer.
 */
export async function requestAdmission(
  request: AdmissionRequest,
): Promise<Result<AdmissionDocument, Refusal>> {
  const { address, token, expectedName, joiner } = request;
  const ca = await fetchCa(address, "direct");
  if (!ca.ok) return ca;
  const { caPem, clusterName } = ca.value;
  if (certificateFingerprint(caPem) !== token.caFingerprint) {
    return refuse(
      403,
      "ca-fingerprint-mismatch",
      `The member at ${address} does not belong to the join token's cluster; nothing was sent to it.`,
      "Check the address. If the cluster's certificate authority was replaced since the token was created, create another one with 'guacamole member add'. Otherwise somebody may intercept the connection: do not continue before you know the cause.",
    );
  }
  if (expectedName !== null && clusterName !== expectedName) {
    return refuse(
      409,
      "cluster-name-mismatch",
      "The cluster there has another name than the one you gave.",
      null,
    );
  }
  const body: AdmitRequestDocument = { ...joiner, tokenId: token.id, secret: token.secret };
  const answer = await sendWithRetries({
    url: `https://${address}/v1/members/join`,
    route: "direct",
    deadlineMs: JOIN_DEADLINE_MS,
    method: "POST",
    headers: { [FEATURE_LEVEL_HEADER]: String(FEATURE_LEVEL) },
    body: JSON.stringify(body),
    tls: tlsForAnyMember(caPem),
  });
  if (!answer.ok && answer.error.kind === "untrusted") {
    return refuse(
      403,
      "certificate-untrusted",
      `The member at ${address} cannot prove that it belongs to the cluster; the join token was not sent to it.`,
      "Check the address: 'guacamole member add' prints the right one. If it is right, somebody may intercept the connection.",
    );
  }
  if (answer.ok && !answer.value.isOk) return err(readRefusal(answer.value, address));
  const admission = answer.ok ? parseJsonObject<AdmissionDocument>(answer.value.text) : null;
  if (admission !== null) return ok({ ...admission, caPem });
  return refuse(
    504,
    "unknown-outcome",
    `The result is unknown: the member at ${address} may have admitted this one (${answer.ok ? "its answer is not JSON" : answer.error.why}).`,
    "Check with 'guacamole member list' there. If this member is missing, join again; if the token is used, create a new one.",
  );
}

/**
 * Fetches the CA's certificate and the cluster's name from a member. The connection is not verified, so the
 * caller must compare the certificate with the fingerprint in a token.
 */
export async function fetchCa(
  address: string,
  route: Route,
): Promise<Result<{ caPem: string; clusterName: string }, Refusal>> {
  const url = `https://${address}/v1/ca`;
  const answer = await sendWithRetries({
    url,
    route,
    deadlineMs: CA_DEADLINE_MS,
    tls: { rejectUnauthorized: false },
  });
  if (!answer.ok) {
    return refuse(
      502,
      "peer-unreachable",
      `Nothing answers at ${address} (${answer.error.why}); nothing was changed.`,
      "Give the host and port of a member's API. The default port is 8008.",
    );
  }
  const { isOk, headers, text } = answer.value;
  if (!isOk) return err(readRefusal(answer.value, address));
  return ok({ caPem: text, clusterName: percentDecoded(headers.get("x-guacamole-cluster") ?? "") });
}

/** Sends the request, and repeats it for a limited time while the member answers that it is starting. */
async function sendWithRetries(request: HttpRequest): Promise<Result<HttpAnswer, HttpFailure>> {
  const retryWait = new RetryWindow(RETRY_WHILE_STARTING_MS_MAX);
  let answer = await http(request);
  while (answer.ok && isTemporaryRefusal(answer.value) && (await retryWait.wait()))
    answer = await http(request);
  return answer;
}

/**
 * Converts an HTTP error response to a refusal. If guacamole sent the response, its code, message and hint
 * are passed on. Otherwise the refusal is `peer-unreachable`.
 */
function readRefusal({ status: httpStatus, text }: HttpAnswer, address: string): Refusal {
  const problem = parseJsonObject<ProblemDocument>(text);
  if (problem === null) {
    const message = `What answers at ${address} is not guacamole (HTTP ${httpStatus}).`;
    return { status: 502, code: "peer-unreachable", message, hint: null };
  }
  const status = ([401, 403, 409, 422, 503, 504] as const).find((each) => each === httpStatus) ?? 502;
  // The message names the other member, because the log with the details is on that host.
  const message = httpStatus === 500 ? `The member at ${address} failed: ${problem.detail}` : problem.detail;
  // A newer release may send codes that this one does not know. They are passed on unchanged.
  return { status, code: problem.code as Refusal["code"], message, hint: problem.hint ?? null };
}

function refuse(
  status: Refusal["status"],
  code: Refusal["code"],
  message: string,
  hint: string | null,
): { readonly ok: false; readonly error: Refusal } {
  return err({ status, code, message, hint });
}

/**
 * Returns TLS options that trust every member of this CA's cluster at any address, because an address proves
 * nothing.
 */
export function tlsForAnyMember(caPem: string): HttpRequest["tls"] {
  return { ca: caPem, serverName: CLUSTER_SERVER_NAME, checkServerIdentity: checkMemberCertificate };
}

/**
 * Returns an error unless the certificate is a member's. The CA also signs certificates for roles, which must
 * not be accepted from a server.
 */
function checkMemberCertificate(
  _host: string,
  { subject }: { readonly subject?: { readonly CN?: unknown } },
): Error | undefined {
  const name = memberIdOf(String(subject?.CN));
  return name.ok ? undefined : Object.assign(new Error(name.error), { code: "ERR_TLS_NO_MEMBER" });
}
