/**
 * Decides how a cluster gets its data once all its members are there and empty: by the spec file, which every host must have alike
 * (roadmap/0015-automatic-initialization.md).
 */
import type { Result } from "../base/result.ts";
import type { Heard } from "./decide-founding.ts";
import type { Hold, SitePlan } from "./founder-options.ts";
import type { Presence } from "./presence.ts";

/** What the leader knows. */
export interface FirstStartView {
  /** Of the leader's own file. Null: it has none. */
  readonly plan: Result<SitePlan | null, string>;
  readonly own: Presence;
  readonly heard: readonly Heard[];
  readonly size: number;
  /** Of the plan that this leader has applied. Null: none. */
  readonly appliedMark: string | null;
}

/** What the leader does next. */
export type FirstStartStep =
  | Hold
  | { readonly kind: "apply"; readonly plan: SitePlan }
  | { readonly kind: "follow"; readonly plan: SitePlan; readonly follow: NonNullable<SitePlan["follow"]> }
  | { readonly kind: "initialize"; readonly plan: SitePlan | null };

/** Only for a cluster that `decideInitialization` lets begin. */
export function decideFirstStart(view: FirstStartView): FirstStartStep {
  if (!view.plan.ok) return { kind: "ask", why: `on ${view.own.name}, ${view.plan.error}`, spec: "refused" };
  const plan = view.plan.value;
  const answers = [view.own, ...view.heard.flatMap(({ presence }) => presence ?? [])];
  // Only members read their file.
  const members = answers.filter(({ standing }) => standing.kind === "member");
  const hosts = [...new Map(members.map((each) => [each.instance, each])).values()];
  const difference = whyNotAlike(view.own.name, plan, hosts);
  if (difference !== null) return { kind: "ask", why: difference };
  if (plan === null) return { kind: "initialize", plan };
  if (hosts.length < view.size) {
    const silent = view.heard.flatMap(({ address, problem }) =>
      problem === null ? [] : `; ${address}: ${problem}`,
    );
    return {
      kind: "wait",
      why: `${hosts.length} of ${view.size} hosts have compared their spec files with each other so far${silent.join("")}`,
    };
  }
  if (view.appliedMark !== plan.mark && Object.keys(plan.sections).length > 0) return { kind: "apply", plan };
  if (plan.follow !== null) return { kind: "follow", plan, follow: plan.follow };
  // Hosts that were lost come back as empty as new ones. Only the other site knows the difference.
  const unheard = plan.followers.find(
    ({ site }) => !hosts.some(({ file }) => file?.emptySites.includes(site)),
  );
  return unheard === undefined
    ? { kind: "initialize", plan }
    : { kind: "wait", why: awaitsSite(unheard.site), spec: "accepted" };
}

/** The reason to wait for a host without a spec file, while others have one. */
export function lacksFile(name: string): string {
  return `${name} has no spec file, and other hosts have one: give every host the same [cluster] spec-file, and restart guacamole where you add it`;
}

function whyNotAlike(ownName: string, plan: SitePlan | null, hosts: readonly Presence[]): string | null {
  const wrong = hosts.find(({ file }) => file?.mark === null);
  if (wrong !== undefined) return `on ${wrong.name}, ${wrong.file?.says}`;
  const other = hosts.find(({ file }) => file?.mark !== plan?.mark);
  if (other === undefined) return null;
  if (plan === null || other.file === undefined) return lacksFile(plan === null ? ownName : other.name);
  const names = [ownName, other.name].toSorted().join(" and ");
  return `the spec files of ${names} differ, or the secrets that they name: give every host the same file and secrets`;
}

function awaitsSite(site: string): string {
  return `it waits until the site ${site}, its future standby cluster, reports that it has no data: see 'guacamole status' there. If ${site} has data, this site was lost and must not begin empty: see "Rebuild a lost site" in docs/second-site.md. To begin without ${site}, take its 'follow' out of the spec file for now`;
}
