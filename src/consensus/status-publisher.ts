/** Reports to the main thread: each change once. Passing time wakes nobody. */
import type { LogIndex } from "../base/ids.ts";
import type { RaftStatus, StateHash } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { NodeStatus } from "../raft/node.ts";
import { partsToTell } from "./state-parts.ts";
import type { ObservationBoard } from "./status/observation-board.ts";
import { newTimes, type ObservationTimes, writeTimes } from "./status/observation-times.ts";
import type { FromWorker } from "./worker-protocol.ts";

/** The progress of followers changes all the time. It is reported this often, if nothing else changes. */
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

  /** @returns the state if it has changed. */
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

  /** Whether followers are heard and have caught up. Raft does not report that by itself. */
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
