import type { MemberId } from "../../base/ids.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { Reign } from "../../cluster/state.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { chooseUpstream } from "../../decision/replication/choose-upstream.ts";

/**
 * A cascading standby falls back to the primary if its upstream member sends it no WAL for this duration. If
 * the cluster's timeouts for a stream or a disk are longer, they apply instead.
 */
const HUNGRY_MS_MIN = 5_000;
/** The time after which the standby tries its upstream member again. */
const AVOIDED_MS = 60_000;

/**
 * Remembers an upstream member that sends this cascading standby no WAL, so that the standby avoids that
 * member for a while.
 */
export class UpstreamWatch {
  #hungry: { readonly upstreamId: MemberId; readonly sinceMs: number } | null = null;
  #avoided: { readonly upstreamId: MemberId; readonly untilMs: number } | null = null;

  /** Returns the upstream member that is being avoided, or null if there is none. */
  avoidedId(nowMs: number): MemberId | null {
    return this.#avoided !== null && nowMs < this.#avoided.untilMs ? this.#avoided.upstreamId : null;
  }

  /**
   * Records whether the standby is streaming, and from which upstream it should stream according to the same
   * view.
   */
  note(view: MemberView, reign: Reign | null, nowMs: number): void {
    const { postgres } = view;
    const { streamMs, diskMs } = patienceOf(view.state.spec);
    const receiver = postgres.kind === "standby" ? postgres.walReceiver : null;
    const isStreaming = receiver?.status === "streaming" && receiver.silentMs === undefined;
    const isReceivingWal = postgres.kind !== "standby" || isStreaming;
    const upstreamId = reign === null || isReceivingWal ? null : chooseUpstream(view, reign);
    if (upstreamId === null || upstreamId === reign?.primaryId) {
      this.#hungry = null;
      return;
    }
    if (this.#hungry?.upstreamId !== upstreamId) this.#hungry = { upstreamId, sinceMs: nowMs };
    if (nowMs - this.#hungry.sinceMs < Math.max(HUNGRY_MS_MIN, streamMs, diskMs)) return;
    this.#avoided = { upstreamId, untilMs: nowMs + AVOIDED_MS };
    this.#hungry = null;
  }
}
