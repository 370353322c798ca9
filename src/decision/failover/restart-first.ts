/** Decides whether a failed primary gets time to come back before another member is appointed. */

import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { type ClusterSpec, failoverOf } from "../../cluster/spec/spec.ts";
import type { Reason } from "../reasons.ts";
import { mayLackCommits } from "../safety/quorum.ts";
import type { LostVerdict } from "./judgement.ts";

/**
 * The failover reasons that show only that the primary was gone, and not that something is wrong with its
 * host.
 */
const ABSENCE_REASONS: ReadonlySet<string> = new Set<Reason>([
  "postmaster-died",
  "lease-ended",
  "member-gone",
  "member-lost",
]);

/**
 * Checks whether a primary that crashed, was unreachable, or needs only a restart, is restarted instead of
 * replaced. Under a lease it may have commits that no other member has, even if it stopped only because its
 * whole network failed for a moment.
 */
export function isRestartFirst(spec: ClusterSpec, reign: EpochState): boolean {
  const { fence } = reign;
  if (fence === null) return false;
  const isCuredByRestart = fence.reason === "not-taking-connections" && fence.preferredId !== null;
  return isCuredByRestart || (ABSENCE_REASONS.has(fence.reason) && isRestartPolicy(spec, reign));
}

/**
 * Checks whether the fence should prefer the old primary as its own successor. A primary that still runs has
 * not crashed, so under a lease it is preferred whatever `onCrash` says: it may have commits that no other
 * member has.
 */
export function shouldPreferOldPrimary(
  spec: ClusterSpec,
  reign: EpochState,
  { reason, mayComeBack }: LostVerdict,
): boolean {
  return (
    mayComeBack === true &&
    (isRestartPolicy(spec, reign) || (mayLackCommits(reign) && !ABSENCE_REASONS.has(reason)))
  );
}

/**
 * Checks whether the policy `onCrash` asks for a restart before a failover. With `auto` the epoch's rules decide, and
 * not the spec: after a change to `quorum`, the primary still has commits that no standby has until a rule is settled.
 */
function isRestartPolicy(spec: ClusterSpec, reign: EpochState): boolean {
  const { onCrash } = failoverOf(spec);
  return onCrash === "auto" ? mayLackCommits(reign) : onCrash === "restart";
}
