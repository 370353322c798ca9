/** A cluster from the Helm chart, in a namespace that enforces the profile `restricted`. */
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ApiClient } from "../../../src/cli/client/client.ts";
import { ClusterStory } from "../cluster-story.ts";
import { NamespaceNetwork } from "../hosts/network-namespaces.ts";
import { PodImages } from "../hosts/pod-images.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { testedBinary } from "../tested-binary.ts";
import { ControlPlane } from "./control-plane.ts";
import { PlayedNodes } from "./played-nodes.ts";
import type { PlayedPod } from "./played-pod.ts";
import { PlayedService } from "./played-service.ts";
import { CHART, whyNoKubernetes } from "./programs.ts";

export const NAMESPACE = "shop";
export const IMAGE = { repository: "localhost/guacamole", tag: "first" };
/** More than pods, so that no address is used again at once. */
const ADDRESSES = 9;

export class ChartCluster extends ClusterStory {
  readonly directory = mkdtempSync(join(tmpdir(), "guacamole-chart-"));
  readonly images = new PodImages(this.directory);
  readonly network = new NamespaceNetwork(ADDRESSES);
  readonly api = new ControlPlane(join(this.directory, "control"), this.network.ownAddress);
  readonly nodes = new PlayedNodes(this.api, this.images, join(this.directory, "pods"), this.network.hosts);
  readonly #services = new Map<string, PlayedService>();

  static refusal(): string | null {
    return whyNoKubernetes() ?? PodImages.refusal() ?? NamespaceNetwork.refusal();
  }

  constructor() {
    super();
    remember(this);
  }

  /** Kubernetes, the images, and the namespace with the cluster's secret. */
  async prepare(): Promise<void> {
    this.images.makeBases();
    this.images.build(`${IMAGE.repository}:${IMAGE.tag}`, testedBinary());
    await this.api.start();
    await this.nodes.start();
    await this.run(`kubectl create namespace ${NAMESPACE}
      kubectl label namespace ${NAMESPACE} pod-security.kubernetes.io/{enforce,warn}=restricted
      kubectl config set-context --current --namespace ${NAMESPACE}
      kubectl create secret generic orders --from-literal cluster-secret=$(openssl rand -hex 32)`);
  }

  /** In a shell with kubectl and helm. @throws {Error} if it fails. */
  async run(script: string): Promise<string> {
    const { exitCode, output } = await this.api.shell(script);
    if (exitCode !== 0) throw new Error(`${script}: ${output}`);
    return output;
  }

  /** Installs or upgrades the release `orders`, and waits until its pods are ready. */
  async helm(values: object, wait = "--wait"): Promise<string> {
    const file = join(this.directory, "values.json");
    writeFileSync(file, JSON.stringify({ existingSecret: "orders", image: IMAGE, ...values }));
    return this.run(`helm upgrade --install orders '${CHART}' --values '${file}' ${wait} --timeout 10m`);
  }

  service(name: string): PlayedService {
    const service = this.#services.get(name) ?? new PlayedService(this.api, NAMESPACE, name);
    this.#services.set(name, service);
    return service;
  }

  pod(name: string): PlayedPod {
    const found = this.nodes.pods.find(({ pod }) => pod.metadata.name === name);
    if (found === undefined) throw new Error(`no pod ${name} runs`);
    return found;
  }

  /** As the leader sees it. */
  async seenByAny(): Promise<ClusterDocument | null> {
    for (const pod of this.nodes.pods) {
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
