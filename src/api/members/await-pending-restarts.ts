/**
 * Before a restart with `onlyIfPending`, waits until the members' statuses show the restarts that are really
 * pending. The request and its operation both go by these statuses, which follow a change of parameters only
 * after a second or two.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { acceptsSessions, type MemberStatus } from "../../cluster/observation.ts";
import { READ_SETTINGS } from "../../cluster/parameters/calls.ts";
import { SHARED_PRELOAD_LIBRARIES } from "../../cluster/parameters/check-parameters.ts";
import { isStandbyLimit } from "../../cluster/parameters/parameter-rules.ts";
import type { ServerSetting } from "../../cluster/parameters/server-settings.ts";
import { isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { pendingCancelHoldOf } from "../failover/describe-cancel-hold.ts";
import { OBSTACLE_POLL_MS } from "../failover/switchover-target.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

const REPORT_WAIT_MS_MAX = 6_000;

/**
 * Waits for those of `members` that run a server and can be reached.
 * @returns the names of the members whose statuses are not known to be current after the time limit.
 */
export async function awaitPendingRestartReports(
  ports: ApiPorts,
  members: readonly Member[],
): Promise<readonly string[]> {
  const snapshot = readSnapshot(ports);
  const { generation } = snapshot.state;
  const untilMs = ports.clock.nowMs() + REPORT_WAIT_MS_MAX;
  const awaitStatus = async (id: MemberId, isAwaited: (status: MemberStatus) => boolean) => {
    for (;;) {
      const status = statusOf(readSnapshot(ports), id);
      if (status !== null && isAwaited(status)) return true;
      if (ports.clock.nowMs() >= untilMs) return false;
      await ports.clock.sleep(OBSTACLE_POLL_MS);
    }
  };
  const awaitReport = async ({ id }: Member) => {
    const postgres = statusOf(snapshot, id)?.postgres;
    if (postgres === undefined || !acceptsSessions(postgres) || isUnreachable(snapshot, id)) return true;
    // A server knows of a pending restart only after its member has written the files and reloaded them.
    if (!(await awaitStatus(id, ({ spec }) => (spec?.generation ?? 0) >= generation))) return false;
    const answer = await ports.ask(id, READ_SETTINGS, { names: [] });
    if (!answer.ok) return false;
    const pending = answer.value.settings.filter((each) => each.pendingRestart);
    return awaitStatus(id, (status) => {
      // The server does not know of a restart that guacamole's own module waits for.
      const own = pendingCancelHoldOf(snapshot.state, status) === undefined ? [] : [SHARED_PRELOAD_LIBRARIES];
      const names = new Set([...pending.map(({ name }) => name), ...own]);
      return (
        isSameSet(status.pendingRestart ?? [], [...names]) &&
        pending.every((each) => isLimitReported(status, each))
      );
    });
  };
  const areCurrent = await Promise.all(members.map(awaitReport));
  return members.filter((_, at) => !areCurrent[at]).map(({ name }) => name);
}

/**
 * A limit that was pending before keeps its name in the status when it gets another value, or when the prepared
 * transactions that needed more have ended. But these decide which members restart, and in which order.
 */
function isLimitReported({ limits }: MemberStatus, { name, wanted, inUse }: ServerSetting): boolean {
  if (wanted == null || limits === undefined || !isStandbyLimit(name)) return true;
  const reported = limits[name];
  const isTooLow = (needed: number | null | undefined) => wanted < (needed ?? 0);
  return reported.wanted === wanted && isTooLow(reported.inUse) === isTooLow(inUse);
}

function isSameSet(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((name) => right.includes(name));
}
