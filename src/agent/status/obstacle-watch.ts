/**
 * Searches for problems that hinder applications although every server runs (`cluster/status/obstacles.ts`).
 * No other work waits for these checks.
 */

import type { MemberId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { SOURCE_ID } from "../../cluster/site/source-epoch.ts";
import { memberById } from "../../cluster/state.ts";
import type { Obstacles, UpstreamRefusal } from "../../cluster/status/obstacles.ts";
import { upstreamOf } from "../../decision/desired-settings.ts";
import { isOnlyWaitingForStream } from "../../decision/replication/stuck-standby.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { HorizonWatch, type HorizonWatchOptions } from "./horizon-watch.ts";
import type { HostNameWatch } from "./name-watch.ts";

export interface ObstacleWatchOptions extends HorizonWatchOptions {
  readonly names: HostNameWatch;
}

/** The first test must lead to a standby's restart before the leader gives up a primary whose commits wait. */
const FIRST_UPSTREAM_TEST_AFTER_MS = 1_000;
const UPSTREAM_TEST_INTERVAL_MS = 2_000;

export class ObstacleWatch extends LoopBase<ObstacleWatchOptions> {
  readonly #horizon = new HorizonWatch(this.options);
  /**
   * Each check has a separate loop, because each can take seconds. The member's shutdown waits for none of
   * them, and so for no name server.
   */
  readonly loops: readonly SideLoop[] = [
    this.options.names,
    { name: "upstream-trial", iterationOnStop: "leave", iterate: () => this.#testUpstream() },
    this.#horizon,
    { name: "obstacles", reports: () => ({ obstacles: this.status }) },
  ];
  /** The address of the primary that this standby failed to stream from in the last iteration. */
  #unreachedAddress: string | null = null;
  #upstreamRefusal: UpstreamRefusal | null = null;
  #receiverProblem: Obstacles["receiver"];

  /** The obstacles that were found, or null if there are none. */
  get status(): Obstacles | null {
    const upstream =
      this.#upstreamRefusal?.address === this.#unreachedUpstream()?.address ? this.#upstreamRefusal : null;
    const names = this.options.names.unresolved;
    const ownStatus = this.options.status();
    const receiver = this.#receiverProblem;
    const hasReceiverProblem =
      receiver !== undefined &&
      receiver.instance === ownStatus?.instance &&
      isOnlyWaitingForStream(ownStatus.postgres);
    const obstacles: Obstacles = {
      ...(names.length === 0 ? {} : { names }),
      ...(upstream === null ? {} : { upstream }),
      ...(hasReceiverProblem ? { receiver } : {}),
      ...this.#horizon.findings,
    };
    return Object.keys(obstacles).length === 0 ? null : obstacles;
  }

  /**
   * Returns the server that this standby should stream from but does not: the primary, or in a standby
   * cluster the standby leader or its source. Returns null if there is no such server.
   */
  #unreachedUpstream(): { readonly id: MemberId; readonly address: string } | null {
    const { selfId, consensus, status } = this.options;
    const { reign, following } = consensus.state;
    const ownStatus = status();
    const upstreamId =
      reign?.fence === null ? reign.primaryId : following?.ending === null ? following.headId : null;
    if (ownStatus === null || upstreamId === null || reign?.primaryId === selfId) return null;
    const { postgres, reason } = ownStatus;
    const isWaiting =
      postgres.kind === "standby"
        ? reason === "connecting" || reason === "restarting-stuck"
        : postgres.kind === "starting" && ownStatus.work === null;
    if (!isWaiting) return null;
    if (upstreamId === selfId)
      return following?.address == null ? null : { id: SOURCE_ID, address: following.address };
    const primary = memberById(consensus.state, upstreamId);
    return primary === undefined ? null : { id: primary.id, address: primary.postgresAddress };
  }

  /**
   * Has the supervisor test a connection to the upstream. It does so only in the second consecutive iteration
   * without a stream, so that an ordinary failover starts no program.
   */
  async #testUpstream(): Promise<IterationPause> {
    const { consensus, local, log, status } = this.options;
    const unreached = this.#unreachedUpstream();
    const isLasting = unreached?.address === this.#unreachedAddress;
    this.#unreachedAddress = unreached?.address ?? null;
    if (unreached === null || local === null || !isLasting) {
      [this.#upstreamRefusal, this.#receiverProblem] = [null, undefined];
      return unreached === null
        ? { until: () => this.#unreachedUpstream() !== null }
        : FIRST_UPSTREAM_TEST_AFTER_MS;
    }
    const instance = status()?.instance;
    try {
      const request = { kind: "try-upstream", source: upstreamOf(consensus.state, unreached.id) } as const;
      const answer = await local.supervisor.request(request);
      const { upstreamProblem: why, receiverProblem } = answer.ok ? answer : {};
      // `SourceWatch` reports a source that cannot be reached.
      const isRefused = why !== undefined && unreached.id !== SOURCE_ID;
      this.#upstreamRefusal = isRefused ? { address: unreached.address, why } : null;
      this.#receiverProblem =
        instance === undefined ? undefined : receiverProblem && { ...receiverProblem, instance };
    } catch (error) {
      [this.#upstreamRefusal, this.#receiverProblem] = [null, undefined];
      log.info("obstacles.upstream-not-tried", { why: messageOf(error) });
    }
    return UPSTREAM_TEST_INTERVAL_MS;
  }
}
