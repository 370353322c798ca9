/**
 * Sends the supervisor the ports on which this member answers load balancers, and the data for the answers.
 * The supervisor answers in the member's place while the member does not
 * (`supervisor/status/health-responder.ts`).
 */

import type { Clock } from "../../base/clock.ts";
import { calmMsOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { HealthView } from "../../cluster/status/health.ts";
import type { HealthNotice, HealthPlace, Hearing } from "../../cluster/status/health-notice.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";

export interface HealthRelayOptions {
  readonly supervisor: {
    readonly hearing: Hearing;
    shareHealth(place: HealthPlace, notice: HealthNotice, calmMs?: number): void;
  };
  readonly listener: { readonly place: Omit<HealthPlace, "program"> };
  readonly health: () => HealthNotice;
  readonly state: () => ClusterState;
  readonly status: () => MemberStatus | null;
  readonly clock: Clock;
}

/**
 * The interval of notices if the supervisor does not take `look` requests as evidence of life. Several
 * notices may be lost before the supervisor takes the member as unresponsive (`SILENCE_MS` in
 * `health-responder.ts`).
 */
const TELL_MS = 200;
/**
 * The interval at which WAL positions are sent, and changes that are not part of the status, such as a new
 * certificate.
 */
const REFRESH_MS = 5_000;
/**
 * A member that has not learnt the state of its PostgreSQL within this time after its start takes over the
 * health checks anyway.
 */
const START_MS_MAX = 10_000;
/** Matches the fields that change all the time: LSNs, times, sizes and rates. */
const MOVING = /(?:Lsn|Ms|[bB]ytes|PerSecond)":-?[\d.]+/g;

export class HealthRelay extends LoopBase<HealthRelayOptions> implements SideLoop {
  readonly name = "health-relay";
  readonly retryMs = TELL_MS;
  readonly #startedAtMs = this.options.clock.nowMs();
  #built: {
    readonly state: ClusterState;
    readonly status: MemberStatus | null;
    readonly notice: HealthNotice;
    readonly gist: string;
    readonly atMs: number;
  } | null = null;
  #told: { readonly state: ClusterState; readonly gist: string; readonly atMs: number } | null = null;
  #spokeAtMs = Number.NEGATIVE_INFINITY;
  /** True if the next iteration comes within `TELL_MS`. */
  #isTurnNear = true;

  /** Records that the member has sent a `look` request to the supervisor. */
  noteLook(): void {
    if (this.options.supervisor.hearing === "looks") this.#spokeAtMs = this.options.clock.nowMs();
    this.#wake();
  }

  onChange(): void {
    if (this.#isOutdated) this.#wake();
  }

  turn(): number {
    const { supervisor, clock, state } = this.options;
    const nowMs = clock.nowMs();
    const { timing } = state().spec;
    // Without `isPatient`, the timing is meant for fast load balancers, which would not wait for a probe
    // interval. The notices are then sent at the short interval.
    const calmMs = timing.isPatient === true ? calmMsOf(timing) : undefined;
    const quietMs = TELL_MS + (supervisor.hearing === "looks" ? (calmMs ?? 0) : 0);
    this.#build(nowMs);
    const [built, told] = [this.#built, this.#told];
    const isNew = built?.state !== told?.state || built?.gist !== told?.gist || this.#isStale(nowMs);
    if (isNew || quietMs === TELL_MS || nowMs - this.#spokeAtMs >= quietMs - 1) this.#tell(nowMs, calmMs);
    const leftMs = this.#spokeAtMs + quietMs - nowMs;
    this.#isTurnNear = this.#isOutdated || leftMs <= TELL_MS;
    return this.#isTurnNear ? TELL_MS : leftMs;
  }

  #wake(): void {
    if (!this.#isTurnNear) this.driver.wake();
  }

  get #isOutdated(): boolean {
    return this.#built?.state !== this.options.state() || this.#built.status !== this.options.status();
  }

  #isStale(nowMs: number): boolean {
    return nowMs - (this.#told?.atMs ?? Number.NEGATIVE_INFINITY) >= REFRESH_MS;
  }

  /**
   * Builds the notice anew, at most once in `TELL_MS`. A failover produces a new status every few
   * milliseconds, and needs the processor.
   */
  #build(nowMs: number): void {
    const ageMs = nowMs - (this.#built?.atMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs < TELL_MS - 1 || !(this.#isOutdated || ageMs >= REFRESH_MS)) return;
    const [state, status, notice] = [this.options.state(), this.options.status(), this.options.health()];
    this.#built = { state, status, notice, gist: gistOf(notice.view, status), atMs: nowMs };
  }

  #tell(nowMs: number, calmMs: number | undefined): void {
    const { supervisor, listener } = this.options;
    if (this.#built === null) return;
    const { notice, state, gist } = this.#built;
    const postgres = notice.view?.self?.postgres.kind;
    // On a busy host, a new member's first probes may time out before PostgreSQL answers. Until a probe
    // succeeds, the supervisor knows more than the member.
    const isInformed =
      (postgres === "primary" || postgres === "standby") && notice.view?.pooler !== "unknown";
    if (!isInformed && nowMs - this.#startedAtMs < START_MS_MAX) return;
    supervisor.shareHealth({ ...listener.place, program: process.execPath }, notice, calmMs);
    // A notice is not delivered while the ports are still being offered to the supervisor, so it must be sent
    // again.
    this.#told = supervisor.hearing === "nothing" ? null : { state, gist, atMs: nowMs };
    this.#spokeAtMs = nowMs;
  }
}

/**
 * Returns the part of a notice whose changes are sent at once. It includes the server's instance, because the
 * supervisor attributes a notice to the server that runs when the notice arrives. So each server needs a
 * notice of its own.
 */
function gistOf(view: HealthView | null, status: MemberStatus | null): string {
  const told = [{ ...view, state: null }, status?.instance, status?.postmasterState === "stopped"];
  return JSON.stringify(told).replace(MOVING, "");
}
