/**
 * Keeps empty pods from forming a new cluster behind a Service that has belonged to an earlier cluster,
 * because that cluster's data may be in a pod that starts later.
 */

import { forgetCommand, readSlice } from "../../agent/kubernetes/slice-object.ts";
import type { Hold } from "../../bootstrap/founder-options.ts";
import type { KubernetesConfig } from "../../config/kubernetes-config.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

/**
 * Returns the reason not to form a cluster, or null if the primary's Service has never belonged to one.
 * Unlike the check of the backup storage, this also protects a cluster that has no backups.
 */
export async function holdForService(config: KubernetesConfig): Promise<Hold | null> {
  const { primaryService } = config;
  if (primaryService === null) return null;
  const but = (why: string) => ({ kind: "ask", why: `all hosts that answer are empty, but ${why}` }) as const;
  const found = await kubernetesApi(config).get("EndpointSlice", primaryService);
  if (!found.ok)
    return found.error.status === 404
      ? null
      : but(`the Service ${primaryService} may belong to an earlier cluster: ${found.error.why}`);
  if (readSlice(found.value).stamp === null) return null;
  return but(
    `the Service ${primaryService} belonged to an earlier cluster of PostgreSQL servers: start a pod that has their data, or allow a new, empty cluster with '${forgetCommand(config, found.value)}'`,
  );
}
