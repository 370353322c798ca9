/** The Secret in which the chart says what it wants of the cluster. */

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { jsonObjectIn } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { shortened } from "../../base/shortened.ts";
import type { SpecVerdict, WantedPods } from "../../cluster/kubernetes/pod.ts";
import type { KubernetesApi, KubernetesObject } from "./kubernetes-port.ts";

/** Fewer cannot fail over, so a smaller number is a mistake, and removes nobody. */
const PODS_MIN = 3;

/** Null: it has no such key. */
export function textIn({ data }: KubernetesObject, key: string): string | null {
  const encoded = data?.[key];
  return encoded === undefined ? null : Buffer.from(encoded, "base64").toString();
}

/** Null: it says nothing of them. The error is a clause. */
export function wantedPodsIn(secret: KubernetesObject): Result<WantedPods | null, string> {
  const [prefix, count] = ["stateful-set", "members"].map((key) => textIn(secret, key)?.trim());
  if (prefix === undefined || count === undefined) return ok(null);
  return /^\d{1,2}$/.test(count) && Number(count) >= PODS_MIN
    ? ok({ prefix, count: Number(count) })
    : err(`'members' must be a number from ${PODS_MIN} to 99`);
}

/** It has `appliedMarkOf` the spec that was applied last. */
export const APPLIED_ANNOTATION = "guacamole/applied";
/** It has the id of that cluster. A leader of 0.4.0 does not write it. */
export const APPLIED_TO_ANNOTATION = "guacamole/applied-to";
/** It has what has become of a spec that is not applied. */
export const VERDICT_ANNOTATION = "guacamole/verdict";

/** A recovered cluster has another id, and so gets the spec again. */
export function appliedMarkOf(clusterId: string, secret: KubernetesObject): string {
  return Bun.CryptoHasher.hash("sha256", `${clusterId}\n${textIn(secret, "spec.yaml")}`, "hex");
}

/** Null: there is none about the spec that the Secret has now. */
export function verdictIn(secret: KubernetesObject): SpecVerdict | null {
  const noted = secret.metadata.annotations?.[VERDICT_ANNOTATION] ?? "";
  const { spec, atMs, refusal } = jsonObjectIn<Record<string, unknown>>(noted) ?? {};
  if (spec !== appliedMarkOf("", secret) || typeof atMs !== "number") return null;
  return { atMs, refusal: typeof refusal === "string" ? refusal : null };
}

/** The write is conditional, so it never covers a spec that came meanwhile. */
export async function noteVerdict(
  { api, clock, log }: { readonly api: KubernetesApi; readonly clock: Clock; readonly log: Log },
  secret: KubernetesObject,
  refusal: string | null,
): Promise<void> {
  const { metadata } = secret;
  const verdict = {
    spec: appliedMarkOf("", secret),
    atMs: clock.wallMs(),
    refusal: refusal && shortened(refusal),
  };
  const annotations = { ...metadata.annotations, [VERDICT_ANNOTATION]: JSON.stringify(verdict) };
  const noted = await api.replace({ ...secret, metadata: { ...metadata, annotations } });
  if (!noted.ok && noted.error.status !== 409)
    log.warn("kubernetes.verdict-not-noted", { why: noted.error.why });
}
