/**
 * Decides how a cluster gets its data once all its members have joined and are empty: the leader applies the
 * spec file, and then initializes PostgreSQL or becomes a standby cluster. Nothing happens unless every host
 * has the same spec file, or none has one (roadmap/0015-automatic-initialization.md).
 */
import type { Result } from "../base/result.ts";
import type { BootstrapHold, ResolvedSiteSpec } from "./bootstrapper-options.ts";
import type { HostAnswer } from "./decide-bootstrap.ts";
import type { HostSelfReport } from "./presence.ts";

/** What the Raft leader knows when it decides. */
export interface FirstStartView {
  /** This cluster's part of the leader's own spec file. The value is null if the leader has no spec file. */
  readonly plan: Result<ResolvedSiteSpec | null, string>;
  readonly own: HostSelfReport;
  readonly hostAnswers: readonly HostAnswer[];
  readonly size: number;
  /** The hash of the resolved spec file that this leader has applied, or null if it has applied none. */
  readonly appliedPlanHash: string | null;
}

/** What the Raft leader does next. */
export type FirstStartStep =
  | BootstrapHold
  | { readonly kind: "apply"; readonly plan: ResolvedSiteSpec }
  | {
      readonly kind: "follow";
      readonly plan: ResolvedSiteSpec;
      readonly follow: NonNullable<ResolvedSiteSpec["follow"]>;
    }
  | { readonly kind: "initialize"; readonly plan: ResolvedSiteSpec | null };

/** Must be called only after `decideInitialization` has allowed the initialization. */
export function decideFirstStart(view: FirstStartView): FirstStartStep {
  if (!view.plan.ok) return { kind: "ask", why: `on ${view.own.name}, ${view.plan.error}`, spec: "refused" };
  const plan = view.plan.value;
  const answers = [view.own, ...view.hostAnswers.flatMap(({ presence }) => presence ?? [])];
  // Only hosts that are already members report their spec file.
  const members = answers.filter(({ standing }) => standing.kind === "member");
  const hosts = [...new Map(members.map((each) => [each.instance, each])).values()];
  const difference = whySpecFilesDiffer(view.own.name, plan, hosts);
  if (difference !== null) return { kind: "ask", why: difference };
  if (plan === null) return { kind: "initialize", plan };
  if (hosts.length < view.size) {
    const unansweredClauses = view.hostAnswers.flatMap(({ address, problem }) =>
      problem === null ? [] : `; ${address}: ${problem}`,
    );
    return {
      kind: "wait",
      why: `${hosts.length} of ${view.size} hosts have compared their spec files with each other so far${unansweredClauses.join("")}`,
    };
  }
  if (view.appliedPlanHash !== plan.mark && Object.keys(plan.sections).length > 0)
    return { kind: "apply", plan };
  if (plan.follow !== null) return { kind: "follow", plan, follow: plan.follow };
  // The hosts of a lost site come back just as empty as new hosts, and only the standby site can show the
  // difference. So no data is created until each standby site in the file has reported that it has none.
  const unconfirmedSite = plan.followers.find(
    ({ site }) => !hosts.some(({ file }) => file?.emptySites.includes(site)),
  );
  return unconfirmedSite === undefined
    ? { kind: "initialize", plan }
    : { kind: "wait", why: describeAwaitedSite(unconfirmedSite.site), spec: "accepted" };
}

/** Returns the reason to wait when one host has no spec file while other hosts have one. */
export function describeMissingSpecFile(name: string): string {
  return `${name} has no spec file, and other hosts have one: give every host the same [cluster] spec-file, and restart guacamole where you add it`;
}

function whySpecFilesDiffer(
  ownName: string,
  plan: ResolvedSiteSpec | null,
  hosts: readonly HostSelfReport[],
): string | null {
  const hostWithInvalidFile = hosts.find(({ file }) => file?.mark === null);
  if (hostWithInvalidFile !== undefined)
    return `on ${hostWithInvalidFile.name}, ${hostWithInvalidFile.file?.says}`;
  const differingHost = hosts.find(({ file }) => file?.mark !== plan?.mark);
  if (differingHost === undefined) return null;
  if (plan === null || differingHost.file === undefined)
    return describeMissingSpecFile(plan === null ? ownName : differingHost.name);
  const names = [ownName, differingHost.name].toSorted().join(" and ");
  return `the spec files of ${names} differ, or the secrets that they name: give every host the same file and secrets`;
}

function describeAwaitedSite(site: string): string {
  return `it waits until the site ${site}, its future standby cluster, reports that it has no data: see 'guacamole status' there. If ${site} has data, this site was lost and must not begin empty: see "Rebuild a lost site" in docs/reference/site-links.md. To begin without ${site}, take its 'follow' out of the spec file for now`;
}
