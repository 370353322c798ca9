/**
 * Declares how the API shows, reads and checks the spec's sections `durability`, `failover`, `placement` and
 * `timing`.
 */

import { t } from "elysia";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import {
  type Durability,
  defaultFailover,
  quorumWithoutDefaults,
  type Timing,
  validateTiming,
} from "../../cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf } from "../../cluster/state.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { requireStandbysForRaisedQuorum } from "../replication/replication-section.ts";
import { conflictingValueProblem, section } from "../spec/section.ts";
import { DurabilitySchema, FailoverPolicySchema, PlacementSchema, TimingSchema } from "./policy-documents.ts";

export const durability = section("durability", {
  scope: "operator",
  schema: DurabilitySchema,
  show: (stored) => stored,
  read: (sent) => (sent.mode === "async" ? sent : quorumWithoutDefaults(sent)),
  check(target, { state }) {
    requireEnoughStandbys(state, target.durability);
    requireStandbysForRaisedQuorum(state, target);
  },
});

export const failover = section("failover", {
  scope: "operator",
  schema: orNull(FailoverPolicySchema),
  defaultToShow: (spec) => defaultFailover(spec.timing),
  show: (stored) => stored,
  read: (sent) => sent,
});

export const placement = section("placement", {
  scope: "operator",
  schema: orNull(PlacementSchema),
  show: (stored) => stored,
  read: (sent) => sent,
  check(spec, { state }) {
    const why =
      spec.placement === undefined ? null : whyNoPrimaryIn({ ...state, spec }, spec.placement.preferredZone);
    if (why !== null)
      throw conflictingValueProblem(
        "placement.preferredZone",
        `${why} ('guacamole member set NAME --zone ZONE' sets a member's zone)`,
      );
  },
});

/** Returns a clause that says why no member of the zone can ever become primary, or null if a member can. */
export function whyNoPrimaryIn({ members, spec }: ClusterState, zone: string): string | null {
  const stayingMembers = members.filter(({ kind, isLeaving }) => kind === "data" && !isLeaving);
  const membersInZone = stayingMembers.filter(({ tags }) => tags.zone === zone);
  if (membersInZone.some((member) => whyNeverPrimary(spec, member) === null)) return null;
  if (membersInZone.length > 0)
    return `in zone ${zone}, ${membersInZone.map((member) => `${member.name} ${whyNeverPrimary(spec, member)}`).join(", and ")}`;
  const zones = [...new Set(stayingMembers.flatMap(({ tags }) => tags.zone ?? []))].sort();
  return `no member with PostgreSQL is in zone ${zone}${zones.length === 0 ? "" : `, only in ${zones.join(", ")}`}`;
}

export const timing = section("timing", {
  scope: "operator",
  schema: t.Object(
    { ...TimingSchema.properties, leaseMs: t.Optional(TimingSchema.properties.leaseMs) },
    {
      ...NO_EXTRA_PROPERTIES,
      description:
        "Failure detection timeouts. If `leaseMs` is absent, the lease is derived from the other values",
    },
  ),
  show: (_stored, state) => effectiveTiming(state),
  read({ leaseMs, ...sent }, { state }) {
    const timingWithoutLease = storedTiming(sent);
    const derivedLeaseMs = leaseMsOf({ ...state, spec: { ...state.spec, timing: timingWithoutLease } });
    const isLeaseDerived = state.spec.timing.leaseMs === undefined && leaseMs === derivedLeaseMs;
    return leaseMs === undefined || isLeaseDerived ? timingWithoutLease : { ...timingWithoutLease, leaseMs };
  },
  check(target) {
    const validation = validateTiming(target.timing);
    if (!validation.ok) throw conflictingValueProblem("timing", validation.error);
  },
});

/**
 * Checks that the members can satisfy the quorum settings.
 * @throws {ApiProblem} 422 if more standbys must acknowledge a commit than exist (one is always allowed), or
 * if `acrossZones` is set and the members are in fewer than two zones.
 */
function requireEnoughStandbys({ members }: ClusterState, durability: Durability): void {
  if (durability.mode !== "quorum") return;
  const stayingMembers = members.filter(({ kind, isLeaving }) => kind === "data" && isLeaving !== true);
  const zones = new Set(stayingMembers.flatMap(({ tags }) => tags.zone ?? []));
  if (durability.acrossZones === true && zones.size < 2)
    throw conflictingValueProblem(
      "durability.acrossZones",
      "all members are in one zone ('guacamole member set NAME --zone ZONE' sets it)",
    );
  const standbyCount = stayingMembers.length - 1;
  if (durability.synchronousStandbys <= Math.max(1, standbyCount)) return;
  throw conflictingValueProblem(
    "durability.synchronousStandbys",
    `${durability.synchronousStandbys} is more than the number of standbys (${standbyCount})`,
  );
}

/** Returns the timing settings with the lease that is in effect, even if no lease is configured. */
export function effectiveTiming(state: Pick<ClusterState, "spec">) {
  const { heartbeatMs, electionMsMin, electionMsMax, suspectMs, isPatient } = state.spec.timing;
  const isPatientField = isPatient === true ? { isPatient } : {};
  return {
    heartbeatMs,
    electionMsMin,
    electionMsMax,
    suspectMs,
    ...isPatientField,
    leaseMs: leaseMsOf(state),
  };
}

/** Returns the timing settings in their stored form, which omits `isPatient` unless it is true. */
export function storedTiming({
  isPatient,
  ...rest
}: Omit<Timing, "isPatient"> & { isPatient?: boolean }): Timing {
  return isPatient === true ? { ...rest, isPatient } : rest;
}
