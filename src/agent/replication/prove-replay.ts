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

interface ReplayFacts {
  /** True if this start of the server has streamed, so that PostgreSQL knows how much it has received. */
  readonly hasStreamed: boolean;
  /** True if a failover waits for this replay, which makes no progress. */
  readonly isStalled: boolean;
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
 */
export async function proveReplay(
  standby: StandbyStatus,
  { hasStreamed, isStalled }: ReplayFacts,
  ask: AskSupervisor,
): Promise<StandbyStatus> {
  const { timeline, receivedLsn, replayedLsn } = standby;
  const leftBytes = receivedLsn - replayedLsn;
  if (leftBytes === 0 && hasStreamed) return standby;
  const unproven: StandbyStatus = leftBytes === 0 ? standby : { ...standby, isReplayUnproven: true };
  if (leftBytes > READ_AT_ONCE_BYTES_MAX && !isStalled) return unproven;
  const report = await ask({ kind: "look", endFrom: replayedLsn });
  if (typeof report === "string") return { ...standby, isReplayUnproven: true };
  if (report.walEnd?.timeline !== timeline || report.walEnd.lsn < replayedLsn) return unproven;
  const endLsn = report.walEnd.lsn;
  const byFiles = { ...standby, receivedLsn: endLsn };
  if (endLsn >= receivedLsn) return withWalBeyondGap(byFiles, report, false);
  const cause = await ask({ kind: "look", standsAt: { timeline, replayedLsn: endLsn, receivedLsn } });
  if (typeof cause === "string") return unproven;
  if (cause.obstacle?.kind === "damaged-wal") return { ...standby, damagedAtLsn: endLsn };
  return mayBeInsideRecord(receivedLsn) ? byFiles : unproven;
}

/**
 * Reports a standby as damaged if its files have records beyond the point at which its replay ends. After a
 * restart, or without a session, those records are the only evidence of how much it has acknowledged.
 *
 * @param standby has the end of its replay as `receivedLsn`.
 * @param hasStreamed false if the gap may be older than this start of the server. A power cut can leave a gap
 * in WAL that was not flushed, and therefore not acknowledged.
 */
export function withWalBeyondGap(
  standby: StandbyStatus,
  { walBeyondGap }: SupervisorReport,
  hasStreamed: boolean,
): StandbyStatus {
  return walBeyondGap !== undefined && (walBeyondGap.isGapFlushed || hasStreamed)
    ? { ...standby, receivedLsn: walBeyondGap.endLsn, damagedAtLsn: standby.receivedLsn }
    : standby;
}
