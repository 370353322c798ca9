/**
 * How long `archive_command` takes for a segment. PostgreSQL runs one at a time, so that limits the WAL of a bulk load. Also how fast
 * a cluster archives, checks and expires a backlog.
 */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_WAL_SEGMENT_MB } from "../../src/api/status/cluster-documents.ts";
import { parseWalSegment } from "../../src/base/wal-names.ts";
import type { ArchiveCheckProgress } from "../../src/cluster/backup/checked-wal.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { syncDirectory, writeDurably } from "../../src/disk/durable-file.ts";
import { createArchiveMarker } from "../../src/postgres/backup/directory-archive.ts";
import { archiveOf, OWN_BACKUPS, withBackupDirectory } from "../support/backup/backup-tools.ts";
import { ClusterLife, makeCluster } from "../support/cluster-life.ts";
import type { CleanUps } from "./clean-ups.ts";
import { median } from "./measured.ts";
import { table } from "./publish.ts";

/** Ours, and PostgreSQL's default. The start of a program weighs more in a small segment. */
export const SEGMENT_SIZES_MB = [DEFAULT_WAL_SEGMENT_MB, 16];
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

const PIPELINE_MB = 1_024;

export interface PipelineTimes {
  readonly segmentMb: number;
  readonly megabytes: number;
  /** `cp` and `sync` of each file. */
  readonly copyMs: number;
  readonly archivedMs: number;
  /** From the same start as `archivedMs`, because the check runs beside the archiver. */
  readonly checkedMs: number;
  readonly expiryMs: number;
}

/** Sends a backlog of full segments through the archiver, the archive check and the expiry of one member. */
export async function measurePipeline(
  segmentMb: number,
  directory: string,
  cleanUps: CleanUps,
): Promise<PipelineTimes> {
  const life = new ClusterLife(withBackupDirectory(makeCluster(1)));
  cleanUps.add(() => life.remove());
  await life.form("e2e", {});
  for (const member of life.cluster.members) {
    const { exitCode, stderr } = await life.ask(member, "init", "--wal-segment-mb", String(segmentMb));
    if (exitCode !== 0) throw new Error(stderr);
  }
  await life.untilWhole();
  await OWN_BACKUPS.setUp(life);
  await life.command("config", "set", "max_wal_size=4GB");
  await OWN_BACKUPS.backUp(life);
  const [primary, archive] = [await life.primary(), archiveOf(life)];
  const closeSegment = async () => {
    await life.sql(primary, "SELECT pg_create_restore_point('bench')");
    return life.sql(primary, "SELECT pg_walfile_name(pg_switch_wal())");
  };
  const untilChecked = (wal: string) =>
    life.until(`${wal} is checked`, async () => isChecked(primary, wal, segmentMb));
  const first = await closeSegment();
  await untilChecked(first);

  const archiver = Number(
    await life.sql(primary, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'"),
  );
  if (!(archiver > 0)) throw new Error("PostgreSQL has no archiver");
  process.kill(archiver, "SIGSTOP");
  let last: string;
  try {
    const write =
      "SELECT count(pg_logical_emit_message(false, 'bench', repeat('x', 1 << 20))) FROM generate_series(1, 64)";
    for (let megabytes = 0; megabytes < PIPELINE_MB; megabytes += 64) await life.sql(primary, write);
    last = await closeSegment();
    await Bun.$`sync`;
  } finally {
    process.kill(archiver, "SIGCONT");
  }
  const archivedMs = await msOf(() =>
    life.until(`${last} is archived`, async () => existsSync(join(archive, last))),
  );
  const checkedMs = archivedMs + (await msOf(() => untilChecked(last)));

  const names = readdirSync(archive).filter((name) => name > first && name <= last);
  const copies = join(directory, "copies");
  mkdirSync(copies);
  const copy = 'for name; do cp "$name" "$0/$name" && sync "$0/$name" "$0" || exit; done';
  const copyMs = await msOf(() => Bun.$`/bin/sh -c ${copy} ${copies} ${names}`.cwd(archive));
  rmSync(copies, { recursive: true });

  await OWN_BACKUPS.backUp(life);
  await untilChecked(await closeSegment());
  await life.command("backup", "set", "--keep-full", "1");
  const expiryMs = await msOf(async () => {
    await life.command("backup", "expire");
    await life.until("the WAL is removed", async () =>
      names.every((name) => !existsSync(join(archive, name))),
    );
  });
  return { segmentMb, megabytes: names.length * segmentMb, copyMs, archivedMs, checkedMs, expiryMs };
}

/** Reads the member's own record, because a command for each look would take the processor from the check. */
function isChecked({ directory }: LocalMember, wal: string, segmentMb: number): boolean {
  const file = join(directory, "member", "checked-wal.json");
  if (!existsSync(file)) return false;
  const { reached } = JSON.parse(readFileSync(file, "utf8")) as ArchiveCheckProgress;
  return (reached?.lsn ?? 0) > (parseWalSegment(wal, segmentMb * 2 ** 20)?.startLsn ?? Infinity);
}

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}

export function pipelineTable({
  segmentMb,
  megabytes,
  copyMs,
  archivedMs,
  checkedMs,
  expiryMs,
}: PipelineTimes): string {
  const rows = [
    ["`cp`, then `sync` of file and directory", copyMs],
    ["archived", archivedMs],
    ["archived and checked", checkedMs],
    ["archived, checked and expired", checkedMs + expiryMs],
  ] as const;
  return table(
    [`${megabytes.toLocaleString("en-US")} MB in ${segmentMb} MB segments`, "time", "ratio", "MB/s"],
    rows.map(([name, ms]) => [
      name,
      `${(ms / 1_000).toFixed(1)} s`,
      (ms / copyMs).toFixed(2),
      ((1_000 * megabytes) / ms).toFixed(0),
    ]),
  );
}
