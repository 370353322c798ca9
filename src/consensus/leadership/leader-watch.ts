/**
 * The Raft leader checks once a second whether it is healthy enough to lead, and whether all members have the
 * same cluster state. Pure functions make both decisions, and this class carries them out.
 */
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { NodeStatus } from "../../raft/node.ts";
import { compareHashes, type HashReport } from "../status/compare-hashes.ts";
import {
  decideLeadershipTransfer,
  type LeadershipTransferView,
  type MemberHealthReport,
} from "./decide-transfer.ts";

export interface LeaderWatchPorts {
  readonly selfId: MemberId;
  readonly log: Log;
  nowMs(): number;
  heartbeatMs(): number;
  own(): LeadershipTransferView["own"];
  health(): readonly MemberHealthReport[];
  hashes(): readonly HashReport[];
  hashAt(index: LogIndex): string | null;
  /** Starts a leadership transfer. @returns why the transfer did not start, or null if it did. */
  handOver(to: MemberId | null): string | null;
  /**
   * Notifies a member that its cluster state differs from the majority's, whose hash at `index` is `hash`.
   */
  notifyDiverged(id: MemberId, index: LogIndex, hash: string): void;
  /** Stops this member, because its cluster state differs from the majority's. */
  failAsDiverged(index: LogIndex): void;
}

const CHECK_INTERVAL_MS = 1000;

export class LeaderWatch {
  readonly #ports: LeaderWatchPorts;
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #transferAttemptedAtMs: number | null = null;
  /**
   * The log index at which the members' state hashes were last logged as differing with no hash in the
   * majority. It prevents repeated log lines.
   */
  #loggedHashConflictIndex: LogIndex | null = null;

  constructor(ports: LeaderWatchPorts) {
    this.#ports = ports;
  }

  /** Must be called when this member gains or loses the leadership. */
  reset(): void {
    this.#transferAttemptedAtMs = null;
    this.#loggedHashConflictIndex = null;
  }

  look(status: NodeStatus, leadingSinceMs: number): void {
    const nowMs = this.#ports.nowMs();
    if (nowMs - this.#checkedAtMs < CHECK_INTERVAL_MS) return;
    this.#checkedAtMs = nowMs;
    this.#compareStateHashes(status);
    if (!status.isTransferring) this.#transferIfUnhealthy(status, leadingSinceMs, nowMs);
  }

  #transferIfUnhealthy(status: NodeStatus, leadingSinceMs: number, nowMs: number): void {
    const { selfId, log } = this.#ports;
    const { voters } = status.config;
    const decision = decideLeadershipTransfer({
      nowMs,
      selfId,
      heartbeatMs: this.#ports.heartbeatMs(),
      leadingSinceMs,
      triedAtMs: this.#transferAttemptedAtMs,
      own: this.#ports.own(),
      candidateIds: status.followers
        .filter(({ id, isCaughtUp }) => isCaughtUp && voters.includes(id))
        .map(({ id }) => id),
      health: this.#ports.health(),
    });
    if (decision.kind === "stay") return;
    this.#transferAttemptedAtMs = nowMs;
    const refusal = this.#ports.handOver(decision.to);
    log.warn("raft.handing-over", { to: decision.to, reason: decision.reason, refusal });
  }

  #compareStateHashes(status: NodeStatus): void {
    const { selfId, log } = this.#ports;
    const verdict = compareHashes({
      selfId,
      voterIds: status.config.voters,
      reports: this.#ports.hashes(),
      hashAt: (index) => this.#ports.hashAt(index),
    });
    switch (verdict.kind) {
      case "equal":
        return;
      case "others-differ":
        for (const { memberId, index } of verdict.minority) {
          const hash = this.#ports.hashAt(index);
          log.error("state.differs", {
            memberId,
            index,
            message: "its cluster state differs from the majority's",
          });
          if (hash !== null) this.#ports.notifyDiverged(memberId, index, hash);
        }
        return;
      case "we-differ":
        this.#ports.failAsDiverged(verdict.index);
        return;
      case "undecided": {
        const [first] = verdict.differing;
        if (first === undefined || this.#loggedHashConflictIndex === first.index) return;
        this.#loggedHashConflictIndex = first.index;
        log.error("state.undecided", {
          memberIds: verdict.differing.map(({ memberId }) => memberId),
          index: first.index,
          message:
            "members have different cluster states, and no majority has the same one: stop changes, and compare the members",
        });
        return;
      }
    }
  }
}
