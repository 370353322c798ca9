/**
 * Holds the desired Raft configuration. The change is retried until it is in effect, another target replaces
 * it, or this member loses the leadership.
 */
import type { ConfigTarget } from "../cluster/consensus.ts";
import type { NodeStatus, RaftNode } from "../raft/node.ts";

type ConfigChangeAnswer = ReturnType<RaftNode["changeConfig"]>;
type RefusalReason = Extract<ConfigChangeAnswer, { readonly ok: false }>["reason"];

const REFUSAL_MESSAGES: Readonly<Record<RefusalReason, string>> = {
  "not-leader": "this member is not the Raft leader",
  transferring: "the Raft leadership is being transferred",
  "not-ready": "the Raft leader is new and has not committed anything yet",
  "config-pending": "the previous change is not committed yet",
  "no-voters": "no voter would be left",
  "too-many-voters": "there would be too many voters",
  "not-caught-up": "the new voter has not caught up yet: it receives the Raft log as a learner first",
  "quorum-unreachable": "too few of the new voters answer: start them first",
};

export class PendingConfigChange {
  #target: ConfigTarget | null = null;
  #refusal: string | null = null;

  /**
   * Why the desired configuration is not in effect yet. Null if no change is desired, or nothing prevents it.
   */
  get refusal(): string | null {
    return this.#refusal;
  }

  setTarget(target: ConfigTarget): void {
    this.#target = target;
  }

  clear(): void {
    this.#target = null;
    this.#refusal = null;
  }

  /** Tries to change Raft's configuration to the target. @returns whether `refusal` may have changed. */
  attempt(node: RaftNode, status: NodeStatus): boolean {
    if (this.#target === null) return false;
    if (status.role !== "leader") {
      this.clear();
      return true;
    }
    const answer = node.changeConfig(this.#target);
    const previousRefusal = this.#refusal;
    // The target configuration is in effect, so no further attempt is needed.
    if (answer.ok && answer.id === null && !status.isConfigPending && status.config.outgoing.length === 0)
      this.#target = null;
    this.#refusal = answer.ok ? null : REFUSAL_MESSAGES[answer.reason];
    return this.#refusal !== previousRefusal;
  }
}
