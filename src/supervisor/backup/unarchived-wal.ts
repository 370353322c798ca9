/**
 * Preserves the WAL that this member had not archived when its epoch as primary ended.
 *
 * The member comes back as a standby, and PostgreSQL then removes these files whether or not they are
 * archived. The next primary archives the copies that it has. But for files that the next primary had already
 * removed, this member has the last copies. So they are retained as hard links until the archive has them.
 */
import { existsSync, linkSync, mkdirSync, readdirSync, realpathSync, rmSync, statSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import type { ArchiveComparison, UnarchivedWal as Unarchived } from "../../cluster/backup/archive.ts";
import { firstSpaceShortage, type SpaceNeed } from "../../disk/disk-space.ts";
import { renameDurably, syncDirectory, syncPath, writeDurably } from "../../disk/durable-file.ts";
import { readArchiveStatusFiles, setArchiveStatusFile } from "../../postgres/backup/archive-status.ts";
import { isIntactSegment } from "../../postgres/wal/short-segments.ts";
import { parseWalSegment } from "../../postgres/wal/wal-segments.ts";
import { readJson } from "../json-file.ts";
import { separateWalOf } from "../replication/separate-wal.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import type { ArchiveFiles, ArchiveFilesOptions } from "./archive-files.ts";

export interface UnarchivedWalOptions extends ArchiveFilesOptions {
  /** Returns the WAL file from which on the archive is currently known to have no gap, or null. */
  readonly fromWal: () => string | null;
  readonly archive: ArchiveFiles;
}

const FROM_WAL_FILE = "from.json";
const SEGMENT_NAME = /^[0-9A-F]{24}$/;

export class UnarchivedWal {
  readonly #options: UnarchivedWalOptions;

  constructor(options: UnarchivedWalOptions) {
    this.#options = options;
  }

  /**
   * Creates hard links to the segments that are waiting to be archived. Call it before a server starts as a
   * standby. A failure is only logged, and does not prevent the start.
   */
  retain(): void {
    const { paths, fromWal, log } = this.#options;
    const walDirectory = join(paths.dataDirectory, "pg_wal");
    try {
      const readySegments = [...readArchiveStatusFiles(walDirectory)]
        .flatMap(([name, status]) => (status === "ready" && SEGMENT_NAME.test(name) ? name : []))
        .filter((name) => existsSync(join(walDirectory, name)));
      if (readySegments.length === 0) return;
      const linkDirectory = this.#linkDirectory();
      const isFirst = !existsSync(linkDirectory);
      mkdirSync(linkDirectory, { recursive: true, mode: 0o700 });
      if (isFirst) writeDurably(join(linkDirectory, FROM_WAL_FILE), JSON.stringify(fromWal()));
      const newSegments = readySegments.filter((name) => !existsSync(join(linkDirectory, name)));
      for (const name of newSegments)
        linkSync(join(realpathSync(walDirectory), name), join(linkDirectory, name));
      syncDirectory(linkDirectory);
      if (newSegments.length > 0) log.info("supervisor.wal.unarchived-kept", { files: newSegments.length });
    } catch (error) {
      log.warn("supervisor.wal.unarchived-not-kept", { why: messageOf(error) });
    }
  }

  /**
   * Puts the retained files out of the reach of `pg_rewind`, which empties and rewrites each file that its
   * source has too. Such a file gets a copy in place of its hard link, unless the copies would take more than
   * half of the space that the rewind leaves. The source archives those files too, and a full disk would stop
   * this member.
   *
   * All files are copied to the data's disk if they lie inside `pg_wal`, where `pg_rewind` would remove them.
   * They do if the WAL directory is a mount point, or if its parent is not writable.
   *
   * @throws {RequestRefused} if a file cannot be copied. The rewind must then not begin.
   */
  async protectFromRewind(
    isOnSource: (name: string) => boolean,
    rewindNeeds: readonly SpaceNeed[],
  ): Promise<void> {
    const { dataDirectory, unarchivedDirectory } = this.#options.paths;
    const linkDirectory = this.#linkDirectory();
    if (!existsSync(linkDirectory)) return;
    const isInsideWal = linkDirectory.startsWith(`${realpathSync(join(dataDirectory, "pg_wal"))}/`);
    const copyDirectory = isInsideWal ? unarchivedDirectory : linkDirectory;
    try {
      mkdirSync(copyDirectory, { recursive: true, mode: 0o700 });
      syncDirectory(dirname(copyDirectory));
      const names = readdirSync(linkDirectory).filter((name) =>
        isInsideWal
          ? !existsSync(join(copyDirectory, name))
          : isOnSource(name) && hasOtherName(join(linkDirectory, name)),
      );
      const bytes = names.reduce((sum, name) => sum + statSync(join(linkDirectory, name)).size, 0);
      const needs = [...rewindNeeds, { place: copyDirectory, bytes: 2 * bytes }];
      if (!isInsideWal && (await firstSpaceShortage(needs)) !== null) return;
      for (const name of names) await copyWhole(join(linkDirectory, name), join(copyDirectory, name));
    } catch (error) {
      throw unavailable(
        `pg_rewind would remove WAL that is not archived yet, and it cannot be copied to ${copyDirectory}: ${messageOf(error)}`,
      );
    }
  }

  async list(): Promise<Unarchived> {
    const control = this.isKept ? await this.#options.data.readControl() : null;
    if (control === null) return { files: [], fromWal: null };
    const storedFromWal = readJson(this.#pathOf(FROM_WAL_FILE));
    const names = new Set(this.#directories().flatMap((directory) => readdirSync(directory)));
    const files = [...names].flatMap((name) => {
      const segment = SEGMENT_NAME.test(name) ? parseWalSegment(name, control.walSegmentBytes) : null;
      if (segment === null) return [];
      const endLsn = (segment.startLsn + control.walSegmentBytes) as Lsn;
      return [{ wal: name, timeline: segment.timeline, endLsn }];
    });
    files.sort((one, other) => one.endLsn - other.endLsn);
    return {
      files,
      fromWal: storedFromWal.ok && typeof storedFromWal.value === "string" ? storedFromWal.value : null,
    };
  }

  /**
   * Archives one retained file.
   * @returns what the archive has under that name afterwards.
   * @throws {RequestRefused} if the archive does not return the file, which must then stay retained, or if
   * the file is damaged.
   */
  async archive(request: SupervisorRequest<"archive-wal">): Promise<ArchiveComparison> {
    const { paths, archive } = this.#options;
    const { wal } = request;
    const walDirectory = join(paths.dataDirectory, "pg_wal");
    // Backup tools expect the file in `pg_wal`, so it is linked there for the duration of the call.
    const file = join(walDirectory, wal);
    const needsTemporaryLink = !existsSync(file);
    if (needsTemporaryLink) linkSync(await this.#linkablePathOf(wal), file);
    try {
      await this.#requireIntact(wal, file);
      const result = await archive.offer(request, `pg_wal/${wal}`, () =>
        setArchiveStatusFile(walDirectory, wal, "ready"),
      );
      if (result === "same" || result === "other") return result;
      throw new RequestRefused(
        "program-failed",
        `the archive does not return ${wal} after archive_command (${paths.postgresLogFile} has its output if it failed)`,
      );
    } finally {
      if (needsTemporaryLink) {
        rmSync(file, { force: true });
        setArchiveStatusFile(walDirectory, wal, null);
      }
    }
  }

  /**
   * Checks the file that is about to be archived, and gives up the retained file if that is damaged itself. It
   * may have been written to through its hard link.
   * @throws {RequestRefused} if the file is not the whole segment.
   */
  async #requireIntact(wal: string, file: string): Promise<void> {
    const { data, log } = this.#options;
    const { walSegmentBytes } = await data.requireControl();
    if (isIntactSegment(file, walSegmentBytes)) return;
    if (!isIntactSegment(this.#pathOf(wal), walSegmentBytes)) {
      log.error("supervisor.wal.unarchived-damaged", { wal });
      // Without `fromWal`, the remaining files are archived, but do not count as filling the archive's gap.
      for (const directory of this.#directories()) writeDurably(join(directory, FROM_WAL_FILE), "null");
      this.forget(wal);
    }
    throw unavailable(`${wal} is not archived, because its file is damaged`);
  }

  /** Removes a retained file, because the archive has it or nobody needs it. */
  forget(wal: string): void {
    for (const directory of this.#directories()) {
      rmSync(join(directory, wal), { force: true });
      if (!readdirSync(directory).some((name) => SEGMENT_NAME.test(name)))
        rmSync(directory, { recursive: true });
    }
  }

  /** Removes all retained files, because their data is being replaced by data of another major version. */
  forgetAll(): void {
    for (const directory of this.#directories()) rmSync(directory, { recursive: true });
  }

  /**
   * Whether any WAL is retained. PostgreSQL must not recycle WAL files meanwhile, because a hard link shares
   * its contents with the file in `pg_wal`.
   */
  get isKept(): boolean {
    return this.#directories().length > 0;
  }

  /** Returns the directories with retained files. The copies from before a rewind are older, and come first. */
  #directories(): readonly string[] {
    const directories = new Set([this.#options.paths.unarchivedDirectory, this.#linkDirectory()]);
    return [...directories].filter((directory) => existsSync(directory));
  }

  #pathOf(name: string): string {
    const paths = this.#directories().map((directory) => join(directory, name));
    return paths.find((path) => existsSync(path)) ?? join(this.#linkDirectory(), name);
  }

  /** Returns the path of a retained file on the WAL's disk. A file that a rewind has removed is copied back. */
  async #linkablePathOf(wal: string): Promise<string> {
    const linkDirectory = this.#linkDirectory();
    const path = join(linkDirectory, wal);
    if (existsSync(path)) return path;
    mkdirSync(linkDirectory, { recursive: true, mode: 0o700 });
    await copyWhole(this.#pathOf(wal), path);
    return path;
  }

  /**
   * Returns the directory for the hard links. It is on the same disk as the WAL, because hard links cannot
   * cross file systems.
   */
  #linkDirectory(): string {
    const { dataDirectory, unarchivedDirectory } = this.#options.paths;
    const wal = existsSync(dataDirectory) ? separateWalOf(dataDirectory) : null;
    return wal?.ok === true && wal.value !== null ? `${wal.value}.guacamole-unarchived` : unarchivedDirectory;
  }
}

function hasOtherName(path: string): boolean {
  return (statSync(path, { throwIfNoEntry: false })?.nlink ?? 0) > 1;
}

/** Copies a file durably. The target exists only when it is complete. */
async function copyWhole(source: string, target: string): Promise<void> {
  const incomplete = `${target}.tmp`;
  try {
    await copyFile(source, incomplete);
    await syncPath(incomplete);
    renameDurably(incomplete, target);
  } finally {
    rmSync(incomplete, { force: true });
  }
}
