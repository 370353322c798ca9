/** The interface through which the loops read and replace single Kubernetes objects. */
import type { Result } from "../../base/result.ts";

export interface KubernetesObject {
  readonly kind: "EndpointSlice" | "Secret" | "Pod" | "StatefulSet";
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly resourceVersion: string;
    readonly annotations?: Readonly<Record<string, string | undefined>>;
  };
  readonly data?: Readonly<Record<string, string | undefined>>;
  readonly endpoints?:
    | readonly { readonly addresses: readonly string[]; readonly targetRef?: { readonly name?: string } }[]
    | null;
}

export interface KubernetesFailure {
  /** The HTTP status, or null if there was no answer. */
  readonly status: number | null;
  /** The reason, as a clause that can be embedded in a sentence. */
  readonly why: string;
}

export type KubernetesResult = Promise<Result<KubernetesObject, KubernetesFailure>>;

export interface KubernetesApi {
  get(kind: KubernetesObject["kind"], name: string): KubernetesResult;
  /** Replaces the object. It fails with status 409 if the object has changed since it was read. */
  replace(object: KubernetesObject): KubernetesResult;
}

/** Returns the remedy for a failed request. */
export function remedyForFailure({ status }: KubernetesFailure): string {
  if (status === 404)
    return "'helm upgrade' creates it again. A tool that deploys the chart must not leave out EndpointSlices.";
  if (status === 401 || status === 403)
    return "The pod's service account needs 'get' and 'update' on it: 'helm upgrade' creates the Role again.";
  return "guacamole retries automatically. Commits are safe meanwhile, and failover works.";
}
