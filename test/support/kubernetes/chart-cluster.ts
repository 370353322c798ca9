/** A cluster from the Helm chart, in a namespace that enforces the profile `restricted`. */
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version } from "../../../package.json";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ApiClient } from "../../../src/cli/client/client.ts";
import { ClusterStory } from "../cluster-story.ts";
import { NamespaceNetwork } from "../hosts/network-namespaces.ts";
import { PodImages } from "../hosts/pod-images.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { ROOT } from "../source-tree.ts";
import { testedBinary } from "../tested-binary.ts";
import { ControlPlane } from "./control-plane.ts";
import type { Claim } from "./objects.ts";
import { PlayedNodes } from "./played-nodes.ts";
import type { PlayedPod } from "./played-pod.ts";
import { PlayedService } from "./played-service.ts";
import { CHART, whyNoKubernetes } from "./programs.ts";

export const NAMESPACE = "shop";
/** As in the manual's values. */
export const IMAGE = { repository: "registry.example/guacamole", tag: version };
/** More than pods, so that no address is used again at once. */
const ADDRESSES = 12;

export class ChartCluster extends ClusterStory {
  readonly directory = mkdtempSync(join(tmpdir(), "guacamole-chart-"));
  readonly images = new PodImages(this.directory);
  readonly network = new NamespaceNetwork(ADDRESSES);
  readonly api = new ControlPlane(join(this.directory, "control"), this.network.ownAddress);
  readonly nodes = new PlayedNodes(this.api, this.images, join(this.directory, "pods"), this.network.hosts);
  readonly #services = new Map<string, PlayedService>();
  /** Commands, pods and Services are those of this one. */
  #namespace = NAMESPACE;

  static refusal(): string | null {
    return whyNoKubernetes() ?? PodImages.refusal() ?? NamespaceNetwork.refusal();
  }

  constructor() {
    super();
    remember(this);
  }

  /** Kubernetes, the images, and the namespace. */
  async prepare(): Promise<void> {
    this.images.makeBases();
    this.images.build(`${IMAGE.repository}:${IMAGE.tag}`, testedBinary());
    await this.api.start();
    await this.nodes.start();
    await this.enterNew(NAMESPACE);
  }

  /** Makes a namespace, and goes on there. */
  async enterNew(namespace: string): Promise<void> {
    this.#namespace = namespace;
    await this.run(`kubectl create namespace ${namespace}
      kubectl label namespace ${namespace} pod-security.kubernetes.io/{enforce,warn}=restricted
      kubectl config set-context --current --namespace ${namespace}`);
  }

  /** As a tool restores a snapshot: the claim of a pod that is not there yet, with a copy of a directory. */
  async restoreVolume(pod: string, from: string): Promise<void> {
    const claim = await this.api.send<Claim>(
      "POST",
      `/api/v1/namespaces/${this.#namespace}/persistentvolumeclaims`,
      {
        metadata: { name: `data-${pod}` },
        spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Gi" } } },
      },
    );
    await this.run(`cp -a '${from}' '${join(this.directory, "pods", `volume-${claim?.metadata.uid}`)}'`);
  }

  /** Without those of hooks. */
  get pods(): readonly PlayedPod[] {
    return this.nodes.pods.filter(({ pod, isJob }) => !isJob && pod.metadata.namespace === this.#namespace);
  }

  /** Waits until a pod has logged these words. @returns their line. */
  async untilLogged(name: string, words: string): Promise<string> {
    const line = () =>
      this.pods
        .find(({ pod }) => pod.metadata.name === name)
        ?.lines()
        .find((each) => each.includes(words));
    await this.until(`${name} says '${words}'`, async () => line() !== undefined);
    return line() ?? "";
  }

  /** In a shell with kubectl and helm, and the chart where a clone has it. @throws {Error} if it fails. */
  async run(script: string, typed = ""): Promise<string> {
    // `kubectl exec` needs a kubelet. In place of a terminal, a command reads its input by --stdin.
    const { exitCode, output } = await this.api.shell(`set -o pipefail; ln -sfn '${join(ROOT, "src")}' src
      kubectl() {
        [ "$1" = exec ] || { command kubectl "$@"; return; }
        local input=; [ "$2" != -it ] || { input=--stdin; shift; }
        local pod=$2 container=recover; [ "$3" != -c ] || { container=$4; shift 2; }
        shift 3
        ${this.images.inShell} exec -i "$(command kubectl get pod $pod -o jsonpath={.metadata.uid})-$container" "$@" $input <<< '${typed}'
      }
      ${script}`);
    if (exitCode !== 0) throw new Error(`${script}: ${output}`);
    return output;
  }

  writeValues(text: string): void {
    writeFileSync(join(this.directory, "control", "orders.yaml"), text);
  }

  /** Installs or upgrades the release `orders`, and waits until its pods are ready. */
  async helm(values: object, wait = "--wait"): Promise<string> {
    this.writeValues(JSON.stringify(values));
    return this.run(`helm upgrade --install orders '${CHART}' --values orders.yaml ${wait} --timeout 10m`);
  }

  /** The same, where Helm is to fail. @returns what it prints. */
  refusedByHelm(values: object): Promise<string> {
    this.writeValues(JSON.stringify(values));
    return this.run(
      `if helm upgrade --install orders '${CHART}' --values orders.yaml --timeout 10m; then false; fi`,
    );
  }

  service(name: string): PlayedService {
    const service = this.#services.get(name) ?? new PlayedService(this.api, () => this.#namespace, name);
    this.#services.set(name, service);
    return service;
  }

  pod(name: string): PlayedPod {
    const found = this.pods.find(({ pod }) => pod.metadata.name === name);
    if (found === undefined) throw new Error(`no pod ${name} runs`);
    return found;
  }

  /** As the leader sees it. */
  async seenByAny(): Promise<ClusterDocument | null> {
    for (const pod of this.pods) {
      const path = join(pod.placeOf("data"), "member/api.sock");
      const api = new ApiClient({ token: null, targets: [{ kind: "unix", path }] });
      try {
        const seen = await api.get<ClusterDocument>("/v1/cluster", 2_000);
        if (seen.raft.leader === pod.pod.metadata.name) return seen;
      } catch (error) {
        // Nobody is there (yet, or any more).
        if (!(error instanceof Error) || error.name !== "CliError") throw error;
      }
    }
    return null;
  }

  protected async printLogs(part: string): Promise<void> {
    this.api.freezeApi(false);
    const { output } = await this.api.shell(
      "kubectl get pods,pvc,endpointslices -o wide; kubectl get events | tail -20",
    );
    process.stdout.write(`\n'${part}' failed:\n${output}\n`);
    const pods = join(this.directory, "pods");
    for (const file of readdirSync(pods).filter((each) => each.endsWith(".log")))
      process.stdout.write(
        `\n${file}:\n${readFileSync(join(pods, file), "utf8").split("\n").slice(-60).join("\n")}\n`,
      );
  }

  protected async removeCluster(): Promise<void> {
    this.api.freezeApi(false);
    await Promise.all([this.nodes.stop(), ...[...this.#services.values()].map((each) => each.stop())]);
    await this.api.stop();
    await this.images.remove();
    this.network.remove();
    removed(this);
  }
}
