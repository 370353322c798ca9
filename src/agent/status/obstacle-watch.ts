/**
 * Searches for problems that hinder applications although every server runs (`cluster/status/obstacles.ts`).
 * No other work waits for these checks.
 */

import type { MemberId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import { memberById } from "../../cluster/state.ts";
import type { Obstacles, UpstreamRefusal } from "../../cluster/status/obstacles.ts";
import { upstreamOf } from "../../decision/desired-settings.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { HorizonWatch, type HorizonWatchOptions } from "./horizon-watch.ts";
import type { HostNameWatch } from "./name-watch.ts";

export interface ObstacleWatchOptions extends HorizonWatchOptions {
  readonly names: HostNameWatch;
}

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

  /** The obstacles that were found, or null if there are none. */
  get status(): Obstacles | null {
    const upstream =
      this.#upstreamRefusal?.address === this.#unreachedUpstream()?.address ? this.#upstreamRefusal : null;
    const names = this.options.names.unresolved;
    const obstacles: Obstacles = {
      ...(names.length === 0 ? {} : { names }),
      ...(upstream === null ? {} : { upstream }),
      ...this.#horizon.findings,
    };
    return Object.keys(obstacles).length === 0 ? null : obstacles;
  }

  /**
   * Returns the member that this standby should stream from but does not: the primary, or the standby leader
   * in a standby cluster. Returns null if there is no such member.
   */
  #unreachedUpstream(): { readonly id: MemberId; readonly address: string } | null {
    const { selfId, consensus, status } = this.options;
    const { reign, following } = consensus.state;
    const ownStatus = status();
    const upstreamId =
      reign?.fence === null ? reign.primaryId : following?.ending === null ? following.headId : null;
    if (ownStatus === null || upstreamId === null || upstreamId === selfId) return null;
    const { postgres, reason } = ownStatus;
    const isWaiting =
      postgres.kind === "standby"
        ? reason === "connecting"
        : postgres.kind === "starting" && ownStatus.work === null;
    const primary = memberById(consensus.state, upstreamId);
    return isWaiting && primary !== undefined ? { id: primary.id, address: primary.postgresAddress } : null;
  }

  /**
   * Has the supervisor test a connection to the upstream. It does so only in the second consecutive iteration
   * without a stream, so that an ordinary failover starts no program.
   */
  async #testUpstream(): Promise<IterationPause> {
    const { consensus, local, log } = this.options;
    const unreached = this.#unreachedUpstream();
    const isLasting = unreached?.address === this.#unreachedAddress;
    this.#unreachedAddress = unreached?.address ?? null;
    if (unreached === null || local === null || !isLasting) {
      this.#upstreamRefusal = null;
      return unreached === null
        ? { until: () => this.#unreachedUpstream() !== null }
        : UPSTREAM_TEST_INTERVAL_MS;
    }
    try {
      const request = { kind: "try-upstream", source: upstreamOf(consensus.state, unreached.id) } as const;
      const answer = await local.supervisor.request(request);
      // A supervisor of an older release refuses the request.
      const why = answer.ok ? answer.upstreamProblem : undefined;
      this.#upstreamRefusal = why === undefined ? null : { address: unreached.address, why };
    } catch (error) {
      this.#upstreamRefusal = null;
      log.info("obstacles.upstream-not-tried", { why: messageOf(error) });
    }
    return UPSTREAM_TEST_INTERVAL_MS;
  }
}
