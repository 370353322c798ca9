/** Checks the members' data directories before the cluster's data is created or adopted. */
import type { MemberId } from "../../base/ids.ts";
import { OCCUPIED_DIRECTORY_REMEDY } from "../../cluster/adopt/occupied-directory.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

/**
 * How long to wait for a member's first status. A member that has just started needs a moment to read its
 * data directory.
 */
const FIRST_STATUS_MS_MAX = 5_000;
const POLL_MS = 20;

/**
 * Makes sure that no data is overwritten. Returns once the member that will run `initdb` reports an empty
 * data directory, and no other member reports foreign data, which a clone must not replace.
 *
 * @param isExisting whether the member adopts its present data instead of running `initdb`. The function then
 * only waits for the member's status.
 * @throws {ApiProblem} 409 `data-directory-not-empty`, or 503 `member-not-ready` if the member does not
 * report.
 */
export async function requireUsableDataDirectories(
  ports: ApiPorts,
  memberId: MemberId,
  isExisting = false,
): Promise<void> {
  const untilMs = ports.clock.nowMs() + FIRST_STATUS_MS_MAX;
  let snapshot = readSnapshot(ports);
  while (isStatusUnknown(snapshot, memberId) && ports.clock.nowMs() < untilMs) {
    await ports.clock.sleep(POLL_MS);
    snapshot = readSnapshot(ports);
  }
  requireKnownStatus(snapshot, memberId);
  // In an adoption, what the other hosts may contain depends on the adopted server, so `existing-server.ts`
  // checks them.
  if (isExisting) return;
  for (const { id } of snapshot.state.members) requireUnoccupied(snapshot, id, id === memberId);
}

function isStatusUnknown(snapshot: ClusterSnapshot, id: MemberId): boolean {
  const kind = statusOf(snapshot, id)?.postgres.kind ?? "unknown";
  return kind === "unknown" || isUnreachable(snapshot, id);
}

function requireKnownStatus(snapshot: ClusterSnapshot, id: MemberId): void {
  if (!isStatusUnknown(snapshot, id)) return;
  const name = memberName(snapshot.state, id);
  const postgres = statusOf(snapshot, id)?.postgres;
  const why = isUnreachable(snapshot, id)
    ? "it cannot be reached"
    : postgres?.kind === "unknown"
      ? postgres.detail
      : "it has not reported yet";
  throw new ApiProblem({
    status: 503,
    code: "member-not-ready",
    detail: `${name} does not report what is in its data directory: ${why}.`,
    hint: "Nothing was changed. Repair that first, or choose another member with --primary.",
  });
}

function requireUnoccupied(snapshot: ClusterSnapshot, id: MemberId, isInitdbHost: boolean): void {
  const postgres = statusOf(snapshot, id)?.postgres;
  const name = memberName(snapshot.state, id);
  if (postgres?.kind === "foreign")
    throw occupiedProblem(`PostgreSQL cannot be created on ${name}: ${postgres.detail}.`);
  if (isInitdbHost && postgres?.kind !== "absent")
    throw occupiedProblem(`The data directory of ${name} already contains data.`);
}

function occupiedProblem(detail: string): ApiProblem {
  return conflict(
    "data-directory-not-empty",
    detail,
    `Nothing was changed. ${OCCUPIED_DIRECTORY_REMEDY}. Then try again.`,
  );
}
