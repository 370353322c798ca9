/** What a member's process knows only because it has just started. */
import type { Consensus } from "../../cluster/consensus.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { LocalStatus } from "../local-status.ts";

/** How long PostgreSQL waits for a member that knows whether this host is a copy. */
const MEETING_MS = 2_000;

export class StartWatch {
  #startedAtMs: number | null = null;
  /** A leader has spoken to this process, or there was nobody to do so. */
  #isMet = false;
  #hasSeenOpen = false;
  #foundCleanAtMs: number | null = null;

  /**
   * A copy of a host learns that from a member that reaches its original, before its PostgreSQL receives anything under that one's name. Without
   * such a member PostgreSQL starts all the same: it needs no majority.
   */
  isUnproven({ state, raft }: Consensus, nowMs: number): boolean {
    this.#startedAtMs ??= nowMs;
    this.#isMet ||=
      raft.leaderId !== null || state.members.length < 2 || nowMs - this.#startedAtMs > MEETING_MS;
    return !this.#isMet;
  }

  /** The appointed primary's host ends. If that is cancelled, its server is wanted back as after a boot. */
  noteEnding(): void {
    this.#hasSeenOpen = false;
  }

  /** Call it for each status. @param primary the appointed primary's, as it was last heard. */
  status(
    { postgres, told }: LocalStatus,
    primary: MemberStatus | undefined,
    nowMs: number,
  ): Pick<MemberStatus, "afterCleanStopMs"> {
    const isClean = postgres.kind === "stopped" && postgres.isClean && told?.tellsHeadway === true;
    if (isClean && !this.#hasSeenOpen) this.#foundCleanAtMs ??= nowMs;
    this.#hasSeenOpen ||= postgres.kind === "primary" || postgres.kind === "standby";
    const isStreaming = postgres.kind === "standby" && postgres.walReceiver?.status === "streaming";
    if (isStreaming || postgres.kind === "primary" || primary?.postgres.kind === "primary")
      this.#foundCleanAtMs = null;
    return this.#foundCleanAtMs === null
      ? {}
      : { afterCleanStopMs: Math.round(nowMs - this.#foundCleanAtMs) };
  }
}
