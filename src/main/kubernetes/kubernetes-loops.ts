/** All that a member does in Kubernetes, as one loop. */
import type { PodStatus } from "../../cluster/kubernetes/pod.ts";
import type { FounderOptions } from "../../founding/founder.ts";
import type { Watcher } from "../monitoring/watcher.ts";
import { kubernetesApi } from "./kubernetes-api.ts";
import type { KubernetesConfig } from "./kubernetes-config.ts";
import { ServiceLoop } from "./service-loop.ts";
import { WantedLoop } from "./wanted-loop.ts";

export class KubernetesLoops {
  readonly #ip: string;
  readonly #loops: readonly (ServiceLoop | WantedLoop)[];

  constructor(watcher: Watcher, config: KubernetesConfig, asOwner: FounderOptions["asOwner"]) {
    const { podIp, primaryService, standbyService, wantedSecret } = config;
    this.#ip = podIp;
    this.#loops = [
      ...(primaryService === null ? [] : [new ServiceLoop(watcher, config, "primary", primaryService)]),
      ...(standbyService === null ? [] : [new ServiceLoop(watcher, config, "standbys", standbyService)]),
      ...(wantedSecret === null
        ? []
        : [new WantedLoop(watcher, kubernetesApi(config), wantedSecret, asOwner)]),
    ];
  }

  start(): void {
    for (const loop of this.#loops) loop.start();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }

  get status(): PodStatus {
    const troubles = this.#loops.flatMap((loop) => loop.troubles);
    return troubles.length === 0 ? { ip: this.#ip } : { ip: this.#ip, troubles };
  }
}
