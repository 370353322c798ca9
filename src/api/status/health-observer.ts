import type { Lsn } from "../../base/lsn.ts";
import { doubtOf } from "../../cluster/failover/known-data.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { asFarAsKnown } from "../../cluster/replication/standby-progress.ts";
import { memberById } from "../../cluster/state.ts";
import { balancingOf } from "../../cluster/status/balancing.ts";
import { turnsReadersAway } from "../../cluster/status/fitness.ts";
import { type HealthView, healthStateOf } from "../../cluster/status/health.ts";
import { asLastAnswered, type LastAnswer, lastAnswerAfter } from "../../cluster/status/last-answer.ts";
import { keepsAllOut } from "../../cluster/status/refusal.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  newestLsnOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { isPoolerOut } from "../../decision/kubernetes/pooler-out.ts";
import type { ApiPorts } from "../http/ports.ts";
import { tryReadSnapshot } from "../http/read-snapshot.ts";

/**
 * The input of all health checks. It keeps the last primary's WAL position, because standbys are compared with it
 * while there is no primary.
 */
export class HealthObserver {
  readonly #ports: ApiPorts;
  #primaryLsn: Lsn | null = null;
  #lastAnswer: LastAnswer | null = null;

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /** Null before this member formed or joined. */
  view(): HealthView | null {
    const snapshot = tryReadSnapshot(this.#ports);
    if (snapshot === null) return null;
    const newestLsn = newestLsnOf(snapshot);
    this.#primaryLsn = newestLsn ?? this.#primaryLsn;
    const { selfId, selfStatus, state, nowMs } = snapshot;
    this.#lastAnswer = selfStatus && lastAnswerAfter(this.#lastAnswer, selfStatus, state, nowMs);
    const self = selfStatus && { memberId: selfId, ...asLastAnswered(selfStatus, this.#lastAnswer) };
    const existing = self?.postgres.kind === "foreign" ? self.postgres.existing : undefined;
    return {
      selfId,
      self:
        self?.postgres.kind === "standby"
          ? { ...self, postgres: asFarAsKnown(snapshot, selfId, self.postgres) }
          : self,
      state: healthStateOf(state),
      primaryLsn: this.#primaryLsn,
      isPrimarySeen: newestLsn !== null,
      diskMs: patienceOf(state.spec).diskMs,
      hostMs: patienceOf(state.spec).hostMs,
      ...(state.following?.headId === selfId && state.following.ending === null ? { isHead: true } : {}),
      ...(selfStatus?.reason === "cut-off" || this.#ports.isStranded?.() === true ? { isCutOff: true } : {}),
      ...(selfStatus !== null && doubtOf(snapshot, selfStatus) !== null ? { isUnknown: true } : {}),
      ...(keepsAllOut(selfStatus?.checks?.refusal) ? { isRefusing: true } : {}),
      ...(leavesReadersToOthers(snapshot, selfStatus) ? { isUnfit: true } : {}),
      ...(selfStatus?.pooler === undefined ? {} : { pooler: selfStatus.pooler.state }),
      ...(selfStatus?.pooler?.closedFor === undefined
        ? {}
        : { poolerClosedFor: selfStatus.pooler.closedFor }),
      ...(isPoolerOut(snapshot) ? { isPoolerOut: true } : {}),
      balancing: balancingOf(this.#ports.balancing, memberById(state, selfId)?.tags, existing?.balancing),
    };
  }
}

/** A health check names no database. So a standby that lets nobody into one keeps the readers of the others, unless another standby serves all. */
function leavesReadersToOthers(snapshot: ClusterSnapshot, self: MemberStatus | null): boolean {
  if (!turnsReadersAway(snapshot, self)) return false;
  return snapshot.state.members.some(({ id, tags }) => {
    const status = statusOf(snapshot, id);
    if (status?.postgres.kind !== "standby" || isUnreachable(snapshot, id)) return false;
    const isExcluded = tags.isNoLoadBalance === true || status.isNoLoadBalance === true;
    const isCurrent = status.postgres.whyShut === undefined && status.postgres.late === undefined;
    return isCurrent && !isExcluded && !turnsReadersAway(snapshot, status);
  });
}
