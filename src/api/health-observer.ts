import type { Lsn } from "../base/lsn.ts";
import { balancingOf } from "../cluster/balancing.ts";
import { whyUnfit } from "../cluster/fitness.ts";
import { type HealthView, healthStateOf } from "../cluster/health.ts";
import { doubtOf } from "../cluster/known-data.ts";
import { keepsAllOut } from "../cluster/refusal.ts";
import { memberById } from "../cluster/state.ts";
import { seenPrimary, tryReadSnapshot } from "./cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";

/**
 * The input of all health checks. It keeps the last primary's WAL position, because standbys are compared with it
 * while there is no primary.
 */
export class HealthObserver {
  readonly #ports: ApiPorts;
  #primaryLsn: Lsn | null = null;

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /** Null before this member formed or joined. */
  view(): HealthView | null {
    const snapshot = tryReadSnapshot(this.#ports);
    if (snapshot === null) return null;
    const primary = seenPrimary(snapshot);
    if (primary !== null) this.#primaryLsn = primary.writtenLsn;
    const { selfId, selfStatus, state } = snapshot;
    const self =
      selfStatus === null
        ? null
        : { memberId: selfId, postgres: selfStatus.postgres, promises: selfStatus.promises };
    const existing = self?.postgres.kind === "foreign" ? self.postgres.existing : undefined;
    return {
      selfId,
      self,
      state: healthStateOf(state),
      primaryLsn: this.#primaryLsn,
      isPrimarySeen: primary !== null,
      ...(selfStatus?.reason === "cut-off" ? { isCutOff: true } : {}),
      ...(selfStatus !== null && doubtOf(snapshot, selfStatus) !== null ? { isUnknown: true } : {}),
      ...(keepsAllOut(selfStatus?.checks?.refusal) ? { isRefusing: true } : {}),
      ...(whyUnfit(snapshot, selfStatus) === null ? {} : { isUnfit: true }),
      balancing: balancingOf(this.#ports.balancing, memberById(state, selfId)?.tags, existing?.balancing),
    };
  }
}
