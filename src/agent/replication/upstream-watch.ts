import type { MemberId } from "../../base/ids.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { chooseUpstream } from "../../decision/replication/choose-upstream.ts";

/**
 * A cascading standby falls back to the primary if its upstream member sends it no WAL for this duration. If
 * the cluster's timeouts for a stream or a disk are longer, they apply instead.
 */
const NO_WAL_TIMEOUT_MS_MIN = 5_000;
/** The time after which the standby tries its upstream member again. */
const UPSTREAM_RETRY_MS = 60_000;

/**
 * Remembers an upstream member that sends this cascading standby no WAL, so that the standby avoids that
 * member for a while.
 */
export class UpstreamWatch {
  #silentUpstream: { readonly upstreamId: MemberId; readonly sinceMs: number } | null = null;
  #avoidedUpstream: { readonly upstreamId: MemberId; readonly untilMs: number } | null = null;

  /** Returns the upstream member that is being avoided, or null if there is none. */
  avoidedId(nowMs: number): MemberId | null {
    return this.#avoidedUpstream !== null && nowMs < this.#avoidedUpstream.untilMs
      ? this.#avoidedUpstream.upstreamId
      : null;
  }

  /**
   * Records whether the standby is streaming, and from which upstream it should stream according to the same
   * view.
   */
  observe(view: MemberView, epochState: EpochState | null, nowMs: number): void {
    const { postgres } = view;
    const { streamMs, diskMs } = failureTimeoutsOf(view.state.spec);
    const receiver = postgres.kind === "standby" ? postgres.walReceiver : null;
    const isStreaming = receiver?.status === "streaming" && receiver.silentMs === undefined;
    const isReceivingWal = postgres.kind !== "standby" || isStreaming;
    const upstreamId = epochState === null || isReceivingWal ? null : chooseUpstream(view, epochState);
    if (upstreamId === null || upstreamId === epochState?.primaryId) {
      this.#silentUpstream = null;
      return;
    }
    if (this.#silentUpstream?.upstreamId !== upstreamId)
      this.#silentUpstream = { upstreamId, sinceMs: nowMs };
    if (nowMs - this.#silentUpstream.sinceMs < Math.max(NO_WAL_TIMEOUT_MS_MIN, streamMs, diskMs)) return;
    this.#avoidedUpstream = { upstreamId, untilMs: nowMs + UPSTREAM_RETRY_MS };
    this.#silentUpstream = null;
  }
}
