/**
 * Sends the supervisor the ports on which this member answers load balancers, and the data for the answers.
 * The supervisor answers in the member's place while the member does not
 * (`supervisor/status/health-responder.ts`).
 */

import type { Clock } from "../../base/clock.ts";
import { idleCheckIntervalMsOf } from "../../cluster/failover/timeouts.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { HealthView } from "../../cluster/status/health.ts";
import type { HealthEndpoints, HealthNotice, LivenessSource } from "../../cluster/status/health-notice.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";

export interface HealthRelayOptions {
  readonly supervisor: {
    readonly livenessSource: LivenessSource;
    shareHealth(place: HealthEndpoints, notice: HealthNotice, idleIntervalMs?: number): void;
  };
  readonly listener: { readonly place: Omit<HealthEndpoints, "program"> };
  readonly health: () => HealthNotice;
  readonly state: () => ClusterState;
  readonly status: () => MemberStatus | null;
  readonly clock: Clock;
}

/**
 * The interval of health notices if the supervisor does not take the member's requests for a report as
 * evidence of life. Several notices may be lost before the supervisor takes the member as unresponsive
 * (`UNRESPONSIVE_MARGIN_MS` in `health-responder.ts`).
 */
const NOTICE_INTERVAL_MS = 200;
/**
 * The interval at which WAL positions are sent, and changes that are not part of the status, such as a new
 * certificate.
 */
const REFRESH_INTERVAL_MS = 5_000;
/**
 * A member that has not learnt the state of its PostgreSQL within this time after its start takes over the
 * health checks anyway.
 */
const START_MS_MAX = 10_000;
/** Matches the fields that change all the time: LSNs, times, sizes and rates. */
const VOLATILE_FIELDS = /(?:Lsn|Ms|[bB]ytes|PerSecond)":-?[\d.]+/g;

export class HealthRelay extends LoopBase<HealthRelayOptions> implements SideLoop {
  readonly name = "health-relay";
  readonly retryMs = NOTICE_INTERVAL_MS;
  readonly #startedAtMs = this.options.clock.nowMs();
  #builtNotice: {
    readonly state: ClusterState;
    readonly status: MemberStatus | null;
    readonly notice: HealthNotice;
    readonly fingerprint: string;
    readonly atMs: number;
  } | null = null;
  #sentNotice: { readonly state: ClusterState; readonly fingerprint: string; readonly atMs: number } | null =
    null;
  #lastContactMs = Number.NEGATIVE_INFINITY;
  /** True if the next iteration comes within `NOTICE_INTERVAL_MS`. */
  #isNextIterationSoon = true;

  /** Records that the member has requested a report from the supervisor. */
  recordObservationRequest(): void {
    if (this.options.supervisor.livenessSource === "looks") this.#lastContactMs = this.options.clock.nowMs();
    this.#wake();
  }

  onChange(): void {
    if (this.#hasNoticeInputChanged) this.#wake();
  }

  iterate(): number {
    const { supervisor, clock, state } = this.options;
    const nowMs = clock.nowMs();
    const { timing } = state().spec;
    // Without `isPatient`, the timing is meant for fast load balancers, which would not wait for a probe
    // interval. The notices are then sent at the short interval.
    const idleIntervalMs = timing.isPatient === true ? idleCheckIntervalMsOf(timing) : undefined;
    const contactIntervalMs =
      NOTICE_INTERVAL_MS + (supervisor.livenessSource === "looks" ? (idleIntervalMs ?? 0) : 0);
    this.#buildNotice(nowMs);
    const [built, sent] = [this.#builtNotice, this.#sentNotice];
    const isNew =
      built?.state !== sent?.state || built?.fingerprint !== sent?.fingerprint || this.#isRefreshDue(nowMs);
    if (
      isNew ||
      contactIntervalMs === NOTICE_INTERVAL_MS ||
      nowMs - this.#lastContactMs >= contactIntervalMs - 1
    )
      this.#sendNotice(nowMs, idleIntervalMs);
    const remainingMs = this.#lastContactMs + contactIntervalMs - nowMs;
    this.#isNextIterationSoon = this.#hasNoticeInputChanged || remainingMs <= NOTICE_INTERVAL_MS;
    return this.#isNextIterationSoon ? NOTICE_INTERVAL_MS : remainingMs;
  }

  #wake(): void {
    if (!this.#isNextIterationSoon) this.driver.wake();
  }

  get #hasNoticeInputChanged(): boolean {
    return (
      this.#builtNotice?.state !== this.options.state() || this.#builtNotice.status !== this.options.status()
    );
  }

  #isRefreshDue(nowMs: number): boolean {
    return nowMs - (this.#sentNotice?.atMs ?? Number.NEGATIVE_INFINITY) >= REFRESH_INTERVAL_MS;
  }

  /**
   * Builds the notice anew, at most once in `NOTICE_INTERVAL_MS`. A failover produces a new status every few
   * milliseconds, and needs the processor.
   */
  #buildNotice(nowMs: number): void {
    const ageMs = nowMs - (this.#builtNotice?.atMs ?? Number.NEGATIVE_INFINITY);
    if (ageMs < NOTICE_INTERVAL_MS - 1 || !(this.#hasNoticeInputChanged || ageMs >= REFRESH_INTERVAL_MS))
      return;
    const [state, status, notice] = [this.options.state(), this.options.status(), this.options.health()];
    this.#builtNotice = {
      state,
      status,
      notice,
      fingerprint: noticeFingerprintOf(notice.view, status),
      atMs: nowMs,
    };
  }

  #sendNotice(nowMs: number, idleIntervalMs: number | undefined): void {
    const { supervisor, listener } = this.options;
    if (this.#builtNotice === null) return;
    const { notice, state, fingerprint: changeKey } = this.#builtNotice;
    const postgres = notice.view?.self?.postgres.kind;
    // On a busy host, a new member's first probes may time out before PostgreSQL answers. Until a probe
    // succeeds, the supervisor knows more than the member.
    const isInformed =
      (postgres === "primary" || postgres === "standby") && notice.view?.pooler !== "unknown";
    if (!isInformed && nowMs - this.#startedAtMs < START_MS_MAX) return;
    supervisor.shareHealth({ ...listener.place, program: process.execPath }, notice, idleIntervalMs);
    // A notice is not delivered while the ports are still being offered to the supervisor, so it must be sent
    // again.
    this.#sentNotice =
      supervisor.livenessSource === "nothing" ? null : { state, fingerprint: changeKey, atMs: nowMs };
    this.#lastContactMs = nowMs;
  }
}

/**
 * Returns the part of a notice whose changes are sent at once. It includes the server's instance, because the
 * supervisor attributes a notice to the server that runs when the notice arrives. So each server needs a
 * notice of its own.
 */
function noticeFingerprintOf(view: HealthView | null, status: MemberStatus | null): string {
  const essentials = [{ ...view, state: null }, status?.instance, status?.postmasterState === "stopped"];
  return JSON.stringify(essentials).replace(VOLATILE_FIELDS, "");
}
