/**
 * Keeps empty pods from forming a new cluster behind a Service that has belonged to an earlier cluster,
 * because that cluster's data may be in a pod that starts later.
 */

import { readSlice, releaseServicesCommand } from "../../agent/kubernetes/slice-object.ts";
import type { BootstrapHold } from "../../bootstrap/bootstrapper-options.ts";
import type { KubernetesConfig } from "../../config/kubernetes-config.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

/**
 * Returns the reason not to form a cluster, or null if the primary's Service has never belonged to one.
 * Unlike the check of the backup storage, this also protects a cluster that has no backups.
 */
export async function holdIfServiceWasUsed(config: KubernetesConfig): Promise<BootstrapHold | null> {
  const { primaryService } = config;
  if (primaryService === null) return null;
  const holdBecause = (why: string) =>
    ({ kind: "ask", why: `all hosts that answer are empty, but ${why}` }) as const;
  const sliceResult = await kubernetesApi(config).get("EndpointSlice", primaryService);
  if (!sliceResult.ok)
    return sliceResult.error.status === 404
      ? null
      : holdBecause(
          `the Service ${primaryService} may belong to an earlier cluster: ${sliceResult.error.why}`,
        );
  if (readSlice(sliceResult.value).stamp === null) return null;
  return holdBecause(
    `the Service ${primaryService} belonged to an earlier cluster of PostgreSQL servers: start a pod that has their data, or allow a new, empty cluster with '${releaseServicesCommand(config, sliceResult.value)}'`,
  );
}
