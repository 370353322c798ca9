/**
 * Standbys that replay WAL late, so that what somebody deletes by mistake is still there (`roadmap/0017-upstreams.md`). They never
 * acknowledge a commit, and are never promoted.
 */

import type { Member } from "../member.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import type { ClusterSpec, Delay } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import type { LateStatus } from "./late-status.ts";

/** The configured delay of a member. Null: it replays at once. */
export function delayOf({ replication }: Pick<ClusterSpec, "replication">, name: string): Delay | null {
  const delays = replication?.delays ?? {};
  return Object.hasOwn(delays, name) ? (delays[name] ?? null) : null;
}

/** Why a member is never promoted, as the end of a sentence. Null: it may be. */
export function whyNeverPrimary(
  spec: Pick<ClusterSpec, "replication">,
  { name, tags }: Pick<Member, "name" | "tags">,
): string | null {
  if (tags.isNoFailover) return "has the tag no-failover";
  return delayOf(spec, name) === null ? null : "replays WAL with a delay";
}

/** Whether a standby is known to have replayed a commit of this moment, or a later one. It does not pass its own target. */
export function hasPassed({ untilMs, replayedAtMs }: LateStatus, momentMs: number): boolean {
  return untilMs !== momentMs && replayedAtMs !== null && replayedAtMs >= momentMs;
}

/** As PostgreSQL's `recovery_min_apply_delay` takes it. */
export const DELAY_MS_MAX = 2 ** 31 - 1;

/** Why members cannot replay as late as somebody wants now, as a sentence. Null: they can. */
export function whyNotDelays({ members, reign, spec }: ClusterState, wanted: ClusterSpec): string | null {
  const { delays = {} } = wanted.replication ?? {};
  const names = Object.keys(delays);
  for (const name of names) {
    const member = members.find((each) => each.name === name);
    if (member === undefined) return `there is no member '${name}'`;
    if (member.kind === "witness") return `${name} is a witness, and has no PostgreSQL`;
    if (member.isLeaving === true) return `${name} is being removed`;
    if (member.id === reign?.primaryId)
      return `${name} is the primary ('guacamole switchover' makes another member primary)`;
  }
  const isNew = names.some((name) => delayOf(spec, name) === null);
  if (isNew && reign !== null && reign.fence !== null)
    return "a failover is running, and may need this standby: try again when there is a primary";
  if (names.length > 0 && restoreCommandOf(wanted) === "")
    return "a delayed standby reads WAL from the archive: first set archive_command and restore_command, for example with 'guacamole backup set --archive-dir DIRECTORY'";
  const others = members.filter(
    (each) => each.kind === "data" && each.isLeaving !== true && each.id !== reign?.primaryId,
  );
  const isAnyLeft = others.some((each) => whyNeverPrimary(wanted, each) === null);
  return names.length === 0 || isAnyLeft ? null : "no standby would be left that can become primary";
}
