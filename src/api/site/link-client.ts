/**
 * Sends requests to a member of the other site. Nothing is sent before the member's certificate is verified,
 * and its answer is validated as strictly as a request.
 */
import type { TSchema } from "@sinclair/typebox";
import { Value } from "@sinclair/typebox/value";
import { parseJsonObject } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { checkIdentMap, checkRule } from "../../cluster/hba/hba-rule.ts";
import {
  type SiteAnswer,
  type SiteFailure,
  type SiteRequest,
  withoutAnswerFields,
} from "../../cluster/site/exchange.ts";
import type { Link } from "../../cluster/site/link.ts";
import { isOlderSiteLevel, OLDER_SITE_CLAUSE } from "../../cluster/site/older-site.ts";
import type {
  HandoverRequirements,
  Readiness,
  ReadinessTestAnswer,
  ReadinessTestRequest,
} from "../../cluster/site/readiness.ts";
import { http, type Route } from "../../system/http.ts";
import { tlsForAnyMember } from "../members/request-admission.ts";
import { SPEC_BYTES_MAX } from "../spec/spec-size.ts";
import { credentialOf } from "./link-credential.ts";
import { SiteAnswerSchema } from "./link-documents.ts";

const ANSWER_BYTES_MAX = 2 * SPEC_BYTES_MAX;
const REMOTE_TEXT_LENGTH_MAX = 1_000;

/** A request to the other site. */
export interface SiteCall {
  readonly route: Route;
  readonly address: string;
  readonly path: string;
  readonly trustedPem: string;
  readonly credential: string;
  readonly body: object;
  readonly answer: TSchema;
  readonly deadlineMs: number;
}

/** A failed request. `hint` is the other member's hint, if that member has refused the request. */
type CallFailure = SiteFailure & { readonly hint?: string };

/**
 * Sends a request, and repeats it without the top-level fields that the other site refuses as unknown.
 * @returns the answer, validated against its schema and without unknown fields.
 */
export async function callSite<Answer>(call: SiteCall): Promise<Result<Answer, CallFailure>> {
  const failure = (why: string) => err({ why, isRefusal: false });
  const answer = await http({
    url: `https://${call.address}${call.path}`,
    route: call.route,
    deadlineMs: call.deadlineMs,
    method: "POST",
    headers: { authorization: `Bearer ${call.credential}` },
    body: JSON.stringify(call.body),
    tls: tlsForAnyMember(call.trustedPem),
    reusesConnection: true,
    reads: ANSWER_BYTES_MAX,
  });
  if (!answer.ok) {
    const { kind, why } = answer.error;
    return failure(kind === "untrusted" ? "it cannot prove that it belongs to the other site" : why);
  }
  const value = parseJsonObject(answer.value.text);
  const reducedBody = answer.value.status === 422 ? withoutUnknownFields(call.body, value) : null;
  if (reducedBody !== null) return callSite({ ...call, body: reducedBody });
  if (!answer.value.isOk) return err(refusalIn(value, answer.value.status));
  const schemaError = Value.Errors(call.answer, value).First();
  if (schemaError !== undefined)
    return failure(`its answer is not understood here (${sanitizedText(schemaError.path)})`);
  return ok(Value.Clean(call.answer, value) as Answer);
}

/**
 * Sends a message to the other site, as the `SendSiteRequest` of `LinkLoop`. If the request has `needs`, the answer
 * includes that site's `Readiness`.
 */
export async function exchangeWith(
  route: Route,
  link: Link,
  address: string,
  body: SiteRequest & ReadinessTestRequest & { readonly needs?: HandoverRequirements },
  deadlineMs: number,
): Promise<Result<SiteAnswer & ReadinessTestAnswer & Partial<Readiness>, SiteFailure>> {
  const answer = await callSite<SiteAnswer>({
    route,
    address,
    path: "/v1/site/exchange",
    trustedPem: link.other?.trustedPem ?? "",
    credential: credentialOf(link, link.isFirst),
    body: withoutAnswerFields(body),
    answer: SiteAnswerSchema,
    deadlineMs,
  });
  if (!answer.ok) return answer;
  const { site, mirror } = answer.value;
  if (site.clusterId !== link.other?.clusterId)
    return err({ why: "it belongs to another cluster", isRefusal: true });
  if (isOlderSiteLevel(answer.value.featureLevel))
    return err({ why: `its site ${OLDER_SITE_CLAUSE}`, isRefusal: false, olderAnswer: answer.value });
  const { hba = [], identMaps = [] } = mirror?.access ?? {};
  const invalidRule = [...hba.map(checkRule), ...identMaps.map(checkIdentMap)].find((each) => !each.ok);
  return invalidRule?.ok === false
    ? err({
        why: `one of its pg_hba.conf rules is not valid here: ${sanitizedText(invalidRule.error)}`,
        isRefusal: false,
      })
    : answer;
}

/**
 * Returns the body without the top-level fields that an older release has refused as unknown. Null if the
 * refusal names no such field.
 */
function withoutUnknownFields(body: object, problem: unknown): object | null {
  const { errors } = (problem ?? {}) as { readonly errors?: unknown };
  if (!Array.isArray(errors)) return null;
  const unknownFields = errors.flatMap((each) =>
    each?.message === "there is no such field" ? [each.field] : [],
  );
  const knownEntries = Object.entries(body).filter(([name]) => !unknownFields.includes(name));
  return knownEntries.length < Object.keys(body).length ? Object.fromEntries(knownEntries) : null;
}

function refusalIn(problem: unknown, status: number): CallFailure {
  const { detail, hint } = (problem ?? {}) as { readonly detail?: unknown; readonly hint?: unknown };
  return {
    // After several wrong credentials, the other site answers with 429 instead of 401.
    why:
      status === 429
        ? "it refuses this credential, and has seen too many wrong ones"
        : typeof detail === "string"
          ? sanitizedText(detail).replace(/\.$/, "")
          : `HTTP ${status}`,
    isRefusal: status === 401 || status === 429,
    ...(typeof hint === "string" ? { hint: sanitizedText(hint) } : {}),
  };
}

/**
 * Shortens a text from the other site and replaces its control characters, because it is shown in logs and
 * terminals here.
 */
export function sanitizedText(text: string): string {
  return text.slice(0, REMOTE_TEXT_LENGTH_MAX).replaceAll(/\p{Cc}/gu, " ");
}
