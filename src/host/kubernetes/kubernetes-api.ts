/**
 * A minimal client of the Kubernetes API, which reads and replaces single objects as the pod's service
 * account.
 */

import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type {
  KubernetesApi,
  KubernetesObject,
  KubernetesResult,
} from "../../agent/kubernetes/kubernetes-port.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJsonObject } from "../../base/nesting.ts";
import { err, ok } from "../../base/result.ts";
import { shortenMessage } from "../../base/shortened.ts";
import type { KubernetesConfig } from "../../config/kubernetes-config.ts";
import { http } from "../../system/http.ts";

const COLLECTION_PATHS = {
  EndpointSlice: (namespace: string) => `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`,
  Secret: (namespace: string) => `/api/v1/namespaces/${namespace}/secrets`,
  Pod: (namespace: string) => `/api/v1/namespaces/${namespace}/pods`,
  StatefulSet: (namespace: string) => `/apis/apps/v1/namespaces/${namespace}/statefulsets`,
};

/**
 * The deadline is short because a request that hangs delays the Service's update after a change of primary.
 */
const DEADLINE_MS = 3_000;
/** The limit on a response's size. A Secret holds up to one mebibyte, which is sent in base64. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;
export const SERVICE_ACCOUNT_DIR = "/var/run/secrets/kubernetes.io/serviceaccount";

export function kubernetesApi({ apiAddress }: Pick<KubernetesConfig, "apiAddress">): KubernetesApi {
  const send = async (
    kind: KubernetesObject["kind"],
    name: string,
    body: KubernetesObject | null,
  ): KubernetesResult => {
    const unusable = (cause: string) =>
      err({ status: null, why: `Kubernetes' API at ${apiAddress} cannot be used (${cause})` });
    // The files are read for each request, because Kubernetes replaces the token before it expires.
    const accountFiles = await Promise.all(
      ["token", "ca.crt", "namespace"].map((file) => readFile(join(SERVICE_ACCOUNT_DIR, file), "utf8")),
    ).catch(messageOf);
    if (typeof accountFiles === "string") return unusable(accountFiles);
    const [token, ca = "", namespace = ""] = accountFiles.map((text) => text.trim());
    const answer = await http({
      url: `https://${apiAddress}${COLLECTION_PATHS[kind](namespace)}/${name}`,
      route: "direct",
      deadlineMs: DEADLINE_MS,
      method: body === null ? "GET" : "PUT",
      headers: { authorization: `Bearer ${token}`, "user-agent": "guacamole" },
      body: body === null ? undefined : JSON.stringify(body),
      tls: { ca },
      reusesConnection: true,
      reads: RESPONSE_BYTES_MAX,
    });
    if (!answer.ok) return unusable(answer.error.why);
    const { isOk, status, text } = answer.value;
    const object = isOk ? parseJsonObject<Partial<KubernetesObject>>(text) : null;
    if (object?.kind === kind && object.metadata?.name === name) return ok(object as KubernetesObject);
    return err({
      status,
      why: `Kubernetes' API answers ${status} (${shortenMessage(errorMessageIn(text))})`,
    });
  };
  return {
    get: (kind, name) => send(kind, name, null),
    replace: (object) => send(object.kind, object.metadata.name, object),
  };
}

/**
 * Extracts only the `message` of an error response, because the rest of a response may be the contents of a
 * Secret.
 */
function errorMessageIn(text: string): string {
  return /"message":\s*"((?:[^"\\]|\\.)*)"/.exec(text)?.[1]?.replaceAll('\\"', "'") ?? "no message";
}
