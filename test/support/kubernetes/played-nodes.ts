/**
 * Plays all that a real control plane lacks without nodes: kubelets, DNS and a provisioner of volumes. A real kubelet would change the
 * kernel's settings. Each new pod gets another address.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NamespaceHost } from "../hosts/network-namespaces.ts";
import type { PodImages } from "../hosts/pod-images.ts";
import type { ControlPlane } from "./control-plane.ts";
import type { Claim, Pod } from "./objects.ts";
import { type Node, PlayedPod } from "./played-pod.ts";

const NODES = 6;
const KUBELET_PORT = 10_250;
const LOOK_MS = 200;

export class PlayedNodes {
  readonly #node: Node;
  readonly #free: NamespaceHost[];
  /** By uid. */
  readonly #pods = new Map<string, PlayedPod>();
  #logs: Bun.Server<undefined> | null = null;
  #isOver = false;
  #loop: Promise<void> = Promise.resolve();

  constructor(api: ControlPlane, images: PodImages, directory: string, hosts: readonly NamespaceHost[]) {
    this.#node = { api, images, directory, hostsFile: join(directory, "hosts") };
    this.#free = [...hosts];
    mkdirSync(directory, { recursive: true });
  }

  /** Those whose containers run. */
  get pods(): readonly PlayedPod[] {
    return [...this.#pods.values()];
  }

  async start(): Promise<void> {
    const { address, servingTls: tls } = this.#node.api;
    this.#logs = Bun.serve({
      hostname: address,
      port: KUBELET_PORT,
      tls,
      fetch: ({ url }) => this.#logAt(url),
    });
    const kubelet = {
      addresses: [{ type: "InternalIP", address }],
      daemonEndpoints: { kubeletEndpoint: { Port: KUBELET_PORT } },
    };
    const room = { cpu: "8", memory: "32Gi", pods: "20" };
    for (let number = 1; number <= NODES; number += 1) {
      const name = `node${number}`;
      const labels = { "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": `zone${number % 3}` };
      const status = { capacity: room, allocatable: room, conditions: [{ type: "Ready", status: "True" }] };
      await this.#node.api.send("POST", "/api/v1/nodes", {
        metadata: { name, labels },
        status: { ...status, ...kubelet },
      });
    }
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#loop;
    await Promise.all(this.pods.map((pod) => pod.kill()));
    await this.#logs?.stop(true);
  }

  /** For `/containerLogs/NAMESPACE/POD/CONTAINER`, with the lines of all the pod's containers. */
  #logAt(url: string): Response {
    const [, , namespace, name] = new URL(url).pathname.split("/");
    const found = this.pods.find(
      ({ pod: { metadata } }) => metadata.namespace === namespace && metadata.name === name,
    );
    return found === undefined ? new Response(null, { status: 404 }) : new Response(found.lines().join("\n"));
  }

  async #run(): Promise<void> {
    for (; !this.#isOver; await Bun.sleep(LOOK_MS)) {
      await this.#provide();
      const pods = await this.#node.api.list<Pod>("/api/v1/pods");
      for (const played of this.pods)
        if (!pods.some(({ metadata }) => metadata.uid === played.pod.metadata.uid))
          await this.#forget(played);
      for (const pod of pods) await this.#keep(pod);
      // The scheduler can miss a volume that is bound at once, and then tries again only when a node changes.
      const labels = { woken: String(Math.floor(Date.now() / 1_000)) };
      if (pods.some(({ spec }) => spec.nodeName === undefined))
        await this.#node.api.send("PATCH", "/api/v1/nodes/node1", { metadata: { labels } });
    }
  }

  async #keep(pod: Pod): Promise<void> {
    const { uid, name, namespace, deletionTimestamp, deletionGracePeriodSeconds = 0 } = pod.metadata;
    const played = this.#pods.get(uid);
    const remove = () =>
      this.#node.api.send("DELETE", `/api/v1/namespaces/${namespace}/pods/${name}`, {
        gracePeriodSeconds: 0,
        preconditions: { uid },
      });
    if (deletionTimestamp !== undefined) {
      if (played === undefined) await remove();
      else if (!played.isEnding) void played.end(deletionGracePeriodSeconds).then(remove);
      return;
    }
    const host = played === undefined && pod.spec.nodeName !== undefined ? this.#free.shift() : undefined;
    if (host === undefined) return;
    const started = new PlayedPod(this.#node, pod, host);
    this.#pods.set(uid, started);
    this.#publishNames();
    await started.start();
  }

  async #forget(played: PlayedPod): Promise<void> {
    await played.kill();
    this.#pods.delete(played.pod.metadata.uid);
    this.#free.push(played.host);
    this.#publishNames();
  }

  /** A headless Service has the addresses of all its pods. */
  #publishNames(): void {
    const lines = this.pods.flatMap(({ pod: { metadata, spec }, host }) => {
      if (spec.subdomain === undefined) return [];
      const service = `${spec.subdomain}.${metadata.namespace}.svc.cluster.local`;
      return [`${host.address} ${metadata.name}.${service}`, `${host.address} ${service}`];
    });
    // In place and never shorter, because containers read it meanwhile.
    const text = ["127.0.0.1 localhost", ...lines, ""].join("\n").padEnd(4_096, "\n");
    writeFileSync(this.#node.hostsFile, text, { flag: this.pods.length === 1 ? "w" : "r+", mode: 0o644 });
  }

  async #provide(): Promise<void> {
    const { api } = this.#node;
    for (const { metadata, spec } of await api.list<Claim>("/api/v1/persistentvolumeclaims")) {
      if (spec.volumeName !== undefined) continue;
      const { name, namespace, uid } = metadata;
      await api.send("POST", "/api/v1/persistentvolumes", {
        metadata: { name: `volume-${uid}` },
        spec: {
          ...{
            capacity: spec.resources.requests,
            accessModes: ["ReadWriteOnce"],
            hostPath: { path: "/played" },
          },
          claimRef: { name, namespace, uid },
        },
      });
    }
  }
}
