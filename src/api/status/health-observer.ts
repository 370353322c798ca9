import type { Lsn } from "../../base/lsn.ts";
import { whyDataUnknown } from "../../cluster/failover/known-data.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { withLatestKnownPositions } from "../../cluster/replication/standby-progress.ts";
import { memberById } from "../../cluster/state.ts";
import { mergeLoadBalancerTags } from "../../cluster/status/balancing.ts";
import { refusesSomeReaders } from "../../cluster/status/fitness.ts";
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
import type { ApiPorts } from "../http/ports.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";

/**
 * Gathers the input of all health checks. It remembers the last primary's WAL position, because the standbys'
 * lag is measured against that position while there is no primary.
 */
export class HealthObserver {
  readonly #ports: ApiPorts;
  #primaryLsn: Lsn | null = null;
  #lastAnswer: LastAnswer | null = null;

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
}

/**
 * Checks whether this standby should fail its health checks because it turns readers away, for example from a
 * database that refuses logins.
 *
 * A health check names no database, so failing it also turns away the readers of the other databases. The
 * standby therefore fails it only if another standby can serve all of them.
 */
function shouldRedirectReaders(snapshot: ClusterSnapshot, self: MemberStatus | null): boolean {
  if (!refusesSomeReaders(snapshot, self)) return false;
  return snapshot.state.members.some(({ id, tags }) => {
    const status = statusOf(snapshot, id);
    if (status?.postgres.kind !== "standby" || isUnreachable(snapshot, id)) return false;
    const isExcluded = tags.isNoLoadBalance === true || status.isNoLoadBalance === true;
    const isCurrent = status.postgres.whyShut === undefined && status.postgres.late === undefined;
    return isCurrent && !isExcluded && !refusesSomeReaders(snapshot, status);
  });
}
