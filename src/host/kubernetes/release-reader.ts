/** Reads the Kubernetes objects of a Helm release, for the chart's hooks. */

import {
  APPLIED_ANNOTATION,
  APPLIED_TO_ANNOTATION,
  secretValueOf,
  specHashOf,
  verdictIn,
} from "../../agent/kubernetes/chart-secret.ts";
import type { KubernetesApi, KubernetesObject } from "../../agent/kubernetes/kubernetes-port.ts";
import { readSlice } from "../../agent/kubernetes/slice-object.ts";
import { type DesiredPods, podNamesOf } from "../../cluster/kubernetes/pod.ts";
import { formatHostPort } from "../../config/host-port.ts";
import type { PodView, RolloutView } from "../../decision/kubernetes/decide-rollout.ts";
import type { SpecObservation } from "../../decision/kubernetes/decide-spec-wait.ts";
import { http } from "../../system/http.ts";

/** The fields of a Pod that the hooks read. */
interface Pod {
  readonly metadata: { readonly uid: string; readonly deletionTimestamp?: string };
  readonly spec: {
    readonly initContainers?: readonly {
      readonly name: string;
      readonly image: string;
      readonly env?: readonly { readonly name: string; readonly value?: string }[];
      readonly readinessProbe?: { readonly httpGet?: { readonly path: string; readonly port: number } };
    }[];
  };
  readonly status: {
    readonly podIP?: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
}

interface StatefulSet {
  readonly metadata: { readonly namespace: string };
  readonly spec: { readonly replicas: number; readonly updateStrategy: { readonly type: string } };
  readonly status: { readonly readyReplicas?: number };
}

const PROBE_DEADLINE_MS = 3_000;

/** Each method throws an `Error` if Kubernetes does not answer, or answers with an error other than 404. */
export class HelmReleaseReader {
  readonly #api: KubernetesApi;
  readonly #desiredPods: DesiredPods;
  readonly #templateHash: string;

  /** @param templateHash the value of `POD_TEMPLATE_HASH` in the pods of this revision. */
  constructor(api: KubernetesApi, desiredPods: DesiredPods, templateHash: string) {
    [this.#api, this.#desiredPods, this.#templateHash] = [api, desiredPods, templateHash];
  }

  /** Returns the state of the StatefulSet and its pods, or null if there is no StatefulSet yet. */
  async rollout(): Promise<RolloutView | null> {
    const statefulSet = await this.#get<StatefulSet>("StatefulSet", this.#desiredPods.prefix);
    if (statefulSet === null) return null;
    return {
      replicas: statefulSet.spec.replicas,
      readyReplicas: statefulSet.status.readyReplicas ?? 0,
      isManual: statefulSet.spec.updateStrategy.type === "OnDelete",
      pods: await this.#pods(),
    };
  }

  /** Returns the image of the member in each pod that exists. */
  async memberImages(): Promise<readonly string[]> {
    const pods = await Promise.all(podNamesOf(this.#desiredPods).map((name) => this.#get<Pod>("Pod", name)));
    return pods.flatMap((pod) => (pod && memberContainerOf(pod)?.image) ?? []);
  }

  /** Returns the spec that the members have been given in the chart's Secret, or null if there is none. */
  async specText(): Promise<string | null> {
    const secret = await this.#get("Secret", `${this.#desiredPods.prefix}-wanted`);
    return secret && secretValueOf(secret, "spec.yaml");
  }

  async observeSpec(): Promise<SpecObservation> {
    const { prefix } = this.#desiredPods;
    const slice = await this.#get("EndpointSlice", `${prefix}-primary`);
    const secret = await this.#get("Secret", `${prefix}-wanted`);
    const secretAnnotations = secret?.metadata.annotations ?? {};
    // Both ids are tried, because after a recovery the EndpointSlice still names the former cluster.
    const clusterIds = [
      secretAnnotations[APPLIED_TO_ANNOTATION] ?? [],
      (slice && readSlice(slice).stamp?.clusterId) ?? [],
    ].flat();
    return {
      isApplied:
        secret !== null &&
        clusterIds.some((id) => secretAnnotations[APPLIED_ANNOTATION] === specHashOf(id, secret)),
      verdict: secret && verdictIn(secret),
      pods: await this.#pods(),
    };
  }

  #pods(): Promise<readonly PodView[]> {
    return Promise.all(
      podNamesOf(this.#desiredPods).map(async (name) => {
        const pod = await this.#get<Pod>("Pod", name);
        if (pod === null) return { name, uid: null, isUp: false, isOutdated: false };
        const hash = memberContainerOf(pod)?.env?.find((each) => each.name === "POD_TEMPLATE_HASH")?.value;
        return {
          name,
          uid: pod.metadata.uid,
          isUp: await isUp(pod),
          isOutdated: hash !== this.#templateHash,
        };
      }),
    );
  }

  async #get<Fields = KubernetesObject>(
    kind: KubernetesObject["kind"],
    name: string,
  ): Promise<Fields | null> {
    const objectResult = await this.#api.get(kind, name);
    if (objectResult.ok) return objectResult.value as Fields;
    if (objectResult.error.status === 404) return null;
    throw new Error(objectResult.error.why);
  }
}

function memberContainerOf({ spec }: Pod) {
  return spec.initContainers?.find(({ name }) => name === "member");
}

/**
 * Checks whether the pod's member is up. A pod that is unready only because of its pooler still votes and
 * acknowledges commits, so the readiness probe is repeated with the pooler ignored.
 */
async function isUp(pod: Pod): Promise<boolean> {
  const { podIP: host, conditions = [] } = pod.status;
  if (pod.metadata.deletionTimestamp !== undefined) return false;
  if (conditions.some(({ type, status }) => type === "Ready" && status === "True")) return true;
  const probe = memberContainerOf(pod)?.readinessProbe?.httpGet;
  if (host === undefined || probe === undefined) return false;
  const url = new URL(probe.path, `http://${formatHostPort({ host, port: probe.port })}`);
  url.searchParams.set("pooler", "ignore");
  const answer = await http({ url: url.href, route: "direct", deadlineMs: PROBE_DEADLINE_MS });
  return answer.ok && answer.value.isOk;
}
