/**
 * The primary's PostgreSQL publishes the revision of the cluster's `pg_hba.conf` rules to the poolers. A
 * pooler whose member is down has no other means to learn that the rules have changed.
 */
import { accessForMembers } from "../hba/hba-own.ts";
import type { ClusterState } from "../state.ts";
import type { PoolerSettings } from "./pooler.ts";

/**
 * Returns the text that the primary publishes. It includes the cluster's id, because a standby cluster or a
 * restored copy has the text of another cluster.
 */
export function publishedRulesTextOf(state: ClusterState): string {
  return `rules ${accessForMembers(state)?.revision ?? 0} of ${state.clusterId}`;
}

/**
 * Checks whether the primary has published newer rules than this pooler has. A primary that cannot
 * write leaves an earlier text or none. After a reset to the default rules, that earlier
 * text has the higher revision. So published rules are newer only if their revision exceeds the spec
 * generation that this pooler has.
 *
 * @param isMemberUnresponsive true if the pooler's member is unresponsive. Only then are the default rules treated as
 * newer, because their revision is 0, even after a reset.
 */
export function areRulesStale(
  publishedText: string,
  poolerRules: Pick<PoolerSettings, "clusterId" | "rulesRevision" | "generation">,
  isMemberUnresponsive: boolean,
): boolean {
  const [, revision, clusterId] = /^rules (\d+) of (.+)$/.exec(publishedText) ?? [];
  if (clusterId === undefined || clusterId !== poolerRules.clusterId) return false;
  const ownRevision = poolerRules.rulesRevision ?? 0;
  return (
    Number(revision) > (poolerRules.generation ?? ownRevision) ||
    (isMemberUnresponsive && revision === "0" && ownRevision > 0)
  );
}
