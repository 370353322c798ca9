/** Finds the range of WAL that a directory holds, and the LSN at which the recovery of a backup begins. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Lsn, parseLsn } from "../../base/lsn.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { isCompleteSegment, type SegmentFile } from "./last-page.ts";
import { parseWalSegment, type WalSizes } from "./wal-segments.ts";

/**
 * Returns the start LSN of the oldest segment in a directory, or null if there is no segment. Earlier WAL is
 * available only from other sources.
 */
export function oldestSegmentStartLsn(walDirectory: string, segmentBytes: number): Lsn | null {
  let oldest: Lsn | null = null;
  for (const name of namesIn(walDirectory)) {
    const segment = parseWalSegment(name, segmentBytes);
    if (segment !== null && (oldest === null || segment.startLsn < oldest)) oldest = segment.startLsn;
  }
  return oldest;
}

/**
 * Returns the LSN from which on a server's directory has every segment, or null if it has no segment. Single
 * older files may remain before a gap, because a checkpoint skips the files that are not archived yet. They
 * are of no use to a standby, and neither is a `.partial` file.
 */
export function unbrokenWalStartLsn(walDirectory: string, redoLsn: Lsn, segmentBytes: number): Lsn | null {
  const startLsns = namesIn(walDirectory)
    .flatMap((name) =>
      name.endsWith(".partial") ? [] : (parseWalSegment(name, segmentBytes)?.startLsn ?? []),
    )
    .sort((one, other) => one - other);
  // The search starts at the redo point, because the files after the end of the WAL may have gaps too.
  let startLsn: number | undefined =
    startLsns.find((lsn) => lsn + segmentBytes > redoLsn) ?? startLsns.at(-1);
  if (startLsn === undefined) return null;
  const present = new Set<number>(startLsns);
  while (present.has(startLsn - segmentBytes)) startLsn -= segmentBytes;
  return startLsn as Lsn;
}

/**
 * Returns how far a directory holds all WAL from `fromLsn` on, in complete segments: the start LSN of the
 * first segment that is missing or incomplete. A server that has replayed everything in the directory asks
 * its upstream for that segment.
 */
export async function completeWalUntil(walDirectory: string, fromLsn: Lsn, sizes: WalSizes): Promise<Lsn> {
  const files = namesIn(walDirectory).flatMap((name): SegmentFile[] => {
    const segment = parseWalSegment(name, sizes.segmentBytes);
    return segment === null ? [] : [{ ...segment, path: join(walDirectory, name) }];
  });
  const filesByStartLsn = Map.groupBy(files, ({ startLsn }): number => startLsn);
  const hasCompleteFile = async (lsn: number) => {
    for (const file of filesByStartLsn.get(lsn) ?? []) if (await isCompleteSegment(file, sizes)) return true;
    return false;
  };
  let startLsn = fromLsn - (fromLsn % sizes.segmentBytes);
  while (await hasCompleteFile(startLsn)) startLsn += sizes.segmentBytes;
  return startLsn as Lsn;
}

/** Lists a directory. The list is empty if the directory is missing, as it is while it is being replaced. */
function namesIn(directory: string): readonly string[] {
  return unlessMissingSync(() => readdirSync(directory)) ?? [];
}

/**
 * Reads from `backup_label` the LSN at which the recovery of a base backup, or of a rewound data directory,
 * begins. Returns null if there is no label.
 */
export function readBackupStartLsn(dataDirectory: string): Lsn | null {
  const path = join(dataDirectory, "backup_label");
  if (!existsSync(path)) return null;
  const match = /^START WAL LOCATION: (?<lsn>[0-9A-F]+\/[0-9A-F]+) /m.exec(readFileSync(path, "utf8"));
  const lsn = parseLsn(match?.groups?.["lsn"] ?? "");
  return lsn.ok ? lsn.value : null;
}
