/** Decides whether a standby cluster could be promoted without losing commits. */
import type { Position } from "../../base/lsn.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import type { Member } from "../../cluster/member.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { hasWalOutsideHistory } from "../../cluster/site/source-probe-history.ts";
import type {
  HostPosition,
  SourceHost,
  SourceStatus,
  StandbyClusterState,
} from "../../cluster/site/standby-cluster.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../cluster-snapshot.ts";
import { dataMembersThatShouldRun } from "../cluster-view.ts";

/**
 * The end of the WAL on the member that has the most, and the source as that member finds it now.
 * `isShutdown` is true if the last WAL record is a shutdown checkpoint. `hosts` is empty if the member could
 * not probe the source.
 */
interface PromotionFindings {
  readonly position: Position;
  readonly isShutdown: boolean;
  readonly hosts: readonly SourceHost[];
  readonly primary: Position | null;
}

/** Returns the members that may become primary, and can be asked for the end of their WAL. */
export function promotableMembers(snapshot: ClusterSnapshot): readonly Member[] {
  return dataMembersThatShouldRun(snapshot.state).filter(
    (member) =>
      whyNeverPrimary(snapshot.state.spec, member) === null &&
      !isUnreachable(snapshot, member.id) &&
      whyMemberDataUnknown(snapshot, member.id) === null,
  );
}

/**
 * Compares this site's WAL with everything that members have seen of the source. A promotion is lossless only
 * if the source is not a linked site, is seen to have stopped cleanly, and was never seen with WAL that this
 * site lacks.
 */
export function assessPromotion(
  snapshot: ClusterSnapshot,
  following: StandbyClusterState,
  { position, isShutdown, hosts, primary }: PromotionFindings,
) {
  const { members, link } = snapshot.state;
  const isStopped =
    hosts.length > 0 && hosts.every(({ state }) => state === "refused" || state === "standby");
  const probes = members.flatMap(({ id }) => statusOf(snapshot, id)?.source ?? []);
  const epochProbes = probes.filter(({ epoch }) => epoch === following.epoch);
  const hostPositions = [
    ...epochProbes.flatMap(({ lastPositions = [] }) => lastPositions),
    ...hosts.flatMap(({ address, position }) => (position === undefined ? [] : [{ address, ...position }])),
  ];
  const doubts = reasonsToSuspectLoss(
    following,
    hostPositions,
    isShutdown && primary === null ? epochProbes : [],
    position,
  );
  const foundPrimaries = probes
    .flatMap(({ lastFound }) => lastFound ?? [])
    .filter(({ atMs }) => atMs >= following.sinceMs);
  const seenPositions = [...foundPrimaries, ...hostPositions, ...(primary === null ? [] : [primary])];
  const lackBytes = Math.max(
    0,
    ...seenPositions.map(({ timeline, lsn }) => (timeline === position.timeline ? lsn - position.lsn : 0)),
  );
  const newest = Math.max(following.history.timeline, ...seenPositions.map(({ timeline }) => timeline));
  const lastSeenMs = foundPrimaries.length === 0 ? null : Math.max(...foundPrimaries.map(({ atMs }) => atMs));
  const hasAllKnownWal =
    isShutdown && isStopped && lackBytes === 0 && newest <= position.timeline && doubts.length === 0;
  const isLossless = hasAllKnownWal && link?.other?.name === undefined && following.ending === null;
  return { doubts, lackBytes, newest, lastSeenMs, isLossless };
}

/**
 * Lists the reasons, a sentence each, why the source may have commits that the positions on this site's
 * timeline do not reveal.
 */
function reasonsToSuspectLoss(
  { halt, history }: StandbyClusterState,
  hostPositions: readonly HostPosition[],
  probesIfShutDown: readonly SourceStatus[],
  walEnd: Position,
): readonly string[] {
  const divergedHosts = hostPositions
    .filter((hostPosition) => hasWalOutsideHistory(hostPosition, history))
    .map(
      ({ address, timeline }) =>
        `${address} was seen with WAL of timeline ${timeline} that is not in this site's history.`,
    );
  const laterRuns = probesIfShutDown.flatMap(({ ranAfter }) =>
    ranAfter?.timeline === walEnd.timeline && ranAfter.lsn >= walEnd.lsn
      ? [`${ranAfter.address} was seen running after this site had received its last WAL record.`]
      : [],
  );
  return [
    ...new Set([
      ...(halt === undefined ? [] : [`Replication has stopped: ${halt}.`]),
      ...divergedHosts,
      ...laterRuns,
    ]),
  ];
}
