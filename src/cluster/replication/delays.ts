/**
 * Delayed standbys, which replay WAL late so that data that was deleted by mistake can be recovered
 * (`roadmap/0017-upstreams.md`). A delayed standby never acknowledges a commit and is never promoted.
 */

import type { Member } from "../member.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import type { ClusterSpec, Delay } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import type { DelayedStatus } from "./delayed-status.ts";

/** Returns the configured replay delay of a member, or null if the member has no delay. */
export function delayOf({ replication }: Pick<ClusterSpec, "replication">, name: string): Delay | null {
  const delays = replication?.delays ?? {};
  return Object.hasOwn(delays, name) ? (delays[name] ?? null) : null;
}

/**
 * Returns why a member is never promoted, as the rest of a sentence whose subject is the member. Null if the
 * member may be promoted.
 */
export function whyNeverPrimary(
  spec: Pick<ClusterSpec, "replication">,
  { name, tags }: Pick<Member, "name" | "tags">,
): string | null {
  if (tags.isNoFailover) return "has the tag no-failover";
  return delayOf(spec, name) === null ? null : "replays WAL with a delay";
}

/**
 * Checks whether a delayed standby is known to have replayed a commit that was made at `momentMs` or later.
 * The result is false for the standby's own recovery target, because replay does not pass that target.
 */
export function hasReplayedPast({ untilMs, replayedAtMs }: DelayedStatus, momentMs: number): boolean {
  return untilMs !== momentMs && replayedAtMs !== null && replayedAtMs >= momentMs;
}

/** The largest value that PostgreSQL accepts for `recovery_min_apply_delay`. */
export const DELAY_MS_MAX = 2 ** 31 - 1;

/** Returns a sentence that says why the delays in a new spec cannot be applied now, or null if they can. */
export function whyDelaysAreRefused(
  { members, reign, spec }: ClusterState,
  newSpec: ClusterSpec,
): string | null {
  const { delays = {} } = newSpec.replication ?? {};
  const names = Object.keys(delays);
  for (const name of names) {
    const member = members.find((each) => each.name === name);
    if (member === undefined) return `there is no member '${name}'`;
    if (member.kind === "witness") return `${name} is a witness, and has no PostgreSQL`;
    if (member.isLeaving === true) return `${name} is being removed`;
    if (member.id === reign?.primaryId)
      return `${name} is the primary ('guacamole switchover' makes another member primary)`;
  }
  const hasNewDelay = names.some((name) => delayOf(spec, name) === null);
  if (hasNewDelay && reign !== null && reign.fence !== null)
    return "a failover is running, and may need this standby: try again when there is a primary";
  if (names.length > 0 && restoreCommandOf(newSpec) === "")
    return "a delayed standby reads WAL from the archive: first set archive_command and restore_command, for example with 'guacamole backup set --archive-dir DIRECTORY'";
  const standbys = members.filter(
    (each) => each.kind === "data" && each.isLeaving !== true && each.id !== reign?.primaryId,
  );
  const hasPromotableStandby = standbys.some((each) => whyNeverPrimary(newSpec, each) === null);
  return names.length === 0 || hasPromotableStandby
    ? null
    : "no standby would be left that can become primary";
}
