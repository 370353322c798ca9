/**
 * Tells the supervisor where this member answers load balancers, and what from: it does so where the member does not
 * (`supervisor/status/health-responder.ts`).
 */

import type { Clock } from "../../base/clock.ts";
import type { HealthNotice, HealthPlace } from "../../cluster/status/health-notice.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";

export interface HealthRelayOptions {
  readonly supervisor: { shareHealth(place: HealthPlace, notice: HealthNotice): void };
  readonly listener: { readonly place: Omit<HealthPlace, "program"> };
  readonly health: () => HealthNotice;
  /** The notice is built again when one of these is another object. */
  readonly sources: () => readonly unknown[];
  readonly clock: Clock;
}

/** The supervisor takes silence for an end (`SILENCE_MS` there): several of these may be lost. */
const TELL_MS = 200;
/** A member that does not come to know its own PostgreSQL says so itself after this time. */
const START_MS_MAX = 10_000;

export class HealthRelay extends LoopBase<HealthRelayOptions> implements SideLoop {
  readonly name = "health-relay";
  readonly retryMs = TELL_MS;
  readonly #startedAtMs = this.options.clock.nowMs();
  #built: { readonly sources: readonly unknown[]; readonly notice: HealthNotice } | null = null;

  #notice(): HealthNotice {
    const [built, sources] = [this.#built, this.options.sources()];
    if (built?.sources.every((each, index) => each === sources[index]) === true) return built.notice;
    this.#built = { sources, notice: this.options.health() };
    return this.#built.notice;
  }

  turn(): number {
    const { supervisor, listener, clock } = this.options;
    const notice = this.#notice();
    const isPatient = clock.nowMs() - this.#startedAtMs < START_MS_MAX;
    const postgres = notice.view?.self?.postgres.kind;
    // The first looks of a member on a busy host may end before PostgreSQL answers. Until one does, the supervisor knows more.
    const isInformed =
      (postgres === "primary" || postgres === "standby") && notice.view?.pooler !== "unknown";
    if (isInformed || !isPatient)
      supervisor.shareHealth({ ...listener.place, program: process.execPath }, notice);
    return TELL_MS;
  }
}
