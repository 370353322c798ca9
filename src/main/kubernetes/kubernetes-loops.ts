import { ServiceLoop } from "../../agent/kubernetes/service-loop.ts";
import { WantedLoop, type WantedLoopOptions } from "../../agent/kubernetes/wanted-loop.ts";
import type { Watcher } from "../../agent/monitoring/watcher.ts";
import type { SideLoop } from "../../agent/side-loops.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { CliError } from "../../cli/client/exit-code.ts";
import { parseSpecFile } from "../../cli/spec/read-spec.ts";
import { kubernetesApi } from "./kubernetes-api.ts";
import type { KubernetesConfig } from "./kubernetes-config.ts";

/** All that a member does in Kubernetes. */
export function kubernetesLoops(
  watcher: Watcher,
  config: KubernetesConfig,
  asOwner: WantedLoopOptions["asOwner"],
): readonly SideLoop[] {
  const { podIp: ip, primaryService, standbyService, wantedSecret } = config;
  const options = {
    ...watcher,
    api: kubernetesApi(config),
    services: config,
    asOwner,
    parseSpec,
  };
  const loops = [
    ...(primaryService === null ? [] : [new ServiceLoop(options, "primary", primaryService)]),
    ...(standbyService === null ? [] : [new ServiceLoop(options, "standbys", standbyService)]),
    ...(wantedSecret === null ? [] : [new WantedLoop(options, wantedSecret)]),
  ];
  const reports = () => {
    const troubles = loops.flatMap((loop) => loop.troubles);
    return { pod: troubles.length === 0 ? { ip } : { ip, troubles } };
  };
  return [...loops, { name: "pod", reports }];
}

function parseSpec(text: string): Result<object, string> {
  try {
    return ok(parseSpecFile(text, "spec.yaml"));
  } catch (error) {
    if (error instanceof CliError) return err(error.message);
    throw error;
  }
}
