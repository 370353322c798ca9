/**
 * Describes the consequences of a recovery in sentences: what is retained, what is lost, and what remains to
 * be done on other hosts. The code is pure.
 */

import { formatDuration } from "../base/duration.ts";
import type { MemberId } from "../base/ids.ts";
import { PREVIOUS_RELEASE } from "../base/previous-release.ts";
import type { NewGroupPlan } from "../cli/members/recover-ports.ts";
import { delayOf } from "../cluster/replication/delays.ts";
import { type ClusterState, memberById, memberName } from "../cluster/state.ts";
import type { EntryId } from "../raft/engine/message.ts";
import type { SurvivingData } from "./surviving-data.ts";

export interface Recovery {
  readonly before: ClusterState;
  readonly after: ClusterState;
  /** The PostgreSQL data on this host. Null if the data was not inspected. */
  readonly data: SurvivingData | null;
  readonly memberId: MemberId;
  /** The last entry in the old cluster's Raft log. */
  readonly last: EntryId;
  /** The number of entries at the end of the log that were not known to be committed. */
  readonly adoptedCount: number;
}

export function newGroupPlanOf({
  before,
  after,
  data,
  memberId,
  last,
  adoptedCount,
}: Recovery): NewGroupPlan {
  const name = memberName(before, memberId);
  const lostNames = before.members.filter(({ id }) => id !== memberId).map((each) => each.name);
  const uncommittedClause =
    adoptedCount === 0
      ? ""
      : `, including ${adoptedCount} ${adoptedCount === 1 ? "entry" : "entries"} that may not have been committed`;
  const delay = delayOf(before.spec, name);
  const { wayBack } = before;
  const hasNoFailoverTag = (state: ClusterState) => memberById(state, memberId)?.tags.isNoFailover;
  return {
    memberName: name,
    clusterName: before.name,
    clusterId: before.clusterId,
    kept: [
      `the cluster state up to entry ${last.index} of term ${last.term}${uncommittedClause}`,
      "the certificate authority, the API tokens, the settings",
      describePostgres(after, data, name),
      ...(after.link?.other == null
        ? []
        : [
            `the link to the site ${after.link.other.name}. If that site has taken over since this state, this site is demoted as soon as it finds out`,
          ]),
    ],
    dropped: [
      ...lostNames.map((each) => `${each} is removed, and its id can never be used again`),
      "the cluster's id: the new cluster has another one, and tells members of the old cluster to stop",
      "join tokens, and running operations",
      ...(delay === null
        ? []
        : [
            `if it becomes primary, the commits of the last ${formatDuration(delay.ms)} or more: ${name} is a delayed standby. Recover on another host, or restore from the archive afterwards`,
          ]),
      ...(wayBack?.memberId === memberId
        ? [
            `the rollback to PostgreSQL ${wayBack.from}, and every commit since the upgrade: ${name} still has the data from before the upgrade, and upgrades that data to PostgreSQL ${wayBack.to}`,
          ]
        : []),
      ...(hasNoFailoverTag(before) === hasNoFailoverTag(after) ? [] : [`the tag no-failover of ${name}`]),
    ],
    elsewhere: lostNames.flatMap((each) => {
      const isPrimary = before.reign !== null && memberName(before, before.reign.primaryId) === each;
      const stopAdvice = `${each}: if it boots with its old data, it stops as soon as this cluster reaches it, unless it runs a release before ${PREVIOUS_RELEASE}. Move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]), and let it join again`;
      return isPrimary
        ? [`${each} was primary: make sure that its PostgreSQL is stopped, and stays stopped`, stopAdvice]
        : [stopAdvice];
    }),
  };
}

function describePostgres(
  { reign, following, link }: ClusterState,
  data: SurvivingData | null,
  name: string,
): string {
  if (following?.ending === null)
    return `PostgreSQL on ${name}, as a standby of the remote primary. 'guacamole site promote' makes it primary`;
  if (following != null)
    return `PostgreSQL on ${name} as primary, if it has the WAL that the running promotion needs`;
  if (link?.own.offer != null)
    return `PostgreSQL on ${name}, as a standby until the other site has answered the site switchover. 'guacamole site promote' promotes it without that answer`;
  if (reign === null) return "PostgreSQL has no primary yet";
  if (data?.problem != null)
    return `no usable PostgreSQL on ${name}, so there will be no primary: ${data.problem}`;
  const describeStandby = (why: string) =>
    `PostgreSQL on ${name}, as a standby, because ${why}. --make-primary promotes it; commits that it has not received are lost`;
  if (reign.isAbandoned) return describeStandby("another member was primary or a failover was running");
  const { knownEpoch } = reign;
  const primary = `PostgreSQL on ${name} as primary`;
  const primaryDetails =
    "If it runs as primary, it is not restarted. Commits wait for no standby; those that it has not received are lost";
  if (data === null) {
    const condition = knownEpoch === undefined ? "" : " and it has followed no other primary since";
    return `${primary}, if its data is complete${condition} (not checked: that needs --config with the member's valid file). ${primaryDetails}`;
  }
  return knownEpoch !== undefined && data.promises.walEpoch > knownEpoch
    ? describeStandby(
        "the primary has changed since this state (if it is running as primary now, it stays primary)",
      )
    : `${primary}. ${primaryDetails}`;
}
