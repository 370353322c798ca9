import type { Lsn } from "../../base/lsn.ts";
import { whyDataUnknown } from "../../cluster/failover/known-data.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { respondedAtMs } from "../../cluster/monitoring/current-status.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { withLatestKnownPositions } from "../../cluster/replication/standby-progress.ts";
import { memberById } from "../../cluster/state.ts";
import { mergeLoadBalancerTags } from "../../cluster/status/balancing.ts";
import { hasOtherCollationVersion, refusesSomeReaders } from "../../cluster/status/fitness.ts";
import { type HealthView, healthStateOf } from "../../cluster/status/health.ts";
import {
  type LastAnswer,
  statusForHealthChecks,
  updateLastAnswer,
} from "../../cluster/status/last-answer.ts";
import { refusesAllClients } from "../../cluster/status/refusal.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  primaryWrittenLsnOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { isUnreadyForPooler } from "../../decision/kubernetes/pooler-readiness.ts";
import {
  MISSED_WAL_AT_START,
  type MissedWal,
  updateMissedWal,
} from "../../decision/replication/missed-wal.ts";
import type { ApiPorts } from "../http/ports.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";

/** However short the heartbeat timeout is, a status stays valid for longer than a slow check takes. */
const STATUS_VALID_MS_MIN = 5_000;

/**
 * Gathers the input of all health checks. It remembers the last primary's WAL position, because the standbys'
 * lag is measured against that position while there is no primary.
 */
export class HealthObserver {
  readonly #ports: ApiPorts;
  #primaryLsn: Lsn | null = null;
  #lastAnswer: LastAnswer | null = null;
  #missedWal: MissedWal | null = MISSED_WAL_AT_START;

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /**
   * Returns the current input of the health checks. Null if this member has not formed or joined a cluster
   * yet.
   */
  view(): HealthView | null {
    const snapshot = tryReadSnapshot(this.#ports);
    if (snapshot === null) return null;
    const newestLsn = primaryWrittenLsnOf(snapshot);
    this.#primaryLsn = newestLsn ?? this.#primaryLsn;
    const { selfId, selfStatus, state, nowMs } = snapshot;
    this.#lastAnswer = selfStatus && updateLastAnswer(this.#lastAnswer, selfStatus, state, nowMs);
    const self = selfStatus && { memberId: selfId, ...statusForHealthChecks(selfStatus, this.#lastAnswer) };
    const unmanagedServer = self?.postgres.kind === "foreign" ? self.postgres.existing : undefined;
    this.#missedWal = updateMissedWal(this.#missedWal, snapshot, self?.postgres);
    return {
      selfId,
      self:
        self?.postgres.kind === "standby"
          ? { ...self, postgres: withLatestKnownPositions(snapshot, selfId, self.postgres) }
          : self,
      state: healthStateOf(state),
      primaryLsn: this.#primaryLsn,
      isPrimarySeen: newestLsn !== null,
      diskMs: failureTimeoutsOf(state.spec).diskMs,
      hostMs: failureTimeoutsOf(state.spec).hostMs,
      ...(this.#missedWal?.isStale === true ? { isStale: true } : {}),
      ...(this.#missedWal?.isLagUnknown === true ? { isLagUnknown: true } : {}),
      ...(state.following?.headId === selfId && state.following.ending === null ? { isHead: true } : {}),
      ...(selfStatus?.reason === "cut-off" || this.#ports.isStranded?.() === true ? { isCutOff: true } : {}),
      ...(this.#ports.isIsolated?.() === true ? { isIsolated: true } : {}),
      ...(snapshot.raft.leaderId === null ? { isLeaderless: true } : {}),
      ...(state.reign !== null && selfStatus?.leaseEndedIn === state.reign.epoch
        ? { hasLeaseEnded: true }
        : {}),
      ...(selfStatus !== null && whyDataUnknown(snapshot, selfStatus) !== null ? { isUnknown: true } : {}),
      ...(refusesAllClients(selfStatus?.checks?.refusal) ? { isRefusing: true } : {}),
      ...(shouldRedirectReaders(snapshot, selfStatus) ? { isUnfit: true } : {}),
      ...(selfStatus?.pooler === undefined ? {} : { pooler: selfStatus.pooler.state }),
      ...(selfStatus?.pooler?.closedFor === undefined
        ? {}
        : { poolerClosedFor: selfStatus.pooler.closedFor }),
      ...(isUnreadyForPooler(snapshot) ? { isPoolerOut: true } : {}),
      balancing: mergeLoadBalancerTags(
        this.#ports.balancing,
        memberById(state, selfId)?.tags,
        unmanagedServer?.balancing,
      ),
    };
  }

  /** Returns `view` with the facts that hold only at this moment, which the supervisor is not sent. */
  currentView(snapshot: ClusterSnapshot | null): HealthView | null {
    const view = this.view();
    if (view === null || snapshot === null) return null;
    const isOutdated = (this.#ports.statusAgeMs?.() ?? 0) > Math.max(STATUS_VALID_MS_MIN, view.hostMs);
    return { ...view, isOutdated, isPoolerCutOff: isPoolerCutOff(snapshot) };
  }
}

/**
 * Checks whether the pooler fails because this host is cut off. That is known a second before the pooler
 * disconnects its writers, so that a load balancer sends their next connections elsewhere.
 */
function isPoolerCutOff({ selfId, selfStatus, state, raft, observations, nowMs }: ClusterSnapshot): boolean {
  const { reign, spec } = state;
  if (selfStatus?.reason === "cut-off") return true;
  // An isolated primary that has to stop reports other reasons from then on.
  const isDown = selfStatus?.postgres.kind === "starting" || selfStatus?.postgres.kind === "stopped";
  if (isDown && reign?.primaryId === selfId && raft.leaderId === null) return true;
  if (selfStatus?.pooler?.hasFailed !== true || raft.leaderId !== null || reign === null) return false;
  const primary = reign.primaryId === selfId ? undefined : observations.get(reign.primaryId);
  return primary !== undefined && nowMs - respondedAtMs(primary) > failureTimeoutsOf(spec).hostMs;
}

/**
 * Checks whether this standby should fail its health checks because it turns readers away, for example from a
 * database that refuses logins, or because its indexes may give them wrong results under another collation.
 *
 * A health check names no database, so failing it also turns away the readers of the other databases. The
 * standby therefore fails it only if another standby can serve all of them.
 */
function shouldRedirectReaders(snapshot: ClusterSnapshot, self: MemberStatus | null): boolean {
  const failsReaders = (status: MemberStatus | null) =>
    refusesSomeReaders(snapshot, status) || hasOtherCollationVersion(snapshot, status);
  if (!failsReaders(self)) return false;
  return snapshot.state.members.some(({ id, tags }) => {
    const status = statusOf(snapshot, id);
    if (status?.postgres.kind !== "standby" || isUnreachable(snapshot, id)) return false;
    const isExcluded = tags.isNoLoadBalance === true || status.isNoLoadBalance === true;
    const isCurrent = status.postgres.whyShut === undefined && status.postgres.late === undefined;
    return isCurrent && !isExcluded && !failsReaders(status);
  });
}
