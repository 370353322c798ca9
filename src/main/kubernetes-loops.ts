import { ChartLoop, type ChartLoopOptions } from "../agent/kubernetes/chart-loop.ts";
import { ServiceLoop } from "../agent/kubernetes/service-loop.ts";
import type { SideLoop } from "../agent/side-loops.ts";
import type { ThisMember } from "../agent/this-member.ts";
import type { KubernetesConfig } from "../config/kubernetes-config.ts";
import type { ServiceRole } from "../decision/kubernetes/decide-slice.ts";
import { kubernetesApi } from "../host/kubernetes/kubernetes-api.ts";

/**
 * Returns the side loops of a member in Kubernetes. They maintain the Services' endpoints, apply the chart's
 * spec, and report the pod's status.
 */
export function kubernetesLoops(
  self: ThisMember,
  config: KubernetesConfig,
  asOwner: ChartLoopOptions["asOwner"],
): readonly SideLoop[] {
  const { podIp: ip, primaryService, standbyService, wantedSecret } = config;
  const readSpec: ChartLoopOptions["readSpec"] = async (...spec) =>
    (await import("../host/members/read-plan.ts")).readChartSpec(...spec);
  const options = { ...self, api: kubernetesApi(config), services: config, asOwner, readSpec };
  const serviceLoopsFor = (role: ServiceRole, service: string | null) =>
    service === null ? [] : [new ServiceLoop({ ...options, role, service })];
  const loops = [
    ...serviceLoopsFor("primary", primaryService),
    ...serviceLoopsFor("standbys", standbyService),
    ...(wantedSecret === null ? [] : [new ChartLoop({ ...options, secretName: wantedSecret })]),
  ];
  const reports = () => {
    const problems = loops.flatMap((loop) => loop.troubles);
    return { pod: problems.length === 0 ? { ip } : { ip, troubles: problems } };
  };
  return [...loops, { name: "pod", reports }];
}
