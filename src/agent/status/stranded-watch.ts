/**
 * Stops a *stranded* primary: one whose data and Raft log are both on a volume that hangs.
 *
 * 1. The member cannot report the stalled disk, because its Raft worker hangs on the same volume.
 * 2. The leader sees only an unresponsive member, and does not replace an unresponsive primary from which a
 *    standby still streams.
 * 3. So after a while the member has its supervisor stop PostgreSQL, which leads to a failover.
 *
 * Terminating only the WAL senders would not be enough, because a sender that hangs on that volume does not
 * close its connection.
 */

import { messageOf } from "../../base/message-of.ts";
import { failoverOf } from "../../cluster/spec/spec.ts";
import { judgeDisks } from "../../decision/failover/disk-problems.ts";
import { isLeasedEpoch } from "../../decision/safety/quorum.ts";
import type { SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";

export interface HungVolumeWatchOptions extends ThisMember {
  readonly supervisor: Pick<SupervisorPort, "request">;
}

/**
 * How long a primary whose volume hangs waits before it is stopped, in case the other members' storage hangs
 * too. A failover would then only terminate sessions. The primary's member receives nothing from the others
 * meanwhile.
 */
const SHARED_STALL_MS_MAX = 15_000;
/** The stop request is repeated at this interval, because it may have failed. */
const STOP_RETRY_MS = 1_000;
const STOP_REQUEST: SupervisorRequest = { kind: "stop", mode: "immediate", deadlineMs: 2_000 };

export class HungVolumeWatch extends LoopBase<HungVolumeWatchOptions> implements SideLoop {
  readonly name = "stranded-primary";
  /**
   * Since when a request to the Raft worker has been unanswered. The worker is asked only while the disk is
   * stalled.
   */
  #workerAskedAtMs: number | null = null;
  #stopRequestedAtMs = Number.NEGATIVE_INFINITY;
  #isStopPending = false;

  /**
   * True if this primary's disk is stalled and its Raft worker hangs, so that it would not learn that another
   * member was promoted.
   */
  get isStranded(): boolean {
    const { consensus, clock } = this.options;
    if (this.#workerAskedAtMs === null || !this.#isDueForFailover()) return false;
    const { reign, spec } = consensus.state;
    // A primary under a lease does not wait for a shared stall to pass. Its lease is not renewed meanwhile,
    // so waiting would not save it.
    const isLeased = reign !== null && isLeasedEpoch(reign);
    const timeoutMs = Math.max(spec.timing.suspectMs, isLeased ? 0 : SHARED_STALL_MS_MAX);
    return clock.nowMs() - this.#workerAskedAtMs >= timeoutMs;
  }

  onChange(): void {
    const { consensus, supervisor, clock, log } = this.options;
    if (!this.#isDueForFailover()) return;
    const logFailure = (error: unknown) => log.info("member.stranded.not-asked", { why: messageOf(error) });
    if (this.#workerAskedAtMs === null) {
      this.#workerAskedAtMs = clock.nowMs();
      consensus
        .readEvents(0, 1)
        .catch(logFailure)
        .finally(() => {
          this.#workerAskedAtMs = null;
        });
    }
    if (!this.isStranded || this.#isStopPending || clock.nowMs() - this.#stopRequestedAtMs < STOP_RETRY_MS)
      return;
    this.#stopRequestedAtMs = clock.nowMs();
    this.#isStopPending = true;
    // The request is sent before anything is logged, because the log file may be on the hanging volume too.
    supervisor
      .request(STOP_REQUEST)
      .then((response) => {
        if (response.ok) log.warn("member.stranded", { why: "the disk of the data and the Raft log hangs" });
        else logFailure(response.message);
      }, logFailure)
      .finally(() => {
        this.#isStopPending = false;
      });
  }

  #isDueForFailover(): boolean {
    const status = this.options.status();
    const { reign, spec, pauses = [], members } = this.options.consensus.state;
    if (status === null || reign?.primaryId !== status.memberId || pauses.length > 0) return false;
    const { diskStallMs } = failoverOf(spec);
    const isStalled = judgeDisks(status, diskStallMs, status.memberId)?.reason === "disk-stalled";
    return isStalled && members.filter(({ kind }) => kind === "data").length > 1;
  }
}
