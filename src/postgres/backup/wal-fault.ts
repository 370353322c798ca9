/**
 * Finds the archive file at which a recovery ended before its target. PostgreSQL itself reports only that the
 * WAL has ended.
 */
import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { parseWalSegment, segmentName } from "../wal/wal-segments.ts";
import { restoredWalIn } from "./recovery-log.ts";

/** The file at which recovery ended. `isReturned` is whether `restore_command` returned that file. */
export type WalFault =
  | { readonly file: string; readonly isReturned: false }
  /**
   * `errorMessage` is PostgreSQL's message about the file. `isCut` means that the file arrived with the wrong
   * size, which an interrupted transfer can also cause.
   */
  | {
      readonly file: string;
      readonly isReturned: true;
      readonly errorMessage: string;
      readonly isCut?: true;
    };

const WAL_ENDED_ERROR =
  /(?:FATAL|PANIC): {2}(?:recovery ended before configured|WAL ends before|could not locate (?:required|a valid) checkpoint)/;
/** Matches the errors of `xlogreader.c`. */
const UNREADABLE_RECORD_ERROR =
  /postgres LOG: {2}((?:invalid (?:record|resource|magic|info|contrecord|block_id|compressed)|incorrect resource|record (?:with|length)|unexpected (?:pageaddr|timeline)|out-of-(?:sequence|order)|there is no contrecord|contrecord is|BKP|WAL file is from).*)/g;

/**
 * Returns the file at which the recovery in `log` ended, or null if recovery failed for another reason.
 * @param startWal the WAL file in which recovery started.
 */
export function walFaultIn(
  log: string,
  startWal: string,
  history: TimelineLineage | undefined,
  segmentBytes: number,
): WalFault | null {
  const [, timeline] = /FATAL: {2}recovery target timeline (\d+) does not exist/.exec(log) ?? [];
  if (timeline !== undefined)
    return { file: historyFileName(Number(timeline) as TimelineId), isReturned: false };
  const [, truncatedFile, sizeError = ""] =
    /FATAL: {2}archive file "(\w+)" has (wrong size.*)/.exec(log) ?? [];
  if (truncatedFile !== undefined)
    return { file: truncatedFile, isReturned: true, errorMessage: sizeError, isCut: true };
  if (!WAL_ENDED_ERROR.test(log)) return null;
  const fetched = restoredWalIn(log);
  // PostgreSQL fetches the file with the checkpoint record before all others, and again when replay reaches
  // it. The second fetch may fail, so the first is not counted.
  const isCheckpointFetchedFirst = (fetched[0] ?? "") > startWal && log.includes("LOG:  redo starts at");
  const restored = fetched.slice(isCheckpointFetchedFirst ? 1 : 0);
  const startOf = (wal: string | undefined) => parseWalSegment(wal ?? "", segmentBytes)?.startLsn ?? null;
  /**
   * The segment in which a timeline starts has the new timeline's name, although it begins with the parent's
   * WAL.
   */
  const fileAt = (lsn: number) => {
    const end = lsn - (lsn % segmentBytes) + segmentBytes;
    const parent = history?.ancestors.find(({ endLsn }) => endLsn >= end);
    return segmentName(
      parent?.timeline ?? history?.timeline ?? timelineOfWal(startWal),
      lsn as Lsn,
      segmentBytes,
    );
  };
  const [lastRestoredLsn, replayedLsn] = [
    startOf(restored.at(-1)),
    lsnIn(/LOG: {2}redo done at .*/.exec(log)?.[0]),
  ];
  const [, words] = [...log.matchAll(UNREADABLE_RECORD_ERROR)].at(-1) ?? [];
  if (words !== undefined) {
    const file = fileAt(
      startOf(/[0-9A-F]{24}/.exec(words)?.[0]) ?? lsnIn(words) ?? lastRestoredLsn ?? startOf(startWal) ?? 0,
    );
    // If the archive did not return the file, PostgreSQL has read the backup's copy of it or the previous
    // timeline's file instead, both of which end early.
    return restored.includes(file)
      ? { file, isReturned: true, errorMessage: words }
      : { file, isReturned: false };
  }
  if (lastRestoredLsn === null && replayedLsn === null) return { file: startWal, isReturned: false };
  return { file: fileAt(Math.max(lastRestoredLsn ?? 0, replayedLsn ?? 0) + segmentBytes), isReturned: false };
}

/** Returns the last LSN in the message that follows "at" or "by". */
function lsnIn(message = ""): Lsn | null {
  const lsn = parseLsn([...message.matchAll(/ (?:at|by) ([0-9A-F]+\/[0-9A-F]+)/g)].at(-1)?.[1] ?? "");
  return lsn.ok ? lsn.value : null;
}
