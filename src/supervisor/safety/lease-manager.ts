/**
 * Enforces the primary's lease in the supervisor.
 *
 * A primary that acknowledges commits without standbys cannot be fenced by pledges. Instead it may run only
 * while it holds a lease from the leader, and the leader appoints no successor while that lease can be valid
 * (F6).
 *
 * So PostgreSQL must have stopped when the lease expires. The supervisor ensures that by the host's own
 * clock, even if the member hangs. It stores the lease, so that a new supervisor continues to enforce it.
 */
import { EPOCH_ZERO, type Epoch } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Watchdog } from "../failover/watchdog.ts";
import type { Postmaster } from "../postmaster.ts";
import { HostAlarm } from "../process/host-alarm.ts";
import type { HostTime } from "../process/host-time.ts";
import type { SupervisorReport } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";
import {
  extendedLease,
  isLeaseValid,
  type Lease,
  type LeaseExtension,
  shutdownTimeouts,
  stopsAtMs,
} from "./lease.ts";
import { LeaseFile } from "./lease-file.ts";

export interface LeaseManagerOptions {
  readonly leaseFile: string;
  readonly hostTime: HostTime;
  readonly postmaster: Postmaster;
  readonly watchdog: Watchdog;
  readonly log: Log;
  /**
   * Returns true if PostgreSQL runs and can still commit, and its data directory shows that it was promoted.
   */
  readonly isPrimary: () => boolean;
  /**
   * Returns true if the supervisor has pledged for this epoch. The epoch's lease is then not reported as
   * valid.
   */
  readonly isPledged: (epoch: Epoch) => boolean;
  /**
   * Called at each check of the lease's expiry (a tick) while PostgreSQL is primary under a lease. Its second
   * argument is the part of the time since the previous tick in which ticks were suspended on purpose.
   */
  readonly onPrimaryTick: (lease: Lease, suspendedMs: number) => void;
  /**
   * Called at each change with the lease under which PostgreSQL is primary, or with null if there is none.
   * The call comes before any file is written for the change.
   */
  readonly onLease: (lease: Lease | null) => void;
  /** Called when the lease has expired and the PostgreSQL that needed it has stopped. */
  readonly onExpired: (epoch: Epoch) => void;
}

const TICK_MS = 20;
/**
 * The fraction at the start of a lease during which no ticks (checks of the expiry) are needed. The next
 * extension normally comes sooner, and an unresponsive member is tolerated for longer.
 */
const TICKLESS_LEASE_FRACTION = 1 / 6;

/**
 * Stops PostgreSQL before its lease expires, even if the member hangs. The expiry is checked against the
 * host's own clock, in ticks that start when an extension is overdue.
 */
export class LeaseManager {
  readonly #options: LeaseManagerOptions;
  readonly #file: LeaseFile;
  #lease: Lease | null = null;
  /** True if PostgreSQL is primary under the lease, or was when the lease was granted. */
  #isPrimaryUnderLease = false;
  #isStoppingServer = false;
  #isTicking = false;
  /** The latest period in which ticks are suspended, by the host's clock. */
  #tickSuspension = { fromMs: 0, untilMs: 0 };
  #tickedAtMs = 0;
  readonly #alarm = new HostAlarm(() => this.#tickAndSchedule());

  /** Continues to enforce the lease that an earlier supervisor stored during this boot of the host. */
  constructor(options: LeaseManagerOptions) {
    this.#options = options;
    this.#file = new LeaseFile(options.leaseFile);
    const { hostTime, postmaster, log } = options;
    const readResult = this.#file.initial;
    if (!readResult.ok) {
      // The file is damaged, so there was a lease whose expiry is unknown. A running PostgreSQL may be
      // primary under that lease, so the lease counts as expired (F6).
      const isReigning = postmaster.running !== null;
      const taken = isReigning ? "the lease of the running PostgreSQL has expired" : "there is no lease";
      log.warn("supervisor.file.damaged", { message: readResult.error, taken });
      this.#lease = { epoch: EPOCH_ZERO, untilMs: hostTime.nowMs(), durationMs: 0 };
      this.#isPrimaryUnderLease = isReigning;
      this.#reportLease();
      this.#startTicking();
      return;
    }
    const stored = readResult.value;
    if (stored === null) return;
    if (stored.bootId !== hostTime.bootId) {
      // The stored lease is of an earlier boot. It has expired, and no PostgreSQL runs under it any more, so
      // the file is removed.
      this.#saveInBackground();
      return;
    }
    const { epoch, untilMs, durationMs, isReigning } = stored;
    this.#lease = { epoch, untilMs, durationMs };
    this.#isPrimaryUnderLease = isReigning;
    this.#reportLease();
    log.info("supervisor.lease.found", { epoch, remainingMs: untilMs - hostTime.nowMs() });
    this.#startTicking();
  }

  /**
   * The valid lease, for the supervisor's status. Null if there is none, while PostgreSQL is being stopped
   * for the lease's expiry, and after a pledge for its epoch.
   */
  get validLease(): NonNullable<SupervisorReport["lease"]> | null {
    const nowMs = this.#options.hostTime.nowMs();
    if (this.#isStoppingServer || !isLeaseValid(this.#lease, nowMs)) return null;
    const { epoch, untilMs } = this.#lease;
    return this.#options.isPledged(epoch) ? null : { epoch, remainingMs: untilMs - nowMs };
  }

  /**
   * True if there is a PostgreSQL whose lease must be enforced, even if the lease's epoch is pledged or the
   * lease is about to expire.
   */
  get isEnforcing(): boolean {
    return this.#lease !== null && this.#mayBePrimary();
  }

  /**
   * Extends the lease. When the promise resolves, the next supervisor would enforce the lease too, although
   * perhaps without the latest extension. The lease on disk may expire earlier than the one in memory, but
   * never later.
   */
  async extend(extension: LeaseExtension): Promise<void> {
    // An extension does not cancel a shutdown that has started. The server will be a standby a moment later.
    if (this.#isStoppingServer) return;
    const { hostTime, isPrimary } = this.#options;
    const lease = extendedLease(this.#lease, extension, hostTime.nowMs());
    if (lease === null || lease === this.#lease) return;
    const isSameEpoch = lease.epoch === this.#lease?.epoch;
    const isReigning = (isSameEpoch && this.#isPrimaryUnderLease) || isPrimary();
    const isAlreadyStored = isSameEpoch && isReigning === this.#isPrimaryUnderLease;
    this.#lease = lease;
    this.#isPrimaryUnderLease = isReigning;
    this.#reportLease();
    this.#tickSuspension = {
      fromMs: hostTime.nowMs(),
      untilMs: lease.untilMs - lease.durationMs * (1 - TICKLESS_LEASE_FRACTION),
    };
    this.#isTicking = true;
    // The first tick comes at once, because the watchdog device is fed only while much of the lease remains.
    this.#tickAndSchedule();
    if (isAlreadyStored) this.#saveInBackground();
    else await this.#file.save(this.#leaseToStore());
  }

  /**
   * Must be called before PostgreSQL becomes primary under the lease of `epoch`. When the promise resolves,
   * the next supervisor would know of that too.
   *
   * @throws {RequestRefused} `no-lease` without a valid lease, or `no-watchdog` if a watchdog device is
   * required and does not work.
   */
  async beginAsPrimary(epoch: Epoch): Promise<void> {
    const lease = this.requireValidLease(epoch);
    if (!this.#options.watchdog.arm(lease.durationMs))
      throw new RequestRefused("no-watchdog", "a watchdog device is required here, and none works");
    this.#isPrimaryUnderLease = true;
    this.#reportLease();
    await this.#file.save(this.#leaseToStore());
    this.requireValidLease(epoch);
  }

  /**
   * Drops the lease, because standbys acknowledge commits again and PostgreSQL needs no lease for `epoch`.
   */
  release(epoch: Epoch): void {
    if (this.#lease === null || this.#lease.epoch > epoch || this.#isStoppingServer) return;
    this.#drop();
    this.#options.log.info("supervisor.lease.released", { epoch });
  }

  /**
   * Records that PostgreSQL is no longer primary under the lease: the old server cannot commit any more, and
   * the next one starts as a standby.
   */
  endAsPrimary(): void {
    if (!this.#isPrimaryUnderLease) return;
    this.#isPrimaryUnderLease = false;
    this.#reportLease();
    this.#options.watchdog.release();
    this.#saveInBackground();
  }

  /**
   * Starts to stop PostgreSQL if the lease is about to expire, and otherwise feeds the watchdog device.
   * @returns whether PostgreSQL is being stopped because of the lease.
   */
  tick(): boolean {
    const lease = this.#lease;
    if (lease === null) {
      this.stopTicking();
      return false;
    }
    const { hostTime, watchdog, onPrimaryTick, postmaster, log } = this.#options;
    // A server that is shutting down and cannot commit any more needs no forced stop, which would only cost
    // it its last checkpoint. That happens when all hosts shut down together, and the Raft majority is lost
    // first.
    if (postmaster.hasStoppedCommitting) this.endAsPrimary();
    const nowMs = hostTime.nowMs();
    const { fromMs, untilMs } = this.#tickSuspension;
    const suspendedMs = Math.max(0, Math.min(nowMs, untilMs) - Math.max(fromMs, this.#tickedAtMs));
    this.#tickedAtMs = nowMs;
    if (nowMs >= stopsAtMs(lease) && !this.#isStoppingServer) {
      this.#stopServer(lease, nowMs).catch((error: unknown) => {
        log.error("supervisor.lease.not-ended", { epoch: lease.epoch, error: String(error) });
      });
    }
    if (this.#isStoppingServer) return true;
    if (this.#isPrimaryUnderLease) {
      if (watchdog.arm(lease.durationMs)) watchdog.feedIfSafe(lease.untilMs - nowMs);
      onPrimaryTick(lease, suspendedMs);
    }
    return false;
  }

  /** Resumes the ticks at once, because the member process has exited and no extension is to be expected. */
  resumeTicks(): void {
    this.#tickSuspension = {
      ...this.#tickSuspension,
      untilMs: Math.min(this.#tickSuspension.untilMs, this.#options.hostTime.nowMs()),
    };
    if (this.#isTicking) this.#tickAndSchedule();
  }

  stopTicking(): void {
    this.#isTicking = false;
    this.#alarm.clear();
  }

  #startTicking(): void {
    this.#isTicking = true;
    this.#alarm.setIn(TICK_MS);
  }

  #tickAndSchedule(): void {
    this.#alarm.setIn(Math.max(TICK_MS, this.#tickSuspension.untilMs - this.#options.hostTime.nowMs()));
    this.tick();
  }

  /** @throws {RequestRefused} `no-lease` unless PostgreSQL may be primary under a lease of `epoch` now. */
  requireValidLease(epoch: Epoch): Lease {
    const lease = this.#lease;
    const nowMs = this.#options.hostTime.nowMs();
    if (lease?.epoch === epoch && !this.#isStoppingServer && isLeaseValid(lease, nowMs)) return lease;
    throw new RequestRefused("no-lease", `this member holds no valid lease as primary (epoch ${epoch})`);
  }

  /**
   * Stops PostgreSQL and drops the lease. The stop comes before anything is written or logged, because the
   * disk may hang.
   */
  async #stopServer(lease: Lease, nowMs: number): Promise<void> {
    const { postmaster, hostTime, onExpired, log } = this.#options;
    this.#isStoppingServer = true;
    try {
      const { epoch } = lease;
      const mayBePrimary = this.#mayBePrimary();
      const { fastMs, immediateMs } = shutdownTimeouts(lease, nowMs);
      const isStopped = !mayBePrimary || (await postmaster.stop("fast", fastMs, immediateMs));
      const fields = { epoch, wasReigning: mayBePrimary, leftMs: lease.untilMs - hostTime.nowMs() };
      if (isStopped) {
        this.#drop();
        onExpired(epoch);
        log.warn("supervisor.lease.ended", fields);
      } else {
        // The stop is repeated at the next tick. The watchdog device is not fed any more.
        log.error("supervisor.lease.not-ended", fields);
      }
    } finally {
      this.#isStoppingServer = false;
    }
  }

  #mayBePrimary(): boolean {
    return this.#isPrimaryUnderLease || this.#options.isPrimary();
  }

  #drop(): void {
    this.#lease = null;
    this.#isPrimaryUnderLease = false;
    this.#reportLease();
    this.#options.watchdog.release();
    this.#saveInBackground();
    this.stopTicking();
  }

  #reportLease(): void {
    this.#options.onLease(this.#isPrimaryUnderLease ? this.#lease : null);
  }

  #leaseToStore() {
    const { bootId } = this.#options.hostTime;
    return this.#lease === null ? null : { ...this.#lease, bootId, isReigning: this.#isPrimaryUnderLease };
  }

  #saveInBackground(): void {
    this.#file.save(this.#leaseToStore()).catch((error: unknown) => {
      // After a failed write the lease on disk expires earlier, which is safe. This process uses the lease in
      // memory.
      this.#options.log.warn("supervisor.lease.not-kept", { error: String(error) });
    });
  }
}
