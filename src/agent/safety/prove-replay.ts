/**
 * Finds out whether a pledged standby can replay all WAL that it has received. A promotion silently ends at
 * the first record that is missing or damaged, so received WAL alone proves nothing
 * (`roadmap/0002-failover.md`).
 *
 * The usual proof is the replay itself. Reading the files is slower than replay, so they are read only if
 * little is left, or if a failover waits for a replay that stands still.
 */
import { type Lsn, mayBeInsideRecord } from "../../base/lsn.ts";
import type { StandbyStatus } from "../../cluster/observation.ts";
import type { SupervisorReport, SupervisorRequest } from "../../supervisor/socket/protocol.ts";

/** Reading this much WAL takes less time than waiting for the member's next check. */
const READ_AT_ONCE_BYTES_MAX = 64 * 1024;

/** Asks the supervisor for a report. Resolves to the reason, as a string, if it does not answer. */
type AskSupervisor = (request: SupervisorRequest<"look">) => Promise<SupervisorReport | string>;

/**
 * Removes from a report a gap that a power cut can have left, if no other member must have this server's commits.
 * There is nobody to wait for then, so the gap is the end of the WAL, as it is for PostgreSQL alone.
 */
export function withoutHarmlessGap(
  report: SupervisorReport | string,
  isOnlyCopy: boolean,
): SupervisorReport | string {
  if (typeof report === "string") return report;
  const { walBeyondGap, ...rest } = report;
  return isOnlyCopy && walBeyondGap?.mayBeUnflushed === true ? rest : report;
}

/**
 * Returns the standby without the torn record at the end of its WAL, if it has one.
 * @returns an error message if the supervisor does not answer.
 */
export async function withoutTornRecord(
  standby: StandbyStatus,
  ask: AskSupervisor,
): Promise<StandbyStatus | string> {
  const { timeline, receivedLsn, replayedLsn, damagedAtLsn } = standby;
  if (receivedLsn === replayedLsn || !mayBeInsideRecord(receivedLsn)) return standby;
  const report = await ask({ kind: "look", wholeUpTo: { timeline, lsn: receivedLsn } });
  if (typeof report === "string") return report;
  const wholeLsn = Math.max(report.wholeLsn ?? receivedLsn, replayedLsn) as Lsn;
  // A damaged record may only seem torn, and may be an acknowledged commit.
  return wholeLsn > (damagedAtLsn ?? 0) ? { ...standby, receivedLsn: wholeLsn } : standby;
}

/**
 * Returns the status of a pledged standby whose WAL receiver has exited. It has `damagedAtLsn` if a promotion
 * would end early, `isReplayUnproven` if that is not known yet, and neither if a promotion keeps all its WAL.
 *
 * @param isStalled true if a failover waits for this replay, which makes no progress.
 * @returns an error message if the supervisor does not answer, so that the end of the WAL is unknown.
 */
export async function proveReplay(
  reported: StandbyStatus,
  isStalled: boolean,
  ask: AskSupervisor,
): Promise<StandbyStatus | string> {
  const { timeline, replayedLsn } = reported;
  // A restart makes PostgreSQL forget what it had received beyond a gap, even while it fetches that again.
  const files = await ask({ kind: "look", beyond: { timeline, lsn: reported.receivedLsn } });
  if (typeof files === "string") return files;
  const standby =
    files.walBeyondGap === undefined
      ? await withoutTornRecord(reported, ask)
      : { ...reported, receivedLsn: files.walBeyondGap.endLsn };
  if (typeof standby === "string" || standby.receivedLsn === replayedLsn) return standby;
  const { receivedLsn } = standby;
  const unproven: StandbyStatus = { ...standby, isReplayUnproven: true };
  const leftBytes = Math.min(reported.receivedLsn, receivedLsn) - replayedLsn;
  if (leftBytes > READ_AT_ONCE_BYTES_MAX && !isStalled) return unproven;
  const report = await ask({ kind: "look", endFrom: replayedLsn });
  if (typeof report === "string" || report.walEnd?.timeline !== timeline) return unproven;
  const endLsn = report.walEnd.lsn;
  if (endLsn >= receivedLsn) return { ...standby, receivedLsn: endLsn };
  if (endLsn < replayedLsn) return unproven;
  // This request also makes the supervisor record how far a damaged standby has confirmed WAL.
  const cause = await ask({ kind: "look", standsAt: { timeline, replayedLsn: endLsn, receivedLsn } });
  if (typeof cause === "string") return unproven;
  const isTorn = mayBeInsideRecord(receivedLsn) && cause.obstacle?.kind !== "damaged-wal";
  return isTorn ? { ...standby, receivedLsn: endLsn } : { ...standby, damagedAtLsn: endLsn };
}
