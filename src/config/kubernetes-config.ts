/** Reads `[kubernetes]` of the host's configuration file. */
import type { ConfigKeyReader } from "./config-keys.ts";

export interface KubernetesConfig {
  readonly podIp: string;
  /**
   * The Service for the primary, or null if none is configured. This Service and `standbyService` each have
   * an EndpointSlice of the same name.
   */
  readonly primaryService: string | null;
  readonly standbyService: string | null;
  /** The name of the Secret that holds the desired spec and number of members. Null if none is configured. */
  readonly wantedSecret: string | null;
  /** The address of Kubernetes' API server, as host:port. */
  readonly apiAddress: string;
}

const OBJECT_NAME = /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/;

/** Returns null if the configuration names no Service and no Secret. */
export function buildKubernetes(
  keys: ConfigKeyReader,
  env: Readonly<Record<string, string | undefined>>,
): KubernetesConfig | null {
  const readObjectName = (key: string) => {
    const name = keys.text(key);
    if (name !== null && !OBJECT_NAME.test(name))
      keys.fail(key, "must be a Kubernetes name: lower-case letters, digits, dashes and dots");
    return name;
  };
  const primaryService = readObjectName("kubernetes.primary-service");
  const standbyService = readObjectName("kubernetes.standby-service");
  const wantedSecret = readObjectName("kubernetes.wanted-secret");
  if (primaryService === null && standbyService === null && wantedSecret === null) return null;
  if (primaryService !== null && primaryService === standbyService)
    keys.fail("kubernetes.standby-service", "must not be the primary's Service");
  const podIp = keys.text("kubernetes.pod-ip") ?? "";
  if (!/^[\d.]{7,15}$|^[\da-f]*:[\da-f:.]{2,43}$/i.test(podIp))
    keys.fail("kubernetes.pod-ip", "must be the pod's address: set the variable from the field status.podIP");
  if (!env["KUBERNETES_SERVICE_HOST"])
    keys.fail(
      "kubernetes.pod-ip",
      "is for a pod, and KUBERNETES_SERVICE_HOST is not set: remove [kubernetes]",
    );
  return { podIp, primaryService, standbyService, wantedSecret, apiAddress: apiAddressIn(env) };
}

/**
 * Returns the address of Kubernetes' API server as host:port, from the environment variables that every pod
 * has.
 */
export function apiAddressIn(env: Readonly<Record<string, string | undefined>>): string {
  const { KUBERNETES_SERVICE_HOST: host = "", KUBERNETES_SERVICE_PORT: port = "443" } = env;
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}
