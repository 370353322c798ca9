/**
 * Reads and annotates the Secret in which the Helm chart stores the desired state of the cluster: its spec
 * and its number of members.
 */

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { parseJsonObject } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { shortenMessage } from "../../base/shortened.ts";
import type { DesiredPods, SpecVerdict } from "../../cluster/kubernetes/pod.ts";
import type { KubernetesApi, KubernetesObject } from "./kubernetes-port.ts";

/**
 * A cluster of fewer pods cannot fail over, so a smaller number is treated as a mistake and removes no
 * member.
 */
const PODS_MIN = 3;

/** Returns the decoded value of one key of a Secret, or null if the Secret has no such key. */
export function secretValueOf({ data }: KubernetesObject, key: string): string | null {
  const encoded = data?.[key];
  return encoded === undefined ? null : Buffer.from(encoded, "base64").toString();
}

/**
 * Returns the pods that the chart asks for, or null if the Secret does not specify them. The error is a
 * clause that can be embedded in a sentence.
 */
export function desiredPodsIn(secret: KubernetesObject): Result<DesiredPods | null, string> {
  const [prefix, count] = ["stateful-set", "members"].map((key) => secretValueOf(secret, key)?.trim());
  if (prefix === undefined || count === undefined) return ok(null);
  return /^\d{1,2}$/.test(count) && Number(count) >= PODS_MIN
    ? ok({ prefix, count: Number(count) })
    : err(`'members' must be a number from ${PODS_MIN} to 99`);
}

/** The directory in which the Helm chart mounts the Secret that its value `specSecret` names. */
export const CHART_SECRETS_DIRECTORY = "/etc/guacamole/secrets";

/** The annotation with the hash (`specHashOf`) of the spec that was applied last. */
export const APPLIED_ANNOTATION = "guacamole/applied";
/**
 * The annotation with the id of the cluster to which the spec was applied. A Secret may have been stored
 * without it.
 */
export const APPLIED_TO_ANNOTATION = "guacamole/applied-to";
/** The annotation with the members' verdict on a spec that has not been applied. */
export const VERDICT_ANNOTATION = "guacamole/verdict";

/**
 * Hashes the Secret's spec together with a cluster's id. A recovered cluster has a new id, so the spec is
 * applied to it again.
 */
export function specHashOf(clusterId: string, secret: KubernetesObject): string {
  return Bun.CryptoHasher.hash("sha256", `${clusterId}\n${secretValueOf(secret, "spec.yaml")}`, "hex");
}

/** Returns the members' verdict, or null if there is none for the spec that the Secret contains now. */
export function verdictIn(secret: KubernetesObject): SpecVerdict | null {
  const annotationText = secret.metadata.annotations?.[VERDICT_ANNOTATION] ?? "";
  const { spec, atMs, refusal } = parseJsonObject<Record<string, unknown>>(annotationText) ?? {};
  if (spec !== specHashOf("", secret) || typeof atMs !== "number") return null;
  return { atMs, refusal: typeof refusal === "string" ? refusal : null };
}

/**
 * Writes a verdict into the Secret's annotation. The write is conditional, so the verdict never covers a
 * newer spec that arrived meanwhile.
 */
export async function recordVerdict(
  { api, clock, log }: { readonly api: KubernetesApi; readonly clock: Clock; readonly log: Log },
  secret: KubernetesObject,
  refusal: string | null,
): Promise<void> {
  const { metadata } = secret;
  const verdict = {
    spec: specHashOf("", secret),
    atMs: clock.wallMs(),
    refusal: refusal && shortenMessage(refusal),
  };
  const annotations = { ...metadata.annotations, [VERDICT_ANNOTATION]: JSON.stringify(verdict) };
  const written = await api.replace({ ...secret, metadata: { ...metadata, annotations } });
  if (!written.ok && written.error.status !== 409)
    log.warn("kubernetes.verdict-not-noted", { why: written.error.why });
}
