/** Finds the file of the archive at which a recovery has ended before its target. PostgreSQL says only that the WAL has ended. */
import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../cluster/backup/archive.ts";
import type { Lineage } from "../../cluster/state.ts";
import { parseWalSegment, segmentName } from "../wal/wal-segments.ts";
import { restoredIn } from "./recovery-log.ts";

export type WalFault =
  | { readonly file: string; readonly isReturned: false }
  /** `words` are PostgreSQL's. `isCut`: the file came with the wrong size, which a broken transfer explains, too. */
  | { readonly file: string; readonly isReturned: true; readonly words: string; readonly isCut?: true };

const ENDED =
  /(?:FATAL|PANIC): {2}(?:recovery ended before configured|WAL ends before|could not locate (?:required|a valid) checkpoint)/;
/** The errors of `xlogreader.c`. */
const UNREADABLE =
  /postgres LOG: {2}((?:invalid (?:record|resource|magic|info|contrecord|block_id|compressed)|incorrect resource|record (?:with|length)|unexpected (?:pageaddr|timeline)|out-of-(?:sequence|order)|there is no contrecord|contrecord is|BKP|WAL file is from).*)/g;

/** Null: recovery failed for another reason. @param startWal the file in which it began. */
export function walFaultIn(
  log: string,
  startWal: string,
  history: Lineage | undefined,
  segmentBytes: number,
): WalFault | null {
  const [, timeline] = /FATAL: {2}recovery target timeline (\d+) does not exist/.exec(log) ?? [];
  if (timeline !== undefined)
    return { file: historyFileName(Number(timeline) as TimelineId), isReturned: false };
  const [, cut, size = ""] = /FATAL: {2}archive file "(\w+)" has (wrong size.*)/.exec(log) ?? [];
  if (cut !== undefined) return { file: cut, isReturned: true, words: size, isCut: true };
  if (!ENDED.test(log)) return null;
  const fetched = restoredIn(log);
  // The checkpoint's file is fetched before all others, and again when replay gets there, which may fail.
  const isAhead = (fetched[0] ?? "") > startWal && log.includes("LOG:  redo starts at");
  const restored = fetched.slice(isAhead ? 1 : 0);
  const startOf = (wal: string | undefined) => parseWalSegment(wal ?? "", segmentBytes)?.startLsn ?? null;
  /** A timeline's first file begins with its parent's WAL. */
  const fileAt = (lsn: number) => {
    const end = lsn - (lsn % segmentBytes) + segmentBytes;
    const parent = history?.ancestors.find(({ endLsn }) => endLsn >= end);
    return segmentName(
      parent?.timeline ?? history?.timeline ?? timelineOfWal(startWal),
      lsn as Lsn,
      segmentBytes,
    );
  };
  const [last, replayed] = [startOf(restored.at(-1)), lsnIn(/LOG: {2}redo done at .*/.exec(log)?.[0])];
  const [, words] = [...log.matchAll(UNREADABLE)].at(-1) ?? [];
  if (words !== undefined) {
    const file = fileAt(
      startOf(/[0-9A-F]{24}/.exec(words)?.[0]) ?? lsnIn(words) ?? last ?? startOf(startWal) ?? 0,
    );
    // Without the archive's file PostgreSQL reads the backup's own, or that of the timeline before, which end early.
    return restored.includes(file) ? { file, isReturned: true, words } : { file, isReturned: false };
  }
  if (last === null && replayed === null) return { file: startWal, isReturned: false };
  return { file: fileAt(Math.max(last ?? 0, replayed ?? 0) + segmentBytes), isReturned: false };
}

/** The last position that follows "at" or "by". */
function lsnIn(words = ""): Lsn | null {
  const lsn = parseLsn([...words.matchAll(/ (?:at|by) ([0-9A-F]+\/[0-9A-F]+)/g)].at(-1)?.[1] ?? "");
  return lsn.ok ? lsn.value : null;
}
