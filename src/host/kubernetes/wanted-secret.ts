/** Reads the chart's Secret, which holds the desired state of the cluster. */
import { wantedPodsIn } from "../../agent/kubernetes/wanted-secret.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { WantedPods } from "../../cluster/kubernetes/pod.ts";
import type { KubernetesConfig } from "../../config/kubernetes-config.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

/**
 * Reads the desired number of pods directly from Kubernetes, because a terminating pod cannot wait for the
 * leader's next check.
 */
export async function readWantedPods(
  config: KubernetesConfig | null,
): Promise<Result<WantedPods | null, string>> {
  if (config?.wantedSecret == null) return ok(null);
  const found = await kubernetesApi(config).get("Secret", config.wantedSecret);
  return found.ok ? wantedPodsIn(found.value) : err(found.error.why);
}
