/** The Secret in which the chart says what it wants of the cluster. */

import { err, ok, type Result } from "../../base/result.ts";
import type { WantedPods } from "../../cluster/kubernetes/pod.ts";
import type { KubernetesObject } from "./kubernetes-port.ts";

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
