/** What a higher limit that standbys share means for the site that follows. */
import type { ParameterLayersChange } from "../../cluster/parameters/parameters.ts";
import { limitsBelow, limitsHeardIn, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";

/** For a change on the writing site, by what the other one has just said. Its silence refuses nothing. */
export function noticesOfLimits(
  snapshot: ClusterSnapshot,
  { cluster = {} }: ParameterLayersChange,
): readonly string[] {
  const { state, raft, observations } = snapshot;
  const site = state.link?.other?.name;
  if (site === undefined || state.following != null) return [];
  const theirs = limitsHeardIn(raft.leaderId === null ? undefined : statusOf(snapshot, raft.leaderId)?.link);
  const wanted = Object.fromEntries(
    Object.entries(cluster).map(([name, value]) => [name.toLowerCase(), Number(value)]),
  );
  const names = limitsBelow((theirs ?? siteLimitsOf(state, observations))?.running ?? {}, wanted).join(", ");
  if (names === "") return [];
  return [
    theirs === null
      ? `${names}: the site ${site} does not report its values at present. A member there with a lower value restarts automatically when the new value arrives in the WAL.`
      : `${names}: the site ${site} has a lower value. When you restart this site, that site first applies the new value and restarts its members one at a time, before the primary here restarts.`,
  ];
}
