/** Checks of the policies, shared by all routes that set them. */

import { nothingLeft } from "../../base/assert.ts";
import type { BreakGlassPolicy } from "../../cluster/roles/break-glass.ts";
import {
  breakGlassPolicyOf,
  type ClusterSpec,
  type Durability,
  TIMING_PROFILES,
  type Timing,
  validateTiming,
} from "../../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../../cluster/state.ts";
import { ApiProblem } from "../http/problem.ts";
import type { BreakGlassPolicyChange } from "../roles/break-glass-documents.ts";
import type { TopologyChange } from "./policy-documents.ts";

/** @throws {ApiProblem} 422 if the times contradict each other. */
export function requireSoundTiming(timing: Timing): void {
  const valid = validateTiming(timing);
  if (!valid.ok) throw contradiction("timing", valid.error);
}

/** @throws {ApiProblem} 422 if there are fewer standbys than must acknowledge, or all members are in one zone. */
export function requireEnoughStandbys({ members }: ClusterState, durability: Durability): void {
  if (durability.mode !== "quorum") return;
  const staying = members.filter(({ kind, isLeaving }) => kind === "data" && isLeaving !== true);
  const zones = new Set(staying.flatMap(({ tags }) => tags.zone ?? []));
  if (durability.acrossZones === true && zones.size < 2)
    throw contradiction(
      "durability.acrossZones",
      "all members are in one zone ('guacamole member set NAME --zone ZONE' sets it)",
    );
  const others = staying.length - 1;
  if (durability.synchronousStandbys <= Math.max(1, others)) return;
  throw contradiction(
    "durability.synchronousStandbys",
    `${durability.synchronousStandbys} is more than the number of standbys (${others})`,
  );
}

/** With durations in seconds. */
export function describeBreakGlassPolicy(spec: ClusterSpec): Required<BreakGlassPolicyChange> {
  const { approvals, durationMsDefault, durationMsMax, ...rest } = breakGlassPolicyOf(spec);
  nothingLeft(rest);
  return { approvals, defaultSeconds: durationMsDefault / 1_000, maxSeconds: durationMsMax / 1_000 };
}

/** @throws {ApiProblem} 422 if the default duration exceeds the maximum. */
export function changedBreakGlass(spec: ClusterSpec, change: BreakGlassPolicyChange): BreakGlassPolicy {
  const present = breakGlassPolicyOf(spec);
  const { approvals = present.approvals, defaultSeconds, maxSeconds } = change;
  const durationMsDefault = defaultSeconds === undefined ? present.durationMsDefault : defaultSeconds * 1_000;
  const durationMsMax = maxSeconds === undefined ? present.durationMsMax : maxSeconds * 1_000;
  if (durationMsDefault > durationMsMax)
    throw contradiction("defaultSeconds", "must not be more than maxSeconds");
  return { approvals, durationMsDefault, durationMsMax };
}

export function changedTiming(timing: Timing, change: TopologyChange["timing"]): Timing {
  if (change === undefined) return timing;
  return "profile" in change ? TIMING_PROFILES[change.profile] : { ...timing, ...change };
}

/** With the lease in effect, even if none is configured. */
export function effectiveTiming(state: Pick<ClusterState, "spec" | "featureLevel">) {
  const { heartbeatMs, electionMsMin, electionMsMax, suspectMs } = state.spec.timing;
  return { heartbeatMs, electionMsMin, electionMsMax, suspectMs, leaseMs: leaseMsOf(state) };
}

export function contradiction(field: string, what: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${field}: ${what}. Nothing was changed.`,
  });
}
