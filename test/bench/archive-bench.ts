/** How long `archive_command` takes for a segment. PostgreSQL runs one at a time, so that limits the WAL of a bulk load. */
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_WAL_SEGMENT_MB } from "../../src/api/status/cluster-documents.ts";
import { syncDirectory, writeDurably } from "../../src/disk/durable-file.ts";
import { createArchiveMarker } from "../../src/postgres/backup/directory-archive.ts";
import { median } from "./measured.ts";
import { table } from "./publish.ts";

/** Ours, and PostgreSQL's default. The start of a program weighs more in a small segment. */
const SEGMENT_SIZES_MB = [DEFAULT_WAL_SEGMENT_MB, 16];
const NAME = "000000010000000000000001";

/** The shell gets the executable, the file, the archive and the file's name. */
const COMMANDS = {
  "`cp` (can lose files in a power failure)": 'cp "$1" "$2/$3"',
  "`cp`, then `sync` of file and directory": 'cp "$1" "$2/$3" && sync "$2/$3" "$2"',
  "`guacamole wal archive`": '"$0" wal archive "$1" "$2"',
};

export interface ArchiveTimes {
  readonly segmentMb: number;
  readonly name: string;
  readonly ms: number;
  readonly processorMs: number;
}

/** The commands take turns. @returns the medians. */
export function measureArchive(binary: string, directory: string, rounds: number): readonly ArchiveTimes[] {
  return SEGMENT_SIZES_MB.flatMap((segmentMb) => measureSize(binary, directory, rounds, segmentMb));
}

function measureSize(
  binary: string,
  directory: string,
  rounds: number,
  segmentMb: number,
): readonly ArchiveTimes[] {
  const [file, archive] = [join(directory, NAME), join(directory, `archive-${segmentMb}`)];
  writeDurably(file, (write) => write(randomBytes(segmentMb * 1024 * 1024)));
  mkdirSync(archive);
  createArchiveMarker(archive);
  const runs = Array.from({ length: rounds }, () => Object.entries(COMMANDS))
    .flat()
    .map(([name, command]) => {
      const beganMs = performance.now();
      const ran = Bun.spawnSync(["/bin/sh", "-c", command, binary, file, archive, NAME]);
      const ms = performance.now() - beganMs;
      if (!ran.success) throw new Error(`${name} failed: ${ran.stderr}`);
      rmSync(join(archive, NAME));
      syncDirectory(archive);
      return { name, ms, processorMs: Number(ran.resourceUsage.cpuTime.total) / 1_000 };
    });
  rmSync(file);
  return [...Map.groupBy(runs, ({ name }) => name)].map(([name, own]) => ({
    segmentMb,
    name,
    ms: median(own.map(({ ms }) => ms)),
    processorMs: median(own.map(({ processorMs }) => processorMs)),
  }));
}

export function archiveTable(times: readonly ArchiveTimes[]): string {
  const syncedMs = (size: number): number =>
    times.filter(({ segmentMb }) => segmentMb === size)[1]?.ms ?? Number.NaN;
  return table(
    ["WAL segment", "command", "time", "ratio", "MB/s", "CPU time"],
    times.map(({ segmentMb, name, ms, processorMs }) => [
      `${segmentMb} MB`,
      name,
      `${ms.toFixed(0)} ms`,
      (ms / syncedMs(segmentMb)).toFixed(2),
      ((1_000 * segmentMb) / ms).toFixed(0),
      `${processorMs.toFixed(0)} ms`,
    ]),
  );
}
