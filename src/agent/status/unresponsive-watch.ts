import type { MemberStatus } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";
import type { LocalStatus } from "../local-status.ts";
import { blamedMs, type Moment } from "./blamed-time.ts";

/**
 * Measures for how long the supervisor or PostgreSQL has been unresponsive, and for how long PostgreSQL has
 * been starting.
 */
export class UnresponsiveWatch {
  /** The start of the first probe in the present series that the supervisor or PostgreSQL did not answer. */
  #unresponsiveSince: Moment | null = null;
  #hangingSince: Moment | null = null;
  #startingSinceMs: number | null = null;
  #replayingLsn: LocalStatus["replayingLsn"];

  /**
   * Records a probe that began at `began`, and returns the durations that the member's decision needs.
   */
  recordProbe(
    { postgres: { kind }, replayingLsn }: LocalStatus,
    began: Moment,
    now: Moment,
  ): Pick<MemberView, "unansweredMs" | "startingMs"> {
    const isUnresponsive = kind === "unknown" || kind === "unresponsive";
    this.#unresponsiveSince = isUnresponsive ? (this.#unresponsiveSince ?? began) : null;
    // A standby whose replay advances does not hang.
    const isHanging = kind === "unresponsive" && replayingLsn === this.#replayingLsn;
    this.#replayingLsn = replayingLsn;
    this.#hangingSince = isHanging ? (this.#hangingSince ?? now) : null;
    this.#startingSinceMs = kind === "starting" ? (this.#startingSinceMs ?? now.atMs) : null;
    return {
      unansweredMs: this.#hangingSince === null ? null : blamedMs(this.#hangingSince, now),
      startingMs: this.#startingSinceMs === null ? null : now.atMs - this.#startingSinceMs,
    };
  }

  status(now: Moment): Pick<MemberStatus, "unansweredMs"> {
    return this.#unresponsiveSince === null ? {} : { unansweredMs: blamedMs(this.#unresponsiveSince, now) };
  }
}
