/** Judges the primary by the test connections and test writes that its member makes. */
import { renderDuration } from "../../base/duration.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterView } from "../cluster-view.ts";
import { type LostVerdict, lost } from "./judgement.ts";

/**
 * Returns the verdict that the primary is lost if test connections or test writes have been failing for too
 * long, and otherwise null. A test that waits for a lock has not failed (`postgres/status/lock-free-queries.ts`).
 */
export function judgeChecks(view: ClusterView, { checks }: MemberStatus, name: string): LostVerdict | null {
  if (checks === undefined) return null;
  const { connectionFailingMs, writeFailingMs, detail } = checks;
  const { serverMs } = failureTimeoutsOf(view.state.spec);
  const details = detail === null ? [] : [detail];
  if (connectionFailingMs !== null && connectionFailingMs >= serverMs) {
    return lost("not-taking-connections", connectionFailingMs, [
      `${name} has accepted no new connection for ${renderDuration(connectionFailingMs)}`,
      ...details,
    ]);
  }
  if (writeFailingMs === null || writeFailingMs < serverMs) return null;
  return lost("writes-stalled", writeFailingMs, [
    `${name} has been unable to write WAL for ${renderDuration(writeFailingMs)}`,
    ...details,
  ]);
}
