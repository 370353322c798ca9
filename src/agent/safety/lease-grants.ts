/**
 * Grants leases to the primary, on the Raft leader.
 *
 * 1. The primary's status arrives with a *stamp*, a time by the primary's own clock.
 * 2. After that, the leader has a Raft quorum confirm that it is still the leader.
 * 3. The leader returns the stamp, and the primary may run for `leaseMs` from the stamp, by its own clock.
 *
 * Any later leader is elected after that confirmation. So it is safe for a new leader to count `leaseMs` from
 * its own election.
 */
import type { Clock } from "../../base/clock.ts";
import type { Epoch, MemberId, Term } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { quorumTimeoutMsOf } from "../../cluster/failover/timeouts.ts";
import { leaseMsOf, longestLeaseMs } from "../../cluster/state.ts";
import { leaseEndMs } from "../../decision/safety/lease.ts";
import { needsLease } from "../../decision/safety/quorum.ts";

/**
 * The message that grants a lease to a primary, sent with `LEASE_METHOD`. The lease lasts for `durationMs`
 * from `stampMs`, a time that the primary has read from its own clock and sent with its status. `epoch` is
 * the primary's term of office.
 */
export interface LeaseGrant {
  readonly epoch: Epoch;
  readonly stampMs: number;
  readonly durationMs: number;
}

/** The name of the call between members that delivers a grant. */
export const LEASE_METHOD = "grant-lease";

/** Parses a grant from another member. @throws {Error} if a field is missing or invalid. */
export function parseLeaseGrant(payload: unknown): LeaseGrant {
  const fields = typeof payload === "object" && payload !== null ? payload : {};
  const { epoch, stampMs, durationMs } = fields as Partial<Record<keyof LeaseGrant, unknown>>;
  const isEpochValid = Number.isSafeInteger(epoch) && Number(epoch) > 0;
  if (!isEpochValid || typeof stampMs !== "number" || typeof durationMs !== "number" || !(durationMs > 0))
    throw new Error("a lease needs an epoch, a stamp and a duration");
  return { epoch: epoch as Epoch, stampMs, durationMs };
}

export interface LeaseGrantsOptions {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly log: Log;
  /** Delivers a grant to this member itself, if the leader is also the primary's member. */
  readonly grantLocally: (grant: LeaseGrant) => void;
}

const CONFIRM_DEADLINE_MS = 1_000;

export class LeaseGrants {
  readonly #options: LeaseGrantsOptions;
  /**
   * When this leader last granted a lease, to any primary. That lease started before this time. Null if the
   * leader has granted none during its leadership.
   */
  #grantedAtMs: number | null = null;
  #grantedLeaseStartMs: number | null = null;
  #isConfirmingLeadership = false;
  #primaryPosition: { readonly epoch: Epoch; readonly lsn: Lsn } | null = null;

  constructor(options: LeaseGrantsOptions) {
    this.#options = options;
  }

  /** Returns the time until which a lease can last, by this leader's clock. */
  leaseUntilMs(leadingSinceMs: number): number {
    const longestMs = longestLeaseMs(this.#options.consensus.state);
    return leaseEndMs(leadingSinceMs, this.#grantedAtMs, longestMs);
  }

  /** How far the primary was last seen to have written WAL in this epoch. Null if it was not seen. */
  get primaryLsn(): Lsn | null {
    const { reign } = this.#options.consensus.state;
    return this.#primaryPosition !== null && this.#primaryPosition.epoch === reign?.epoch
      ? this.#primaryPosition.lsn
      : null;
  }

  /**
   * Records how far the primary has written. Every member does that, because it may explain a failover or become the
   * leader after the primary's status has lost its position.
   */
  recordPrimaryPosition(): void {
    const { state, observations } = this.#options.consensus;
    if (state.reign === null) return;
    const { epoch, primaryId } = state.reign;
    const { postgres, promises } = observations.get(primaryId)?.status ?? {};
    if (postgres?.kind === "primary" && promises?.walEpoch === epoch)
      this.#primaryPosition = { epoch, lsn: postgres.writtenLsn };
  }

  /**
   * Forgets the last grant when this member is not the leader. The new leader counts earlier leases from its
   * own election.
   */
  forget(): void {
    this.#grantedAtMs = null;
    this.#grantedLeaseStartMs = null;
  }

  /**
   * Reads the primary's latest status, and starts the confirmation for a grant if the status has a new stamp
   * (a reading of the primary's clock, from which a lease would count).
   */
  grantIfDue(leadingSinceMs: number): void {
    const { consensus } = this.#options;
    const { reign } = consensus.state;
    if (reign === null) return;
    const observation = consensus.observations.get(reign.primaryId);
    if (observation === undefined) return;
    const { leaseStampMs } = observation.status;
    const isWanted = needsLease(consensus.state) && reign.fence === null && leaseStampMs !== undefined;
    const isNew = leaseStampMs !== this.#grantedLeaseStartMs && observation.statusAtMs >= leadingSinceMs;
    if (!isWanted || !isNew || this.#isConfirmingLeadership) return;
    this.#isConfirmingLeadership = true;
    const stamp = { epoch: reign.epoch, stampMs: leaseStampMs };
    void this.#confirmAndGrant(reign.primaryId, stamp, consensus.raft.term).finally(() => {
      this.#isConfirmingLeadership = false;
    });
  }

  async #confirmAndGrant(
    primaryId: MemberId,
    stamp: { readonly epoch: Epoch; readonly stampMs: number },
    term: Term,
  ): Promise<void> {
    const { consensus, clock, log, selfId, grantLocally } = this.#options;
    // The deadline can be generous. A late confirmation is as safe as a quick one, because the lease counts
    // from the stamp.
    const deadlineMs = Math.max(CONFIRM_DEADLINE_MS, quorumTimeoutMsOf(consensus.state.spec.timing));
    const confirmed = await consensus.barrier(deadlineMs);
    const { raft, state } = consensus;
    const isStillLeading = raft.role === "leader" && raft.term === term;
    const { reign } = state;
    const isStillPrimary = reign?.epoch === stamp.epoch && reign.fence === null;
    if (confirmed.kind !== "reached" || !isStillLeading || !isStillPrimary) return;
    const grant = { epoch: stamp.epoch, stampMs: stamp.stampMs, durationMs: leaseMsOf(state) };
    // The grant is recorded before it is sent, because it may arrive even if the call fails. The stamp was
    // taken before the recorded time.
    this.#grantedLeaseStartMs = stamp.stampMs;
    this.#grantedAtMs = clock.nowMs();
    if (primaryId === selfId) {
      grantLocally(grant);
      return;
    }
    try {
      await consensus.call(primaryId, LEASE_METHOD, grant, CONFIRM_DEADLINE_MS);
    } catch (error) {
      // The grant or its answer was lost. No retry is needed, because the next stamp gets a grant of its own.
      log.debug("lease.grant-lost", { epoch: grant.epoch, error: String(error) });
    }
  }
}
