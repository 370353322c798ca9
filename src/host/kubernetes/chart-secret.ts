/** Reads the chart's Secret, which holds the desired state of the cluster. */
import { desiredPodsIn } from "../../agent/kubernetes/chart-secret.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { DesiredPods } from "../../cluster/kubernetes/pod.ts";
import type { KubernetesConfig } from "../../config/kubernetes-config.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

/**
 * Reads the desired number of pods directly from Kubernetes, because a terminating pod cannot wait for the
 * leader's next check.
 */
export async function readDesiredPods(
  config: KubernetesConfig | null,
): Promise<Result<DesiredPods | null, string>> {
  if (config?.wantedSecret == null) return ok(null);
  const secretResult = await kubernetesApi(config).get("Secret", config.wantedSecret);
  return secretResult.ok ? desiredPodsIn(secretResult.value) : err(secretResult.error.why);
}
