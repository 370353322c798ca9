import type { MemberStatus } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";
import type { LocalStatus } from "../local-status.ts";

/** For how long the supervisor or PostgreSQL has not answered, and PostgreSQL has been starting. */
export class SilenceWatch {
  /** When the first look began that one of the two did not answer. */
  #silentSinceMs: number | null = null;
  #hangingSinceMs: number | null = null;
  #startingSinceMs: number | null = null;
  #replayingLsn: LocalStatus["replayingLsn"];

  /** Adds a look that began at `beganAtMs`. */
  note(
    { postgres: { kind }, replayingLsn }: LocalStatus,
    beganAtMs: number,
    nowMs: number,
  ): Pick<MemberView, "unansweredMs" | "startingMs"> {
    const isSilent = kind === "unknown" || kind === "unresponsive";
    this.#silentSinceMs = isSilent ? (this.#silentSinceMs ?? beganAtMs) : null;
    // A standby that replays does not hang.
    const hangs = kind === "unresponsive" && replayingLsn === this.#replayingLsn;
    this.#replayingLsn = replayingLsn;
    this.#hangingSinceMs = hangs ? (this.#hangingSinceMs ?? nowMs) : null;
    this.#startingSinceMs = kind === "starting" ? (this.#startingSinceMs ?? nowMs) : null;
    return {
      unansweredMs: this.#hangingSinceMs === null ? null : nowMs - this.#hangingSinceMs,
      startingMs: this.#startingSinceMs === null ? null : nowMs - this.#startingSinceMs,
    };
  }

  status(nowMs: number): Pick<MemberStatus, "unansweredMs"> {
    return this.#silentSinceMs === null ? {} : { unansweredMs: Math.round(nowMs - this.#silentSinceMs) };
  }
}
