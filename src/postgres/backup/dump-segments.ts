/**
 * Runs `pg_waldump` over the WAL of one timeline history, segment by segment. Each segment comes from the
 * archive, or else from the member's `pg_wal`.
 */
import { renameSync, rmSync, statSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn, parseLsn } from "../../base/lsn.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { runProgram } from "../../system/program.ts";
import { RecoveryPages } from "../wal/recovery-pages.ts";
import { firstRecordOfEarlierPage } from "../wal/replay-end.ts";
import { requireKnownFormat } from "../wal/wal-format.ts";
import { segmentName, type WalSizes } from "../wal/wal-segments.ts";
import { type ArchiveFetch, fetchFromArchive } from "./fetch-from-archive.ts";
import { RESOURCE_MANAGERS } from "./read-commits.ts";
import { withAbsolutePath } from "./recover-backup.ts";

export interface WalDumpOptions
  extends Required<Pick<ArchiveFetch, "dataDirectory" | "restoreCommand" | "signal">> {
  readonly binDirectory: string;
  /**
   * The directory into which segments are fetched. It holds two segments at a time, unless a single record
   * spans more.
   */
  readonly directory: string;
  readonly history: TimelineLineage;
  readonly form: WalSizes;
  /** The LSN at which the WAL ends. */
  readonly endLsn: number;
}

/**
 * The timeline under which all fetched segments are named. `pg_waldump` reads only one timeline, and does not
 * compare a file's name with the timeline in its pages.
 */
const SINGLE_TIMELINE = { timeline: 1 as TimelineId, ancestors: [] };

/**
 * Fetches a segment from the archive, or else copies it from `pg_wal`.
 * @returns the path of the complete segment, which is valid until the next call; null if neither source has
 * it.
 * @throws {UnknownWalFormat}
 */
export async function fetchSegment(source: WalDumpOptions, wal: string): Promise<string | null> {
  const { dataDirectory, directory, form, signal } = source;
  const [file, restoreCommand] = [
    join(directory, "fetched"),
    withAbsolutePath(source.restoreCommand, directory),
  ];
  const isComplete = () => statSync(file, { throwIfNoEntry: false })?.size === form.segmentBytes;
  rmSync(file, { force: true });
  const isFetched = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path: "fetched", signal });
  signal.throwIfAborted();
  if (!isFetched || !isComplete()) {
    rmSync(file, { force: true });
    await unlessMissing(copyFile(join(dataDirectory, "pg_wal", wal), file));
  }
  requireKnownFormat(file);
  return isComplete() ? file : null;
}

/**
 * Passes the `pg_waldump` line of each record to `onLine` exactly once. After each segment, yields the
 * segment's start LSN, its name, and the reason why a part of it could not be read, if any.
 */
export async function* dumpSegments(
  wal: WalDumpOptions,
  firstSegmentLsn: number,
  onLine: (line: string) => void,
) {
  const { binDirectory, directory, history, form, endLsn, signal } = wal;
  const segmentBytes = form.segmentBytes;
  const fileAt = (lsn: number) =>
    join(directory, segmentName(SINGLE_TIMELINE.timeline, lsn as Lsn, segmentBytes));
  let [startLsn, oldestFileLsn, lastLine, isNew] = [firstSegmentLsn, firstSegmentLsn, "", true];
  // Each run of `pg_waldump` repeats a few records of the previous run, and these are skipped.
  const onOutputLine = (line: string): void => {
    isNew ||= lsnOfLine(line) > lsnOfLine(lastLine);
    if (!isNew || !line.startsWith("rmgr: ")) return;
    lastLine = line;
    onLine(line);
  };
  for (let at = firstSegmentLsn; at < endLsn; at += segmentBytes) {
    // The first segment of a timeline contains the parent timeline's records up to the switch point.
    const { timeline } = history.ancestors.find((each) => each.endLsn >= at + segmentBytes) ?? history;
    const name = segmentName(timeline, at as Lsn, segmentBytes);
    const file = await fetchSegment(wal, name);
    let problem: string | null = "neither restore_command nor pg_wal has the file";
    if (file !== null) {
      renameSync(file, fileAt(at));
      const range = [
        `--start=${formatLsn(startLsn as Lsn)}`,
        `--end=${formatLsn(Math.min(endLsn, at + segmentBytes) as Lsn)}`,
      ];
      const rmgrOptions = RESOURCE_MANAGERS.map((each) => `--rmgr=${each}`);
      const command = [
        join(binDirectory, "pg_waldump"),
        ...rmgrOptions,
        ...range,
        fileAt(startLsn),
        fileAt(at),
      ];
      isNew = false;
      const result = await runProgram({
        command,
        signal,
        onOutputLine,
        environment: { TZ: "UTC" },
        isBackground: true,
      });
      if (!result.ok && result.error.exitCode === undefined) throw new Error(result.error.message);
      problem = result.ok ? null : result.error.stderr.trim();
    }
    // The last record may continue in the next segment, so the next run starts before that record.
    await using pages = new RecoveryPages(directory, SINGLE_TIMELINE, form);
    const nextStartLsn = (await firstRecordOfEarlierPage(pages, at + segmentBytes)) ?? at + segmentBytes;
    // If one record fills the entire segment, `pg_waldump` finds no record. That is no problem, because the
    // next run starts at the same LSN.
    yield { at, name, problem: nextStartLsn === startLsn ? null : problem };
    for (startLsn = nextStartLsn; oldestFileLsn + segmentBytes <= startLsn; oldestFileLsn += segmentBytes)
      rmSync(fileAt(oldestFileLsn), { force: true });
  }
}

/** Returns the LSN of the record in a line of `pg_waldump`, or 0 if the line is not a record. */
export function lsnOfLine(line: string): number {
  const lsn = parseLsn(/ lsn: (\S+),/.exec(line)?.[1] ?? "");
  return lsn.ok ? lsn.value : 0;
}
