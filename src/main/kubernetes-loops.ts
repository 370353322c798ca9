import { ChartLoop, type ChartLoopOptions } from "../agent/kubernetes/chart-loop.ts";
import { ServiceLoop } from "../agent/kubernetes/service-loop.ts";
import { StrayWritersLoop } from "../agent/kubernetes/stray-writers-loop.ts";
import { writersRecordFile } from "../agent/kubernetes/writers-record-file.ts";
import type { SideLoop } from "../agent/side-loops.ts";
import type { ThisMember } from "../agent/this-member.ts";
import type { PodStatus } from "../cluster/kubernetes/pod.ts";
import type { KubernetesConfig } from "../config/kubernetes-config.ts";
import type { ServiceRole } from "../decision/kubernetes/decide-slice.ts";
import { kubernetesApi } from "../host/kubernetes/kubernetes-api.ts";
import type { MemberPostgres } from "../host/local-postgres.ts";

interface KubernetesLoopDependencies {
  readonly asOwner: ChartLoopOptions["asOwner"];
  /** The local PostgreSQL. Null on a witness. */
  readonly local: MemberPostgres | null;
  /** The member's directory. */
  readonly dataDir: string;
}

/**
 * Returns the side loops of a member in Kubernetes. They maintain the Services' endpoints, apply the chart's
 * spec, disconnect stray writers, and report the pod's status.
 */
export function kubernetesLoops(
  self: ThisMember,
  config: KubernetesConfig,
  { asOwner, local, dataDir }: KubernetesLoopDependencies,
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
  const strayWriters =
    local === null || primaryService === null
      ? null
      : new StrayWritersLoop({
          ...options,
          service: primaryService,
          podIp: ip,
          store: writersRecordFile(dataDir, self.log),
          endEarlierSessions: local.endEarlierSessions,
        });
  const reports = (): { readonly pod: PodStatus } => {
    const problems = loops.flatMap((loop) => loop.troubles);
    return {
      pod: {
        ip,
        ...(problems.length > 0 && { troubles: problems }),
        ...(strayWriters?.mayGetWriters === true && { mayGetWriters: true }),
      },
    };
  };
  return [...loops, ...(strayWriters === null ? [] : [strayWriters]), { name: "pod", reports }];
}
