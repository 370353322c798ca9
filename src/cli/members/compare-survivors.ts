/**
 * Decides from which surviving member a recovery should start. That member's PostgreSQL data becomes the data
 * of all members, so its WAL matters more than its Raft log.
 */
import { compareWal } from "../../cluster/safety/timelines.ts";
import type { Inspection } from "./recover-ports.ts";

export interface Comparison {
  /** The inspected members, with the newest Raft log first. */
  readonly ranked: readonly Inspection[];
  /** The name of the member to recover from. Null if that cannot be decided. */
  readonly best: string | null;
  readonly advice: string;
}

const WAL_NOT_COMPARED =
  "Their WAL was not compared: if one was primary last, or its pg_last_wal_receive_lsn() is higher, it has more commits, so take that one";

export function compareInspections(inspections: readonly Inspection[]): Comparison {
  // This is Raft's order: the log with the higher last term is newer, whatever its length.
  const ranked = inspections.toSorted(
    (a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || (a.memberName < b.memberName ? -1 : 1),
  );
  const groups = new Set(ranked.map(({ clusterId, recoveryEpoch }) => `${clusterId} ${recoveryEpoch}`));
  if (groups.size > 1) {
    return {
      ranked,
      best: null,
      advice: "these members belong to different clusters, so they cannot be compared",
    };
  }
  const undamaged = ranked.filter(({ flaws }) => flaws.length === 0);
  const survivingVoters = new Set(
    undamaged
      .filter(({ memberName }) => undamaged[0]?.voters.includes(memberName))
      .map(({ memberName }) => memberName),
  );
  const voterCount = undamaged[0]?.voters.length ?? 0;
  const hasMajority = survivingVoters.size > voterCount / 2;
  const onForeignTimeline = undamaged.find((one) =>
    undamaged.some((other) => isOnForeignTimeline(one, other)),
  );
  if (onForeignTimeline !== undefined && !hasMajority) {
    const advice = `${onForeignTimeline.memberName} was promoted or restored without guacamole, so it may lack acknowledged commits, and have commits that no other member has. Compare again without it, unless you want its data`;
    return { ranked, best: null, advice };
  }
  const upToDate = undamaged.filter(({ lacks }) => lacks === undefined);
  const best =
    upToDate.find((one) => !upToDate.some((other) => hasMoreWal(other, one))) ??
    undamaged.find(({ lacks }) => lacks === "delayed") ??
    undamaged[0];
  if (best === undefined) return { ranked, best: null, advice: "all of these logs are damaged" };
  const remarks = ranked.flatMap((each, index) => {
    const remark = remarkOnSurvivor(each, best, index < ranked.indexOf(best));
    return remark === null ? [] : [`${each.memberName} ${remark}`];
  });
  const remarksText = remarks.length === 0 ? "" : ` (${remarks.join("; ")})`;
  const isSomeWalUnknown = upToDate.length > 1 && upToDate.some(({ wal }) => wal === undefined);
  const choice = `recover from ${best.memberName}${remarksText}${isSomeWalUnknown ? `. ${WAL_NOT_COMPARED}` : ""}`;
  const exception =
    onForeignTimeline === undefined ? `. Only if the cluster's CA has expired, ${choice}` : "";
  const advice = hasMajority
    ? `${survivingVoters.size} of ${voterCount} voters are here, which is a majority: start them instead of a recovery${exception}`
    : choice;
  return { ranked, best: best.memberName, advice };
}

/**
 * Checks whether the first member's timeline was started without guacamole. An epoch has only one timeline,
 * so a higher timeline than the other member's in the same epoch is evidence of that.
 */
function isOnForeignTimeline({ wal }: Inspection, { wal: other }: Inspection): boolean {
  if (wal === undefined) return false;
  return wal.isForeign || (wal.epoch === other?.epoch && wal.timeline > other.timeline);
}

/**
 * Checks whether the first member has WAL of an earlier epoch that the other member's timeline history is not
 * known to contain.
 */
function mayHaveDivergedWal({ wal }: Inspection, { wal: other }: Inspection): boolean {
  if (wal === undefined || other === undefined || wal.epoch >= other.epoch) return false;
  return !other.ancestors.some(({ timeline, endLsn }) => timeline === wal.timeline && wal.lsn <= endLsn);
}

function hasMoreWal({ wal }: Inspection, { wal: other }: Inspection): boolean {
  if (wal === undefined || other === undefined) return false;
  // A standby of a running primary can only seem to be ahead, because it was inspected later. So the running
  // primary has more WAL.
  if (wal.epoch === other.epoch && wal.isWriting !== other.isWriting) return wal.isWriting;
  return compareWal(wal, other) > 0;
}

/**
 * Returns a remark on a drawback of the best member, or on why another member that may seem better was not
 * chosen. Returns null if there is nothing to remark.
 */
function remarkOnSurvivor(member: Inspection, best: Inspection, hasNewerLog: boolean): string | null {
  const { flaws, lacks, whyNoWal } = member;
  if (whyNoWal !== undefined)
    return lacks === "data" ? `has no usable data: ${whyNoWal}` : `has WAL of unknown length: ${whyNoWal}`;
  if (hasMoreWal(member, best))
    return `has more WAL, which would be lost, but ${flaws.length > 0 ? "its log is damaged" : "is delayed"}`;
  if (mayHaveDivergedWal(member, best))
    return "may have diverged WAL that a later primary never received: with asynchronous replication or after an accepted data loss, it may contain acknowledged commits";
  if (!hasNewerLog && !(member === best && lacks !== undefined)) return null;
  if (flaws.length > 0) return "has a newer log, but it is damaged";
  return lacks === "delayed" ? "is delayed" : lacks === "witness" ? "is a witness" : "has less WAL";
}
