import type { MemberStatus } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";
import type { LocalStatus } from "../local-status.ts";

/**
 * Measures for how long the supervisor or PostgreSQL has been unresponsive, and for how long PostgreSQL has
 * been starting.
 */
export class UnresponsiveWatch {
  /** The start of the first probe in the present series that the supervisor or PostgreSQL did not answer. */
  #unresponsiveSinceMs: number | null = null;
  #hangingSinceMs: number | null = null;
  #startingSinceMs: number | null = null;
  #replayingLsn: LocalStatus["replayingLsn"];

  /**
   * Records a probe that began at `beganAtMs`, and returns the durations that the member's decision needs.
   */
  recordProbe(
    { postgres: { kind }, replayingLsn }: LocalStatus,
    beganAtMs: number,
    nowMs: number,
  ): Pick<MemberView, "unansweredMs" | "startingMs"> {
    const isUnresponsive = kind === "unknown" || kind === "unresponsive";
    this.#unresponsiveSinceMs = isUnresponsive ? (this.#unresponsiveSinceMs ?? beganAtMs) : null;
    // A standby whose replay advances does not hang.
    const isHanging = kind === "unresponsive" && replayingLsn === this.#replayingLsn;
    this.#replayingLsn = replayingLsn;
    this.#hangingSinceMs = isHanging ? (this.#hangingSinceMs ?? nowMs) : null;
    this.#startingSinceMs = kind === "starting" ? (this.#startingSinceMs ?? nowMs) : null;
    return {
      unansweredMs: this.#hangingSinceMs === null ? null : nowMs - this.#hangingSinceMs,
      startingMs: this.#startingSinceMs === null ? null : nowMs - this.#startingSinceMs,
    };
  }

  status(nowMs: number): Pick<MemberStatus, "unansweredMs"> {
    return this.#unresponsiveSinceMs === null
      ? {}
      : { unansweredMs: Math.round(nowMs - this.#unresponsiveSinceMs) };
  }
}
