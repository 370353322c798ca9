/**
 * Reports the cluster state, the Raft status and the observations from the Raft worker to the main thread.
 * Each change is reported once. If only times have changed, the main thread is not woken.
 */
import type { LogIndex } from "../base/ids.ts";
import type { RaftStatus, StateHash } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { NodeStatus } from "../raft/node.ts";
import { partsToTell } from "./state-parts.ts";
import type { ObservationBoard } from "./status/observation-board.ts";
import { newTimes, type ObservationTimes, writeTimes } from "./status/observation-times.ts";
import type { FromWorker } from "./worker-protocol.ts";

/**
 * The shortest interval between two reports in which only the followers' progress has changed, because that
 * changes constantly.
 */
const FOLLOWERS_EVERY_MS = 500;

export interface PublisherPorts {
  post(message: FromWorker): void;
  nowMs(): number;
  state(): ClusterState | null;
  stateHash(): StateHash | null;
  appliedIndex(): LogIndex;
  isDiskFull(): boolean;
  readonly board: ObservationBoard;
}

export class StatusPublisher {
  readonly #ports: PublisherPorts;
  #state: ClusterState | null = null;
  #posted: { readonly version: number; readonly news: number; readonly times: ObservationTimes } | null =
    null;
  #followers = "";
  #followersAtMs = Number.NEGATIVE_INFINITY;

  constructor(ports: PublisherPorts) {
    this.#ports = ports;
  }

  /**
   * Sends the changed parts of the cluster state to the main thread.
   * @returns the state if it has changed, and otherwise null.
   */
  postState(): ClusterState | null {
    const state = this.#ports.state();
    if (state === null || state === this.#state) return null;
    const parts = partsToTell(this.#state, state);
    this.#state = state;
    this.#ports.post({ type: "state", parts, appliedIndex: this.#ports.appliedIndex() });
    return state;
  }

  postRaft(status: NodeStatus, leadingSinceMs: number | null, configRefusal: string | null): void {
    const { role, term, leaderId, isReady, commitIndex, lastIndex, floorIndex, config, isConfigPending } =
      status;
    const raft: RaftStatus = {
      role,
      term,
      leaderId,
      leadingSinceMs,
      isReady,
      commitIndex,
      lastIndex,
      floorIndex,
      voterIds: config.voters,
      config,
      isConfigPending,
      configRefusal,
      followers: status.followers.map(({ id, matchIndex, isActive, isCaughtUp }) => ({
        id,
        matchIndex,
        isActive,
        isCaughtUp,
      })),
      stateHash: this.#ports.stateHash(),
      isDiskFull: this.#ports.isDiskFull(),
    };
    this.#followers = describeFollowers(status);
    this.#followersAtMs = this.#ports.nowMs();
    this.#ports.post({ type: "raft", raft, appliedIndex: this.#ports.appliedIndex() });
  }

  /**
   * Checks whether the followers' progress or activity has changed, and a report of it is due. Raft does not
   * report such changes by itself.
   */
  hasNewsOfFollowers(status: NodeStatus): boolean {
    if (status.followers.length === 0) return false;
    const isDue = this.#ports.nowMs() - this.#followersAtMs >= FOLLOWERS_EVERY_MS;
    return isDue && describeFollowers(status) !== this.#followers;
  }

  postObservations(): void {
    const { board } = this.#ports;
    const { version, news } = board.ofOthers;
    const own = board.own?.status;
    const observations = board.observations(this.#ports.nowMs()).filter(({ status }) => status !== own);
    if (version === this.#posted?.version) {
      writeTimes(this.#posted.times, observations);
      return;
    }
    const times = newTimes(observations);
    const isNews = news !== this.#posted?.news;
    this.#posted = { version, news, times };
    this.#ports.post({ type: "observations", observations, times, isNews });
  }
}

function describeFollowers({ followers }: NodeStatus): string {
  return followers
    .map(({ id, matchIndex, isActive, isCaughtUp }) => `${id} ${matchIndex} ${isActive} ${isCaughtUp}`)
    .join();
}
