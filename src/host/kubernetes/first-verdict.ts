/**
 * Reports to Helm's hook whether the chart's spec was accepted or refused, during bootstrap, while the
 * cluster has no data.
 */
import { noteVerdict } from "../../agent/kubernetes/wanted-secret.ts";
import type { Result } from "../../base/result.ts";
import type { SitePlan } from "../../bootstrap/founder-options.ts";
import type { MemberProcessOptions } from "../member-options.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

type ReadPlan = Result<SitePlan | null, string>;

/**
 * Records the verdict on the chart's Secret, but only if the Secret still contains the spec that was judged.
 * A Secret that cannot be read is ignored: the `Founder` repeats the verdict, and reports an unreadable
 * Secret itself.
 */
export async function noteFirstVerdict(
  { config: { founding, kubernetes }, clock, log }: MemberProcessOptions,
  cluster: string,
  judged: ReadPlan,
  refusal: string | null,
): Promise<void> {
  if (founding === null || founding.specFile !== undefined || kubernetes?.wantedSecret == null) return;
  const api = kubernetesApi(kubernetes);
  const found = await api.get("Secret", kubernetes.wantedSecret);
  if (!found.ok) return;
  const { planInSecret } = await import("../members/read-plan.ts");
  const keyOf = (plan: ReadPlan) => (plan.ok ? plan.value?.mark : plan.error);
  if (keyOf(await planInSecret(found.value, cluster, founding.secret)) === keyOf(judged))
    await noteVerdict({ api, clock, log }, found.value, refusal);
}
