/**
 * The leader's side of a lease: it returns the primary's stamp after a quorum has confirmed, later than the stamp's arrival, that this
 * member still leads. From the stamp on, the primary may run for `leaseMs` by its own clock.
 *
 * The next leader is elected after that confirmation, so it is enough if it counts `leaseMs` from its election.
 */
import type { Clock } from "../../base/clock.ts";
import type { Epoch, MemberId, Term } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { quorumMsOf } from "../../cluster/failover/patience.ts";
import { leaseMsOf, longestLeaseMs } from "../../cluster/state.ts";
import { leaseEndMs } from "../../decision/failover/lease.ts";
import { needsLease } from "../../decision/failover/quorum.ts";

/** The message to a primary, by the method `LEASE_METHOD`: its stamp, and how long the lease lasts from there. */
export interface LeaseGrant {
  readonly epoch: Epoch;
  readonly stampMs: number;
  readonly durationMs: number;
}

/** The method for grants between members. */
export const LEASE_METHOD = "grant-lease";

/** Reads a grant from another member. @throws {Error} with what is wrong. */
export function parseLeaseGrant(payload: unknown): LeaseGrant {
  const fields = typeof payload === "object" && payload !== null ? payload : {};
  const { epoch, stampMs, durationMs } = fields as Partial<Record<keyof LeaseGrant, unknown>>;
  const isWhole = Number.isSafeInteger(epoch) && Number(epoch) > 0;
  if (!isWhole || typeof stampMs !== "number" || typeof durationMs !== "number" || !(durationMs > 0))
    throw new Error("a lease needs an epoch, a stamp and a duration");
  return { epoch: epoch as Epoch, stampMs, durationMs };
}

export interface LeaseGrantsOptions {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly log: Log;
  /** Gives a grant to this member itself. */
  readonly grantHere: (grant: LeaseGrant) => void;
}

const CONFIRM_DEADLINE_MS = 1_000;

export class LeaseGrants {
  readonly #options: LeaseGrantsOptions;
  /** When the last returned stamp arrived, of any primary, during this member's leadership. */
  #grantedAtMs: number | null = null;
  #stampMs: number | null = null;
  #isConfirming = false;
  #seen: { readonly epoch: Epoch; readonly lsn: Lsn } | null = null;

  constructor(options: LeaseGrantsOptions) {
    this.#options = options;
  }

  /** Until when a lease can last, by this leader's clock. */
  leaseUntilMs(leadingSinceMs: number): number {
    const longestMs = longestLeaseMs(this.#options.consensus.state);
    return leaseEndMs(leadingSinceMs, this.#grantedAtMs, longestMs);
  }

  /** How far the primary was seen to have written in this epoch, while this member led. */
  get primaryLsn(): Lsn | null {
    const { reign } = this.#options.consensus.state;
    return this.#seen !== null && this.#seen.epoch === reign?.epoch ? this.#seen.lsn : null;
  }

  /** Another member leads, and counts earlier leases from its own election. */
  forget(): void {
    this.#grantedAtMs = null;
    this.#stampMs = null;
  }

  /** Looks at the primary's latest status, and starts to confirm a new stamp. */
  consider(leadingSinceMs: number): void {
    const { consensus } = this.#options;
    const { reign } = consensus.state;
    if (reign === null) return;
    const observation = consensus.observations.get(reign.primaryId);
    if (observation === undefined) return;
    const { postgres, promises, leaseStampMs } = observation.status;
    if (postgres.kind === "primary" && promises.walEpoch === reign.epoch)
      this.#seen = { epoch: reign.epoch, lsn: postgres.writtenLsn };
    const isWanted = needsLease(consensus.state) && reign.fence === null && leaseStampMs !== undefined;
    const isNew = leaseStampMs !== this.#stampMs && observation.statusAtMs >= leadingSinceMs;
    if (!isWanted || !isNew || this.#isConfirming) return;
    this.#isConfirming = true;
    const stamp = { epoch: reign.epoch, stampMs: leaseStampMs };
    void this.#confirm(reign.primaryId, stamp, consensus.raft.term).finally(() => {
      this.#isConfirming = false;
    });
  }

  async #confirm(
    primaryId: MemberId,
    stamp: { readonly epoch: Epoch; readonly stampMs: number },
    term: Term,
  ): Promise<void> {
    const { consensus, clock, log, selfId, grantHere } = this.#options;
    // A late confirmation is as good as a quick one: the lease counts from the stamp.
    const deadlineMs = Math.max(CONFIRM_DEADLINE_MS, quorumMsOf(consensus.state.spec.timing));
    const confirmed = await consensus.barrier(deadlineMs);
    const { raft, state } = consensus;
    const isStillLeading = raft.role === "leader" && raft.term === term;
    const { reign } = state;
    const isStillReigning = reign?.epoch === stamp.epoch && reign.fence === null;
    if (confirmed.kind !== "reached" || !isStillLeading || !isStillReigning) return;
    const grant = { epoch: stamp.epoch, stampMs: stamp.stampMs, durationMs: leaseMsOf(state) };
    // Counted before it is sent, because it may arrive even after an error. The stamp was taken earlier.
    this.#stampMs = stamp.stampMs;
    this.#grantedAtMs = clock.nowMs();
    if (primaryId === selfId) {
      grantHere(grant);
      return;
    }
    try {
      await consensus.call(primaryId, LEASE_METHOD, grant, CONFIRM_DEADLINE_MS);
    } catch (error) {
      // The grant or its answer was lost. The next stamp is returned again.
      log.debug("lease.grant-lost", { epoch: grant.epoch, error: String(error) });
    }
  }
}
