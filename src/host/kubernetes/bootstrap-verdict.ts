/**
 * Reports to Helm's hook whether the chart's spec was accepted or refused, during bootstrap, while the
 * cluster has no data.
 */
import { recordVerdict } from "../../agent/kubernetes/chart-secret.ts";
import type { Result } from "../../base/result.ts";
import type { ResolvedSiteSpec } from "../../bootstrap/bootstrapper-options.ts";
import type { MemberProcessOptions } from "../member-options.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

type PlanResult = Result<ResolvedSiteSpec | null, string>;

/**
 * Records on the chart's Secret whether the spec was accepted or refused, but only if the Secret still
 * contains the spec that was judged. A Secret that cannot be read is ignored: the `Bootstrapper` repeats the
 * verdict, and reports an unreadable Secret itself.
 */
export async function recordBootstrapVerdict(
  { config: { founding, kubernetes }, clock, log }: MemberProcessOptions,
  cluster: string,
  judgedPlan: PlanResult,
  refusal: string | null,
): Promise<void> {
  if (founding === null || founding.specFile !== undefined || kubernetes?.wantedSecret == null) return;
  const api = kubernetesApi(kubernetes);
  const secretResult = await api.get("Secret", kubernetes.wantedSecret);
  if (!secretResult.ok) return;
  const { readBootstrapPlanFromSecret } = await import("../members/read-plan.ts");
  const keyOf = (plan: PlanResult) => (plan.ok ? plan.value?.mark : plan.error);
  if (
    keyOf(await readBootstrapPlanFromSecret(secretResult.value, cluster, founding.secret)) ===
    keyOf(judgedPlan)
  )
    await recordVerdict({ api, clock, log }, secretResult.value, refusal);
}
