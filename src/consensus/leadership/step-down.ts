/**
 * Transfers the Raft leadership before this member exits, so that the others need not wait for an election
 * timeout.
 */
import type { RaftNode } from "../../raft/node.ts";

/** The time limit for the transfer. */
const TRANSFER_TIMEOUT_MS = 1000;
/** The interval at which the leader checks whether the transfer has completed. */
const POLL_INTERVAL_MS = 10;

export interface StepDownPorts {
  node(): RaftNode;
  nowMs(): number;
  /** Schedules an iteration of the worker, because Raft has new work. */
  planTurn(): void;
  /** Runs a step, unless the worker has stopped meanwhile. */
  runUnlessStopped(step: () => void): void;
}

/**
 * Transfers the leadership, and calls `finish` when this member is not the leader any more, or when the
 * transfer is impossible or has timed out. If this member is not the leader, `finish` is called immediately.
 */
export function stepDownThen(ports: StepDownPorts, finish: () => void): void {
  const deadlineAtMs = ports.nowMs() + TRANSFER_TIMEOUT_MS;
  const poll = (): void => {
    const node = ports.node();
    const { role, isTransferring } = node.status();
    // Raft abandons a transfer that has not completed within an election timeout. Another transfer is then
    // started.
    const isTransferRunning =
      role === "leader" &&
      ports.nowMs() < deadlineAtMs &&
      (isTransferring || node.transferLeadership(null).ok);
    if (!isTransferRunning) {
      finish();
      return;
    }
    ports.planTurn();
    setTimeout(() => ports.runUnlessStopped(poll), POLL_INTERVAL_MS);
  };
  ports.runUnlessStopped(poll);
}
