/** The Helm chart on a real node in the guest, in a namespace that enforces the profile `restricted`. The release is `orders`. */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version } from "../../../package.json";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ClusterStory } from "../cluster-story.ts";
import { PodImages } from "../hosts/pod-images.ts";
import { whyNoKubernetes } from "../kubernetes/programs.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { testedBinary } from "../tested-binary.ts";
import { Guest } from "./guest.ts";
import { makeGuestDisk } from "./guest-disk.ts";
import { whyNoGuest } from "./guest-root.ts";

/** By the chart's default name. */
const IMAGE = `docker.io/library/guacamole:${version}`;
export const POSTGRES_IMAGE = `${IMAGE}-postgres`;
/** Of the guest's clock, for one script. Only what hangs takes so long. */
const SECONDS_MAX = 400;
/** The same for one event. */
const WAIT_SECONDS = 200;

export interface ContainerStatus {
  readonly name: string;
  readonly restartCount: number;
  readonly state: { readonly terminated?: { readonly exitCode: number } };
}

export interface SeenPod {
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly status: {
    readonly initContainerStatuses?: readonly ContainerStatus[];
    readonly containerStatuses?: readonly ContainerStatus[];
  };
}

/** Those of the member and of PostgreSQL. */
export const containersOf = ({ status }: SeenPod): readonly ContainerStatus[] => [
  ...(status.initContainerStatuses ?? []),
  ...(status.containerStatuses ?? []),
];

/** A pod's log and status go with it, so both are kept as a collector would. */
const COLLECT = `mkdir /var/log/kept
  while sleep 2; do cp -lrn /var/log/pods/. /var/log/kept || true; done >/dev/null 2>&1 &
  kubectl get pods --watch -o jsonpath='{@}{"\\n"}' >/var/log/pods.jsonl 2>/var/log/watch.log &`;

/** A directory of the node. */
export const volumeOf = (pod: string): string => `/volumes/${pod}`;

function localVolume(pod: string): object {
  const anyNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "Exists" }] };
  return {
    ...{ apiVersion: "v1", kind: "PersistentVolume", metadata: { name: pod } },
    spec: {
      ...{ capacity: { storage: "10Gi" }, accessModes: ["ReadWriteOnce"], local: { path: volumeOf(pod) } },
      claimRef: { namespace: "shop", name: `data-${pod}` },
      nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
    },
  };
}

export class KubeletCluster extends ClusterStory {
  readonly #directory = mkdtempSync(join(tmpdir(), "guacamole-kubelet-"));
  readonly #images = new PodImages(this.#directory);
  readonly #processorSeconds: number;
  #guest: Guest | null = null;

  static refusal(): string | null {
    return whyNoKubernetes() ?? PodImages.refusal() ?? whyNoGuest();
  }

  /** @param processorMinutes of this machine, for the guest's whole life. */
  constructor(processorMinutes: number) {
    super();
    this.#processorSeconds = processorMinutes * 60;
    remember(this);
  }

  /** The images, the guest, Kubernetes, the cluster's secret, and a volume for each of these pods. */
  async prepare(...pods: readonly string[]): Promise<void> {
    this.#images.makeBases();
    this.#images.build(IMAGE, testedBinary());
    const disk = makeGuestDisk(this.#directory, this.#images, [`${IMAGE}-sidecar`, POSTGRES_IMAGE]);
    this.#guest = new Guest(this.#directory, disk, this.#processorSeconds);
    await this.run(`/guest/start-kubernetes.sh
      kubectl create namespace shop
      kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
      kubectl create secret generic orders --from-literal cluster-secret=${"5e".repeat(32)}
      mkdir -p ${pods.map(volumeOf).join(" ")}
      ${COLLECT}`);
    await this.create(pods.map(localVolume));
  }

  /** As root on the node, with kubectl and helm, and the chart in `chart`. @throws {Error} if it fails. */
  async run(script: string): Promise<string> {
    if (this.#guest === null) throw new Error("the guest was not booted");
    const { exitCode, output } = await this.#guest.shell(script, SECONDS_MAX);
    if (exitCode !== 0) throw new Error(`${script}\nended with ${exitCode}: ${output}`);
    return output.trim();
  }

  /** Waits until a command of the node's shell succeeds. */
  async untilWorks(command: string): Promise<void> {
    await this.run(`until { ${command}; } >/run/$$.last 2>&1; do
      [ $SECONDS -lt ${WAIT_SECONDS} ] || { cat /run/$$.last; exit 1; }; sleep 2; done`);
  }

  /** Waits until a member says so of the cluster, by the guest's clock. */
  async untilSeen(isWanted: (seen: ClusterDocument) => boolean): Promise<ClusterDocument> {
    const uptime = async () => Number.parseFloat(await this.run("cat /proc/uptime"));
    for (const last = (await uptime()) + WAIT_SECONDS; (await uptime()) < last; await this.run("sleep 3")) {
      const seen = await this.seenByAny();
      if (seen !== null && isWanted(seen)) return seen;
    }
    throw new Error("waited in vain for the cluster's status");
  }

  async write(file: string, text: string): Promise<void> {
    await this.run(`base64 -d >${file} <<<${Buffer.from(text).toString("base64")}`);
  }

  async create(items: readonly object[]): Promise<void> {
    await this.write("objects.json", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
    await this.run("kubectl create --validate=false -f objects.json");
  }

  async pod(name: string): Promise<SeenPod> {
    return JSON.parse(await this.run(`kubectl get pod ${name} -o json`));
  }

  /** Waits until a pod is gone. @returns its last status. */
  async untilGone({ metadata: { name, uid } }: SeenPod): Promise<SeenPod> {
    await this.untilWorks(`[ ! -d /var/lib/kubelet/pods/${uid} ]`);
    await this.untilWorks(
      `now=$(kubectl get pod ${name} --ignore-not-found -o jsonpath={.metadata.uid}) && [ "$now" != ${uid} ]`,
    );
    return JSON.parse(await this.run(`grep '"uid":"${uid}"' /var/log/pods.jsonl | tail -1`));
  }

  /** A pattern of the node's shell for the files of a container's log, also after its pod has ended. */
  logFiles({ metadata }: SeenPod, container: string): string {
    return `/var/log/kept/*_${metadata.uid}/${container}/*.log`;
  }

  /** What Kubernetes has noted for this reason, one a line. */
  async events(reason: string): Promise<string> {
    return this.run(`kubectl get events --field-selector reason=${reason} \\
      -o jsonpath='{range .items[*]}{.involvedObject.name}: {.message}{"\\n"}{end}'`);
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    if (this.#guest?.isRunning !== true) return null;
    const { exitCode, output } = await this.#guest.shell(
      `for pod in orders-{0,1,2}; do
        kubectl exec $pod -c member -- guacamole status --output json >/run/$$.json 2>/dev/null || true
        [ ! -s /run/$$.json ] || exec cat /run/$$.json
      done; exit 1`,
      SECONDS_MAX,
    );
    return exitCode === 0 ? JSON.parse(output) : null;
  }

  protected async printLogs(part: string): Promise<void> {
    if (this.#guest?.isRunning !== true) return;
    const { output } = await this.#guest.shell(
      `set +e; kubectl get pods,pvc,endpointslices -o wide; kubectl get events --sort-by .lastTimestamp | tail -40
      tail -n 8 /var/log/*.log | cut -c -400; tail -n 60 /var/log/kept/*/*/*.log | cut -c -600`,
      SECONDS_MAX,
    );
    process.stdout.write(`\n'${part}' failed:\n${output}\n`);
  }

  protected async removeCluster(): Promise<void> {
    await this.#guest?.stop();
    await this.#images.remove();
    removed(this);
  }
}
