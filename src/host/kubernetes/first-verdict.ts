/** Tells Helm's hook what has become of the chart's spec, while the cluster has no data. */
import { noteVerdict } from "../../agent/kubernetes/wanted-secret.ts";
import type { Result } from "../../base/result.ts";
import type { SitePlan } from "../../bootstrap/founder-options.ts";
import type { MemberProcessOptions } from "../member-options.ts";
import { kubernetesApi } from "./kubernetes-api.ts";

type ReadPlan = Result<SitePlan | null, string>;

/** Only if the Secret still has the spec of that plan. The founder repeats it, and tells by itself of a Secret that cannot be read. */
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
