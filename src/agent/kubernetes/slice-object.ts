/** Converts between a Kubernetes EndpointSlice and the `Slice` that `decideSlice` works with. */

import type { Slice } from "../../decision/kubernetes/decide-slice.ts";
import type { KubernetesObject } from "./kubernetes-port.ts";

/** The annotation with the cluster's id. A slice without it is treated as never written. */
const CLUSTER_ANNOTATION = "guacamole/cluster";

/** The names of the chart's Services. A name is null if there is no such Service. */
export type ServiceNames = { readonly primaryService: string | null; readonly standbyService: string | null };

/**
 * Returns the `kubectl` command that removes the cluster's annotation, which frees the Services for another
 * cluster.
 */
export function releaseServicesCommand(
  { primaryService, standbyService }: ServiceNames,
  { metadata }: KubernetesObject,
): string {
  const names = [primaryService, standbyService].filter((name) => name !== null).join(" ");
  return `kubectl -n ${metadata.namespace} annotate endpointslice ${names} ${CLUSTER_ANNOTATION}-`;
}

export function readSlice({ metadata: { annotations = {} }, endpoints }: KubernetesObject): Slice {
  const clusterId = annotations[CLUSTER_ANNOTATION];
  const numberAnnotation = (name: string) => Number(annotations[`guacamole/${name}`]) || 0;
  const writer = annotations["guacamole/writer"] ?? "";
  return {
    stamp:
      clusterId === undefined
        ? null
        : { clusterId, writer, epoch: numberAnnotation("epoch"), term: numberAnnotation("term") },
    endpoints: (endpoints ?? []).map(({ addresses, targetRef }) => ({
      name: targetRef?.name ?? "",
      ip: addresses.join(),
    })),
  };
}

/**
 * Returns the object with new endpoints and annotations. Its ports, labels and all other fields stay as the
 * chart set them.
 */
export function withSlice(object: KubernetesObject, { stamp, endpoints }: Slice): KubernetesObject {
  const { metadata } = object;
  const annotations = {
    ...metadata.annotations,
    [CLUSTER_ANNOTATION]: stamp?.clusterId,
    "guacamole/writer": stamp?.writer,
    "guacamole/epoch": stamp?.epoch.toString(),
    "guacamole/term": stamp?.term.toString(),
  };
  return {
    ...object,
    metadata: { ...metadata, annotations },
    endpoints: endpoints.map(({ name, ip }) => ({
      addresses: [ip],
      conditions: { ready: true, serving: true, terminating: false },
      targetRef: { kind: "Pod", namespace: metadata.namespace, name },
    })),
  };
}
