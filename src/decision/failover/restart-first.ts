/** Whether an old primary gets time to come back before another member is appointed. */
import { type ClusterSpec, failoverOf, isLeased } from "../../cluster/spec/spec.ts";
import type { Fence } from "../../cluster/state.ts";
import type { Reason } from "../reasons.ts";
import type { Lost } from "./judgement.ts";

/** What says only that the primary was gone, and not that something is wrong with its host. */
const ABSENCES: ReadonlySet<string> = new Set<Reason>([
  "postmaster-died",
  "lease-ended",
  "member-gone",
  "member-lost",
]);

/**
 * Whether a primary that crashed, was out of reach, or needs only a restart, is restarted instead of replaced. With a lease it may have commits that nobody else
 * has: also if it stopped because its whole network failed for a moment.
 */
export function isRestartFirst(spec: ClusterSpec, fence: Fence | null): boolean {
  if (fence === null) return false;
  const isCurable = fence.reason === "not-taking-connections" && fence.preferredId !== null;
  return isCurable || (ABSENCES.has(fence.reason) && restartsFirst(spec));
}

/** Whether the fence is to prefer the old primary. One that still runs has not crashed, and under a lease it may have commits alone. */
export function prefersReturn(spec: ClusterSpec, { reason, mayComeBack }: Lost): boolean {
  return mayComeBack === true && (restartsFirst(spec) || (isLeased(spec) && !ABSENCES.has(reason)));
}

/** The policy `onCrash`. */
function restartsFirst(spec: ClusterSpec): boolean {
  const { onCrash } = failoverOf(spec);
  return onCrash === "auto" ? isLeased(spec) : onCrash === "restart";
}
