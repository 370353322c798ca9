/** A host for the real `LeaseManager`, with the real lease file. The test moves the clock, and decides how each stop of PostgreSQL ends. */

import { jest, spyOn } from "bun:test";
import type { Watchdog } from "../../../../src/supervisor/failover/watchdog.ts";
import type { Postmaster } from "../../../../src/supervisor/postmaster.ts";
import { HostAlarm } from "../../../../src/supervisor/process/host-alarm.ts";
import type { Lease } from "../../../../src/supervisor/safety/lease.ts";
import { LeaseFile } from "../../../../src/supervisor/safety/lease-file.ts";
import { LeaseManager } from "../../../../src/supervisor/safety/lease-manager.ts";
import { epoch } from "../../../support/situation.ts";

export class LeasedHost implements AsyncDisposable {
  nowMs = 10_000;
  bootId = "first boot";
  isRunning = true;
  /** Whether the data directory shows that the running server was promoted. */
  isPromoted = false;
  hasStoppedCommitting = false;
  pledgedEpoch = 0;
  doesWatchdogWork = true;
  isWatchdogArmed = false;
  /** What was left of the lease each time the watchdog was fed. */
  readonly fed: number[] = [];
  /** The suspended time that each tick under a primary has reported. */
  readonly ticks: number[] = [];
  /** The lease under which PostgreSQL was last reported to be primary. */
  reported: Lease | null = null;
  reportCount = 0;
  readonly expired: number[] = [];
  readonly logged: string[] = [];
  /** The fields of the last line in the log. */
  fields: unknown;
  /** The mode and the time limits of each stop. */
  readonly stops: unknown[][] = [];
  /** When the alarm rings next. */
  alarmAtMs: number | null = null;
  leases!: LeaseManager;

  readonly #file: string;
  readonly #saves = spyOn(LeaseFile.prototype, "save");
  readonly #spies: readonly { mockRestore(): void }[];
  #stop = Promise.withResolvers<boolean>();

  constructor(file: string) {
    this.#file = file;
    jest.useFakeTimers();
    const host = this;
    const { setIn, clear } = HostAlarm.prototype;
    // A wait of no length does not use the kernel's alarm, which would ring by the real clock.
    const sets = spyOn(HostAlarm.prototype, "setIn").mockImplementation(function (this: HostAlarm, delayMs) {
      host.alarmAtMs = host.nowMs + delayMs;
      setIn.call(this, 0);
    });
    const clears = spyOn(HostAlarm.prototype, "clear").mockImplementation(function (this: HostAlarm) {
      host.alarmAtMs = null;
      clear.call(this);
    });
    this.#spies = [this.#saves, sets, clears];
    this.replaceSupervisor();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#endWrites();
    jest.useRealTimers();
    for (const spy of this.#spies) spy.mockRestore();
  }

  /** Passes on a lease of 3 s. Its shutdown is due after 2 s. */
  grant(number = 3, stampMs = this.nowMs): Promise<void> {
    return this.leases.extend({ epoch: epoch(number), stampMs, durationMs: 3_000 });
  }

  /** Moves the clock, and rings each alarm on the way. */
  runUntil(untilMs: number): void {
    while (this.alarmAtMs !== null && this.alarmAtMs <= untilMs) {
      this.nowMs = Math.max(this.nowMs, this.alarmAtMs);
      this.alarmAtMs = null;
      jest.runOnlyPendingTimers();
    }
    this.nowMs = untilMs;
  }

  /** Ends the stop that is under way: PostgreSQL has stopped, has not, or the stop has failed. */
  async endStop(outcome: boolean | Error = true): Promise<void> {
    if (outcome instanceof Error) this.#stop.reject(outcome);
    else this.#stop.resolve(outcome);
    this.#stop = Promise.withResolvers();
    await this.#endWrites();
  }

  /** Returns what the file has once all writes have ended. */
  async stored() {
    await this.#endWrites();
    const { initial } = new LeaseFile(this.#file);
    return initial.ok ? initial.value : initial.error;
  }

  /** The supervisor is killed, and another one begins with its file. */
  replaceSupervisor(): void {
    jest.clearAllTimers();
    this.alarmAtMs = null;
    this.reported = null;
    const host = this;
    const postmaster: Pick<Postmaster, "running" | "hasStoppedCommitting" | "stop"> = {
      get running() {
        return host.isRunning ? { pid: 7, startedAtMs: 0, startTicks: 1 } : null;
      },
      get hasStoppedCommitting() {
        return host.hasStoppedCommitting;
      },
      stop: (...how) => {
        this.stops.push(how);
        return this.#stop.promise;
      },
    };
    const watchdog: Pick<Watchdog, "arm" | "feedIfSafe" | "release"> = {
      arm: () => {
        this.isWatchdogArmed = this.doesWatchdogWork;
        return this.isWatchdogArmed;
      },
      feedIfSafe: (remainingMs) => void this.fed.push(remainingMs),
      release: () => {
        this.isWatchdogArmed = false;
      },
    };
    const note = (event: string, fields: unknown) => {
      this.logged.push(event);
      this.fields = fields;
    };
    this.leases = new LeaseManager({
      leaseFile: this.#file,
      hostTime: { bootId: this.bootId, nowMs: () => this.nowMs },
      postmaster: postmaster as Postmaster,
      watchdog: watchdog as Watchdog,
      log: { error: note, warn: note, info: note, debug: note },
      isPrimary: () => this.isPromoted,
      isPledged: (number) => number <= this.pledgedEpoch,
      onPrimaryTick: (_lease, suspendedMs) => void this.ticks.push(suspendedMs),
      onLease: (lease) => {
        this.reported = lease;
        this.reportCount += 1;
      },
      onExpired: (number) => void this.expired.push(number),
    });
  }

  async #endWrites(): Promise<void> {
    await new Promise(setImmediate);
    await Promise.allSettled(this.#saves.mock.results.map(({ value }) => value));
  }
}
