/**
 * Reports the cluster state, the Raft status and the observations from the Raft worker to the main thread.
 * Each change is reported once. If only times have changed, the main thread is not woken.
 */
import type { LogIndex } from "../base/ids.ts";
import type { RaftStatus, StateHash } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { NodeStatus } from "../raft/node.ts";
import { stateDeltaOf } from "./state-delta.ts";
import type { ObservationBoard } from "./status/observation-board.ts";
import { createSharedTimes, type ObservationTimes, writeSharedTimes } from "./status/observation-times.ts";
import type { FromWorker } from "./worker-protocol.ts";

/**
 * The shortest interval between two reports in which only the followers' progress has changed, because that
 * changes constantly.
 */
const FOLLOWER_REPORT_INTERVAL_MS = 500;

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
  #postedState: ClusterState | null = null;
  #postedObservations: {
    readonly version: number;
    readonly significantVersion: number;
    readonly times: ObservationTimes;
  } | null = null;
  #postedFollowers = "";
  #followersPostedAtMs = Number.NEGATIVE_INFINITY;

  constructor(ports: PublisherPorts) {
    this.#ports = ports;
  }

  /**
   * Sends the changed top-level fields of the cluster state to the main thread.
   * @returns the state if it has changed, and otherwise null.
   */
  postState(): ClusterState | null {
    const state = this.#ports.state();
    if (state === null || state === this.#postedState) return null;
    const parts = stateDeltaOf(this.#postedState, state);
    this.#postedState = state;
    this.#ports.post({ type: "state", parts, appliedIndex: this.#ports.appliedIndex() });
    return state;
  }

  postRaftStatus(status: NodeStatus, leadingSinceMs: number | null, configRefusal: string | null): void {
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
    this.#postedFollowers = describeFollowers(status);
    this.#followersPostedAtMs = this.#ports.nowMs();
    this.#ports.post({ type: "raft", raft, appliedIndex: this.#ports.appliedIndex() });
  }

  /**
   * Checks whether the followers' progress or activity has changed, and a report of it is due. Raft does not
   * report such changes by itself.
   */
  isFollowerReportDue(status: NodeStatus): boolean {
    if (status.followers.length === 0) return false;
    const isDue = this.#ports.nowMs() - this.#followersPostedAtMs >= FOLLOWER_REPORT_INTERVAL_MS;
    return isDue && describeFollowers(status) !== this.#postedFollowers;
  }

  postObservations(): void {
    const { board } = this.#ports;
    const { version, significantVersion } = board.versionsOfOthers;
    const ownStatus = board.own?.status;
    const observations = board.observations(this.#ports.nowMs()).filter(({ status }) => status !== ownStatus);
    if (version === this.#postedObservations?.version) {
      writeSharedTimes(this.#postedObservations.times, observations);
      return;
    }
    const times = createSharedTimes(observations);
    const isSignificant = significantVersion !== this.#postedObservations?.significantVersion;
    this.#postedObservations = { version, significantVersion, times };
    this.#ports.post({ type: "observations", observations, times, isNews: isSignificant });
  }
}

function describeFollowers({ followers }: NodeStatus): string {
  return followers
    .map(({ id, matchIndex, isActive, isCaughtUp }) => `${id} ${matchIndex} ${isActive} ${isCaughtUp}`)
    .join();
}
