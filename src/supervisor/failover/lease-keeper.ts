import { EPOCH_ZERO, type Epoch } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Postmaster } from "../postmaster.ts";
import { HostAlarm } from "../process/host-alarm.ts";
import type { HostTime } from "../process/host-time.ts";
import type { SupervisorReport } from "../socket/protocol.ts";
import { RequestRefused } from "../socket/refused.ts";
import { extended, isStanding, type Lease, type LeaseExtension, stopsAtMs, stopTimes } from "./lease.ts";
import { LeaseFile } from "./lease-file.ts";
import type { Watchdog } from "./watchdog.ts";

export interface LeaseKeeperOptions {
  readonly leaseFile: string;
  readonly hostTime: HostTime;
  readonly postmaster: Postmaster;
  readonly watchdog: Watchdog;
  readonly log: Log;
  /** PostgreSQL runs and can still commit, and its directory says that it was promoted. */
  readonly isPrimary: () => boolean;
  /** This epoch was pledged away: its lease is not extended, and no server is promoted in it. */
  readonly isPledged: (epoch: Epoch) => boolean;
  /** Called often while PostgreSQL is primary under a lease. `restedMs`: for so long before, it was not meant to be called. */
  readonly onReigning: (lease: Lease, restedMs: number) => void;
  /** The lease under which PostgreSQL is primary, or null. Told at each change, before any file is touched for it. */
  readonly onLease: (lease: Lease | null) => void;
  /** The lease has ended, and so has the PostgreSQL that needed it. */
  readonly onEnded: (epoch: Epoch) => void;
}

const TICK_MS = 20;
/** For this part of a lease after its stamp there is nothing to do: the next extension comes sooner, and a silent member is borne longer. */
const REST_SHARE = 1 / 6;

/**
 * Enforces the lease, even if the member hangs: PostgreSQL is stopped before the lease ends. The end is checked by the host's own time,
 * in ticks that begin when an extension is overdue.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #file: LeaseFile;
  #lease: Lease | null = null;
  /** PostgreSQL is primary under the lease, or was when it was given. */
  #isReigning = false;
  #isEnding = false;
  #isTicking = false;
  /** The last time without ticks, by the host's time. */
  #rest = { fromMs: 0, untilMs: 0 };
  #tickedAtMs = 0;
  readonly #alarm = new HostAlarm(() => this.#tickAndWait());

  /** Continues with the lease of an earlier supervisor of this boot. */
  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    this.#file = new LeaseFile(options.leaseFile);
    const { hostTime, postmaster, log } = options;
    const read = this.#file.kept;
    if (!read.ok) {
      // There was a lease with an unknown end. A running PostgreSQL may be primary under it, so the lease counts as ended (F6).
      const isReigning = postmaster.running !== null;
      const taken = isReigning ? "the lease of the running PostgreSQL has expired" : "there is no lease";
      log.warn("supervisor.file.damaged", { message: read.error, taken });
      this.#lease = { epoch: EPOCH_ZERO, untilMs: hostTime.nowMs(), durationMs: 0 };
      this.#isReigning = isReigning;
      this.#tell();
      this.#startTicking();
      return;
    }
    const kept = read.value;
    if (kept === null) return;
    if (kept.bootId !== hostTime.bootId) {
      // Of another boot: the lease has ended, and so has every PostgreSQL under it.
      this.#keep();
      return;
    }
    const { epoch, untilMs, durationMs, isReigning } = kept;
    this.#lease = { epoch, untilMs, durationMs };
    this.#isReigning = isReigning;
    this.#tell();
    log.info("supervisor.lease.found", { epoch, remainingMs: untilMs - hostTime.nowMs() });
    this.#startTicking();
  }

  /** The valid lease, for a status. Null while PostgreSQL is being stopped at its end, and after a pledge. */
  get held(): NonNullable<SupervisorReport["lease"]> | null {
    const nowMs = this.#options.hostTime.nowMs();
    if (this.#isEnding || !isStanding(this.#lease, nowMs)) return null;
    const { epoch, untilMs } = this.#lease;
    return this.#options.isPledged(epoch) ? null : { epoch, remainingMs: untilMs - nowMs };
  }

  /** Whether there is a PostgreSQL whose lease must be enforced, even if that was pledged away or is about to end. */
  get isHolding(): boolean {
    return this.#lease !== null && this.#mayReign();
  }

  /**
   * When this resolves, the next supervisor would enforce a lease too, although perhaps not its last extension. The lease on disk may
   * end earlier, never later.
   */
  async extend(extension: LeaseExtension): Promise<void> {
    // A shutdown is not undone: a moment later the server is a standby.
    if (this.#isEnding) return;
    const { hostTime, isPrimary } = this.#options;
    const lease = extended(this.#lease, extension, hostTime.nowMs());
    if (lease === null || lease === this.#lease) return;
    const isSame = lease.epoch === this.#lease?.epoch;
    const isReigning = (isSame && this.#isReigning) || isPrimary();
    const isKnown = isSame && isReigning === this.#isReigning;
    this.#lease = lease;
    this.#isReigning = isReigning;
    this.#tell();
    this.#rest = { fromMs: hostTime.nowMs(), untilMs: lease.untilMs - lease.durationMs * (1 - REST_SHARE) };
    this.#isTicking = true;
    // At once: the watchdog device is fed only while much of the lease is left.
    this.#tickAndWait();
    if (isKnown) this.#keep();
    else await this.#file.keep(this.#kept());
  }

  /**
   * Call it before PostgreSQL becomes primary under the lease of `epoch`. When this resolves, the next supervisor knows it too.
   *
   * @throws {RequestRefused} `no-lease`, or `no-watchdog` if one is required and does not work.
   */
  async beginReign(epoch: Epoch): Promise<void> {
    const lease = this.#requireStanding(epoch);
    if (!this.#options.watchdog.arm(lease.durationMs))
      throw new RequestRefused("no-watchdog", "a watchdog device is required here, and none works");
    this.#isReigning = true;
    this.#tell();
    await this.#file.keep(this.#kept());
    this.#requireStanding(epoch);
  }

  /** Standbys acknowledge commits again, so PostgreSQL needs no lease for `epoch`. */
  release(epoch: Epoch): void {
    if (this.#lease === null || this.#lease.epoch > epoch || this.#isEnding) return;
    this.#drop();
    this.#options.log.info("supervisor.lease.released", { epoch });
  }

  /** The old server commits nothing any more, and the next one starts as a standby. */
  reignIsOver(): void {
    if (!this.#isReigning) return;
    this.#isReigning = false;
    this.#tell();
    this.#options.watchdog.release();
    this.#keep();
  }

  /** Checks the time. @returns whether PostgreSQL is being stopped because the lease ends. */
  tick(): boolean {
    const lease = this.#lease;
    if (lease === null) {
      this.stopTicking();
      return false;
    }
    const { hostTime, watchdog, onReigning, postmaster, log } = this.#options;
    // Force would only cost the last checkpoint, as when all hosts end together and the majority goes first.
    if (postmaster.commitsNoMore) this.reignIsOver();
    const nowMs = hostTime.nowMs();
    const { fromMs, untilMs } = this.#rest;
    const restedMs = Math.max(0, Math.min(nowMs, untilMs) - Math.max(fromMs, this.#tickedAtMs));
    this.#tickedAtMs = nowMs;
    if (nowMs >= stopsAtMs(lease) && !this.#isEnding) {
      this.#end(lease, nowMs).catch((error: unknown) => {
        log.error("supervisor.lease.not-ended", { epoch: lease.epoch, error: String(error) });
      });
    }
    if (this.#isEnding) return true;
    if (this.#isReigning) {
      if (watchdog.arm(lease.durationMs)) watchdog.keep(lease.untilMs - nowMs);
      onReigning(lease, restedMs);
    }
    return false;
  }

  /** The member has ended, so no extension is to be expected. */
  endRest(): void {
    this.#rest = { ...this.#rest, untilMs: Math.min(this.#rest.untilMs, this.#options.hostTime.nowMs()) };
    if (this.#isTicking) this.#tickAndWait();
  }

  stopTicking(): void {
    this.#isTicking = false;
    this.#alarm.clear();
  }

  #startTicking(): void {
    this.#isTicking = true;
    this.#alarm.setIn(TICK_MS);
  }

  #tickAndWait(): void {
    this.#alarm.setIn(Math.max(TICK_MS, this.#rest.untilMs - this.#options.hostTime.nowMs()));
    this.tick();
  }

  #requireStanding(epoch: Epoch): Lease {
    const lease = this.#lease;
    const nowMs = this.#options.hostTime.nowMs();
    if (lease?.epoch === epoch && !this.#isEnding && isStanding(lease, nowMs)) return lease;
    throw new RequestRefused("no-lease", `this member holds no valid lease as primary (epoch ${epoch})`);
  }

  /** Acts before it writes or logs anything, because the disk may hang. */
  async #end(lease: Lease, nowMs: number): Promise<void> {
    const { postmaster, hostTime, onEnded, log } = this.#options;
    this.#isEnding = true;
    try {
      const { epoch } = lease;
      const mayReign = this.#mayReign();
      const { fastMs, immediateMs } = stopTimes(lease, nowMs);
      const isGone = !mayReign || (await postmaster.stop("fast", fastMs, immediateMs));
      const fields = { epoch, wasReigning: mayReign, leftMs: lease.untilMs - hostTime.nowMs() };
      if (isGone) {
        this.#drop();
        onEnded(epoch);
        log.warn("supervisor.lease.ended", fields);
      } else {
        // Repeated at the next tick. The watchdog device is not fed any more.
        log.error("supervisor.lease.not-ended", fields);
      }
    } finally {
      this.#isEnding = false;
    }
  }

  #mayReign(): boolean {
    return this.#isReigning || this.#options.isPrimary();
  }

  #drop(): void {
    this.#lease = null;
    this.#isReigning = false;
    this.#tell();
    this.#options.watchdog.release();
    this.#keep();
    this.stopTicking();
  }

  #tell(): void {
    this.#options.onLease(this.#isReigning ? this.#lease : null);
  }

  #kept() {
    const { bootId } = this.#options.hostTime;
    return this.#lease === null ? null : { ...this.#lease, bootId, isReigning: this.#isReigning };
  }

  #keep(): void {
    this.#file.keep(this.#kept()).catch((error: unknown) => {
      // The lease on disk ends earlier, which is safe. This process uses the one in memory.
      this.#options.log.warn("supervisor.lease.not-kept", { error: String(error) });
    });
  }
}
