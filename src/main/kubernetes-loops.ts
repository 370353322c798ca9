import { ServiceLoop } from "../agent/kubernetes/service-loop.ts";
import { WantedLoop, type WantedLoopOptions } from "../agent/kubernetes/wanted-loop.ts";
import type { OwnMember } from "../agent/own-member.ts";
import type { SideLoop } from "../agent/side-loops.ts";
import type { KubernetesConfig } from "../config/kubernetes-config.ts";
import type { ServiceRole } from "../decision/kubernetes/decide-slice.ts";
import { kubernetesApi } from "../host/kubernetes/kubernetes-api.ts";

/**
 * Returns the side loops of a member in Kubernetes. They maintain the Services' endpoints, apply the chart's
 * spec, and report the pod's status.
 */
export function kubernetesLoops(
  self: OwnMember,
  config: KubernetesConfig,
  asOwner: WantedLoopOptions["asOwner"],
): readonly SideLoop[] {
  const { podIp: ip, primaryService, standbyService, wantedSecret } = config;
  const readSpec: WantedLoopOptions["readSpec"] = async (...spec) =>
    (await import("../host/members/read-plan.ts")).readChartSpec(...spec);
  const options = { ...self, api: kubernetesApi(config), services: config, asOwner, readSpec };
  const keep = (role: ServiceRole, service: string | null) =>
    service === null ? [] : [new ServiceLoop({ ...options, role, service })];
  const loops = [
    ...keep("primary", primaryService),
    ...keep("standbys", standbyService),
    ...(wantedSecret === null ? [] : [new WantedLoop({ ...options, secretName: wantedSecret })]),
  ];
  const reports = () => {
    const troubles = loops.flatMap((loop) => loop.troubles);
    return { pod: troubles.length === 0 ? { ip } : { ip, troubles } };
  };
  return [...loops, { name: "pod", reports }];
}
