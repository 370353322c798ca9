/** The primary shows the revision of the cluster's rules to the poolers, since one whose member is down hears of it in no other way. */
import { givenAccess } from "../hba/hba-own.ts";
import type { ClusterState } from "../state.ts";
import type { PoolerSettings } from "./pooler.ts";

/** With the cluster's id: a site that follows, or a restored copy, has the text of another cluster. */
export function shownRulesOf(state: ClusterState): string {
  return `rules ${givenAccess(state)?.revision ?? 0} of ${state.clusterId}`;
}

/**
 * A primary of an older release, or one that cannot write, leaves an earlier text, or none. After a reset that text has the higher revision,
 * so rules are later only if they are beyond the generation that this pooler has.
 *
 * @param isAlone the member is silent. Only then the default rules count as later ones: their revision is 0, also after a reset.
 */
export function areRulesStale(
  shown: string,
  own: Pick<PoolerSettings, "clusterId" | "rulesRevision" | "generation">,
  isAlone: boolean,
): boolean {
  const [, revision, clusterId] = /^rules (\d+) of (.+)$/.exec(shown) ?? [];
  if (clusterId === undefined || clusterId !== own.clusterId) return false;
  const ownRevision = own.rulesRevision ?? 0;
  return (
    Number(revision) > (own.generation ?? ownRevision) || (isAlone && revision === "0" && ownRevision > 0)
  );
}
