/**
 * Tells the supervisor where this member answers load balancers, and what from: it does so where the member does not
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

/** Where looks do not count, the supervisor takes silence for an end (`SILENCE_MS` there): several of these may be lost. */
const TELL_MS = 200;
/** Positions, and what changes beside the status, such as a certificate, are told this often. */
const REFRESH_MS = 5_000;
/** A member that does not come to know its own PostgreSQL says so itself after this time. */
const START_MS_MAX = 10_000;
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
  /** A turn comes within `TELL_MS`. */
  #isTurnNear = true;

  /** The member has sent the supervisor a look. */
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
    // Load balancers that go with an impatient timing do not wait for a look.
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

  /** A failover has a status every few milliseconds, and needs the processor. */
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
    // The first looks of a member on a busy host may end before PostgreSQL answers. Until one does, the supervisor knows more.
    const isInformed =
      (postgres === "primary" || postgres === "standby") && notice.view?.pooler !== "unknown";
    if (!isInformed && nowMs - this.#startedAtMs < START_MS_MAX) return;
    supervisor.shareHealth({ ...listener.place, program: process.execPath }, notice, calmMs);
    // What comes while the ports are being offered is not passed on.
    this.#told = supervisor.hearing === "nothing" ? null : { state, gist, atMs: nowMs };
    this.#spokeAtMs = nowMs;
  }
}

/** What is told at once. The supervisor takes a notice to be of the server that runs when it comes, so each server gets its own. */
function gistOf(view: HealthView | null, status: MemberStatus | null): string {
  const told = [{ ...view, state: null }, status?.instance, status?.postmasterState === "stopped"];
  return JSON.stringify(told).replace(MOVING, "");
}
