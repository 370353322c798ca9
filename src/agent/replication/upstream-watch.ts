import type { MemberId } from "../../base/ids.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { Reign } from "../../cluster/state.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { chooseUpstream } from "../../decision/replication/choose-upstream.ts";

/** If another member feeds this standby nothing for so long, and for the cluster's patience, the standby follows the primary. */
const HUNGRY_MS_MIN = 5_000;
/** Then it tries that member again after this time. */
const AVOIDED_MS = 60_000;

/** Remembers a member that should feed this standby, and does not. */
export class UpstreamWatch {
  #hungry: { readonly upstreamId: MemberId; readonly sinceMs: number } | null = null;
  #avoided: { readonly upstreamId: MemberId; readonly untilMs: number } | null = null;

  /** The member to avoid now. */
  avoidedId(nowMs: number): MemberId | null {
    return this.#avoided !== null && nowMs < this.#avoided.untilMs ? this.#avoided.upstreamId : null;
  }

  /** Adds what the standby was seen to do, and what it was told with that. */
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
