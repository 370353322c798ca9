/** What the test connections and test writes of the primary's member say. */
import { renderDuration } from "../../base/duration.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterView } from "../cluster-view.ts";
import { type Lost, lost } from "./judgement.ts";

/** Null: nothing has failed for long. A test that waits for a lock has not failed (`postgres/status/lock-witness.ts`). */
export function judgeChecks(view: ClusterView, { checks }: MemberStatus, name: string): Lost | null {
  if (checks === undefined) return null;
  const { connectionFailingMs, writeFailingMs, detail } = checks;
  const { serverMs } = patienceOf(view.state.spec);
  const told = detail === null ? [] : [detail];
  if (connectionFailingMs !== null && connectionFailingMs >= serverMs) {
    return lost("not-taking-connections", connectionFailingMs, [
      `${name} has accepted no new connection for ${renderDuration(connectionFailingMs)}`,
      ...told,
    ]);
  }
  if (writeFailingMs === null || writeFailingMs < serverMs) return null;
  return lost("writes-stalled", writeFailingMs, [
    `${name} has been unable to write WAL for ${renderDuration(writeFailingMs)}`,
    ...told,
  ]);
}
