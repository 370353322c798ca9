/**
 * Keeps the WAL that a forked server and its source have in common. `pg_rewind` removes segments that the source has already removed,
 * except those after the last common checkpoint record. But recovery starts earlier, at that checkpoint's redo point, and needs
 * everything from there to the fork. Hard links keep the segments without space or time.
 *
 * Spare segments that are aside are kept in the same way. `pg_rewind` then removes only their names, and their blocks are freed later.
 */
import { existsSync, linkSync, mkdirSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { syncDirectory } from "../../disk/durable-file.ts";
import { makeDataDirectory } from "../data-files.ts";
import { ASIDE } from "../wal/spare-segments.ts";
import { parseWalSegment } from "../wal/wal-segments.ts";

export interface CommonWal {
  readonly dataDirectory: string;
  /** On the same file system, but outside the data directory. */
  readonly keptDirectory: string;
  readonly segmentBytes: number;
  readonly forkTimeline: TimelineId;
  readonly forkLsn: Lsn;
}

const STATUS_DIRECTORY = "archive_status";

/**
 * Keeps every segment that ends before the fork, with its archive status.
 *
 * @throws errors of the file system, for example if the WAL is on another one. Then nothing is kept.
 */
export function keepCommonWal({ dataDirectory, keptDirectory, ...fork }: CommonWal): void {
  rmSync(keptDirectory, { recursive: true, force: true });
  const walDirectory = realpathSync(join(dataDirectory, "pg_wal"));
  mkdirSync(join(keptDirectory, STATUS_DIRECTORY), { recursive: true, mode: 0o700 });
  try {
    for (const name of readdirSync(walDirectory))
      if (isCommon(name, fork) || name.startsWith(ASIDE))
        linkSync(join(walDirectory, name), join(keptDirectory, name));
    const statusDirectory = join(walDirectory, STATUS_DIRECTORY);
    if (!existsSync(statusDirectory)) return;
    for (const name of readdirSync(statusDirectory)) {
      if (!isCommon(name.replace(/\.(ready|done)$/, ""), fork)) continue;
      linkSync(join(statusDirectory, name), join(keptDirectory, STATUS_DIRECTORY, name));
    }
  } catch (error) {
    rmSync(keptDirectory, { recursive: true, force: true });
    throw error;
  }
}

/** Durably restores missing segments. @returns how many of them have WAL. */
export function putCommonWalBack({
  dataDirectory,
  keptDirectory,
}: Pick<CommonWal, "dataDirectory" | "keptDirectory">): number {
  if (!existsSync(keptDirectory)) return 0;
  const walDirectory = realpathSync(join(dataDirectory, "pg_wal"));
  const missing = readdirSync(keptDirectory).filter(
    (name) => name !== STATUS_DIRECTORY && !existsSync(join(walDirectory, name)),
  );
  for (const name of missing) linkSync(join(keptDirectory, name), join(walDirectory, name));
  const statusDirectory = join(walDirectory, STATUS_DIRECTORY);
  if (!existsSync(statusDirectory)) makeDataDirectory(statusDirectory, walDirectory);
  for (const name of missing)
    for (const status of [`${name}.done`, `${name}.ready`]) {
      const kept = join(keptDirectory, STATUS_DIRECTORY, status);
      if (existsSync(kept) && !existsSync(join(statusDirectory, status)))
        linkSync(kept, join(statusDirectory, status));
    }
  syncDirectory(statusDirectory);
  syncDirectory(walDirectory);
  return missing.filter((name) => !name.startsWith(ASIDE)).length;
}

/** The kept segments are not needed any more. */
export function forgetCommonWal(keptDirectory: string): void {
  rmSync(keptDirectory, { recursive: true, force: true });
}

/** The segment belongs to the common history, and does not contain the fork. */
function isCommon(name: string, { segmentBytes, forkTimeline, forkLsn }: ForkPlace): boolean {
  const segment = parseWalSegment(name, segmentBytes);
  return segment !== null && segment.timeline <= forkTimeline && segment.startLsn + segmentBytes <= forkLsn;
}

type ForkPlace = Pick<CommonWal, "segmentBytes" | "forkTimeline" | "forkLsn">;
