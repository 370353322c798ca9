/** How long `archive_command` takes for a segment. PostgreSQL runs one at a time, so that limits the WAL of a bulk load. */
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory, writeDurably } from "../../src/disk/durable-file.ts";
import { markArchive } from "../../src/postgres/backup/directory-archive.ts";
import { table } from "./publish.ts";

const SEGMENT_MB = 16;
const NAME = "000000010000000000000001";

/** The shell gets the executable, the file, the archive and the file's name. */
const COMMANDS = {
  "`cp`, which loses files in a power cut": 'cp "$1" "$2/$3"',
  "`cp`, and `sync` of file and directory": 'cp "$1" "$2/$3" && sync "$2/$3" "$2"',
  "`guacamole wal archive`": '"$0" wal archive "$1" "$2"',
};

export interface ArchiveTimes {
  readonly name: string;
  readonly ms: number;
  readonly processorMs: number;
}

/** The commands take turns. @returns the medians. */
export function measureArchive(binary: string, directory: string, rounds: number): readonly ArchiveTimes[] {
  const [file, archive] = [join(directory, NAME), join(directory, "archive")];
  writeDurably(file, (write) => write(randomBytes(SEGMENT_MB * 1024 * 1024)));
  mkdirSync(archive);
  markArchive(archive);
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
  const median = (values: readonly number[]) =>
    values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN;
  return [...Map.groupBy(runs, ({ name }) => name)].map(([name, own]) => ({
    name,
    ms: median(own.map(({ ms }) => ms)),
    processorMs: median(own.map(({ processorMs }) => processorMs)),
  }));
}

export function archiveTable(times: readonly ArchiveTimes[]): string {
  const syncedMs = times[1]?.ms ?? Number.NaN;
  return table(
    [`a segment of ${SEGMENT_MB} MB`, "time", "ratio", "MB a second", "processor time"],
    times.map(({ name, ms, processorMs }) => [
      name,
      `${ms.toFixed(0)} ms`,
      (ms / syncedMs).toFixed(2),
      ((1_000 * SEGMENT_MB) / ms).toFixed(0),
      `${processorMs.toFixed(0)} ms`,
    ]),
  );
}
