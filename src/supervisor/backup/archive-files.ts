/** Single files of the archive, through the cluster's two commands: whether it has one, and giving it one in PostgreSQL's place. */
import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { copyFile, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { isSameJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import { type ArchiveAnswer, type OfferResult, timelineOfWal } from "../../cluster/backup/archive.ts";
import { directoryCommands } from "../../cluster/backup/archive-setting.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import { directoryOfPlainCopy } from "../../cluster/parameters/judge-commands.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { whyNotSegment } from "../../postgres/backup/archived-wal.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { compareWalFiles, isBeginningOf } from "../../postgres/wal/compare-wal.ts";
import { isPlaceholder, newestHistory, parseTimelineHistory } from "../../postgres/wal/timeline-history.ts";
import { parseWalSegment, type WalForm } from "../../postgres/wal/wal-segments.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";

export interface ArchiveFilesOptions {
  readonly paths: StatePaths;
  readonly data: LocalData;
  readonly log: Log;
}

type Fetch = Omit<SupervisorRequest<"ask-archive">, "kind">;
type Offer = Omit<SupervisorRequest<"archive-wal">, "kind">;

interface System extends WalForm {
  readonly systemIdentifier: string;
}

/** PostgreSQL leaves directories in `pg_wal` alone. Tools for backups take a file's name from its path. */
const OFFERED = "pg_wal/guacamole-offered";

export class ArchiveFiles {
  readonly #options: ArchiveFilesOptions;
  #fetchCount = 0;
  #isOffering = false;

  constructor(options: ArchiveFilesOptions) {
    this.#options = options;
  }

  /**
   * Fetches a file from the archive, and compares it with the one here.
   *
   * @param path of the one here, in the data directory.
   */
  ask(request: Fetch, path = `pg_wal/${request.wal}`): Promise<ArchiveAnswer | "cut-short"> {
    const { wal } = request;
    const { dataDirectory } = this.#options.paths;
    return this.#withFetched(request, (fetched, system) => {
      if (fetched === null) return "absent";
      const own = join(dataDirectory, path);
      // Histories are never removed, so this one is of a timeline that this server was never on.
      if (wal.endsWith(".history") && !existsSync(own)) return "other";
      // A primary that was passed over has come back. Recoveries read of its timeline in the history of the next one.
      if (
        isPlaceholder(fetched) &&
        wal.endsWith(".history") &&
        timelineOfWal(wal) < (newestHistory(dataDirectory) ?? 0)
      )
        return "same";
      // A recovery refuses a short file, also if only the zeros after a switch are missing.
      if (statSync(own).size === statSync(fetched).size && compareWalFiles(own, fetched, wal, system))
        return "same";
      return isBeginningOf(fetched, own) ? "cut-short" : "other";
    });
  }

  /** Fetches a file that need not be here any more. Null: it is that file of this cluster. */
  check({ ancestors, ...request }: Omit<SupervisorRequest<"check-wal">, "kind">): Promise<string | null> {
    return this.#withFetched(request, (fetched, system) =>
      fetched === null
        ? "the command fails, or returns no file"
        : whyNotWal(fetched, request.wal, ancestors, system),
    );
  }

  /**
   * Archives a file, unless the archive has other contents under its name. The result is what `restore_command` returns afterwards.
   *
   * @param path in the data directory. PostgreSQL must not use that file again meanwhile.
   * @param prepare runs before `archive_command`, if that runs.
   */
  async offer(request: Offer, path: string, prepare = () => {}): Promise<OfferResult> {
    const { wal } = request;
    const { paths, log } = this.#options;
    const before = await this.ask(request, path);
    if (before === "same" || before === "other") return before;
    // The plain copy refuses the torn file that it has left itself. Its text names the directory, so guacamole's own archiving can replace that.
    const directory = before === "cut-short" ? directoryOfPlainCopy(request.archiveCommand) : null;
    const archiveCommand =
      directory === null ? request.archiveCommand : directoryCommands(directory).archive_command;
    prepare();
    const { dataDirectory, postgresLogFile: logFile } = paths;
    const failure = await runArchiveCommand({ dataDirectory, archiveCommand, wal, path, logFile });
    // Also after a failure: another member may have been faster.
    const after = await this.ask(request, path);
    if (after === "same") log.info("supervisor.wal.archived", { wal, before });
    else log.warn("supervisor.wal.not-archived", { wal, after, failure });
    return after === "absent" ? "refused" : after;
  }

  /** The same for a file in `pg_wal` that counts as archived, or that PostgreSQL's archiver cannot archive. */
  async offerAgain(request: SupervisorRequest<"offer-wal">): Promise<OfferResult> {
    const { wal, ancestors } = request;
    const { dataDirectory } = this.#options.paths;
    const path = `${OFFERED}/${wal}`;
    const [own, copy] = [join(dataDirectory, "pg_wal", wal), join(dataDirectory, path)];
    if (!existsSync(own)) return "not-here";
    if (this.#isOffering) throw unavailable("another file is being archived");
    this.#isOffering = true;
    try {
      if (!(await this.#isReached(request))) return "away";
      await rm(join(dataDirectory, OFFERED), { recursive: true, force: true });
      await mkdir(join(dataDirectory, OFFERED), { mode: 0o700 });
      // A checkpoint may give the file another name at any moment, and then it is overwritten. So the copy counts if the name has outlasted it.
      await unlessMissing(copyFile(own, copy));
      if (!existsSync(own) || !existsSync(copy) || isPlaceholder(copy)) return "not-here";
      const isWhole =
        wal.endsWith(".partial") || whyNotWal(copy, wal, ancestors, await this.#system()) === null;
      return isWhole ? await this.offer(request, path) : "not-here";
    } finally {
      await rm(join(dataDirectory, OFFERED), { recursive: true, force: true }).finally(() => {
        this.#isOffering = false;
      });
    }
  }

  /** An archive that is not mounted on this host seems to lack everything, and the command would write below its mount point. */
  async #isReached({ probes, ...request }: SupervisorRequest<"offer-wal">): Promise<boolean> {
    if (probes === undefined) return true;
    for (const wal of probes) if ((await this.check({ ...request, wal })) === null) return true;
    return false;
  }

  /** The file is there only while `look` runs. Null in its place: the archive does not give it. */
  async #withFetched<T>(
    { wal, restoreCommand }: Fetch,
    look: (fetched: string | null, system: System) => T,
  ): Promise<T> {
    const { dataDirectory } = this.#options.paths;
    const system = await this.#system();
    // PostgreSQL removes files of such names when it starts. Two questions may be open at once.
    this.#fetchCount += 1;
    const path = `pg_wal/xlogtemp.${process.pid}${String(this.#fetchCount).padStart(8, "0")}`;
    const fetched = join(dataDirectory, path);
    try {
      const isThere = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path });
      return look(isThere && existsSync(fetched) ? fetched : null, system);
    } finally {
      rmSync(fetched, { force: true });
    }
  }

  async #system(): Promise<System> {
    const control = await this.#options.data.readControl();
    if (control === null) throw unavailable("the control file cannot be read");
    const { walSegmentBytes: segmentBytes, walPageBytes: pageBytes, systemIdentifier } = control;
    return { segmentBytes, pageBytes, systemIdentifier };
  }
}

/** Null: the file is the one of that name on the history with these ancestors, and whole. */
function whyNotWal(file: string, wal: string, ancestors: readonly Ancestor[], system: System): string | null {
  const segment = parseWalSegment(wal, system.segmentBytes);
  if (segment !== null) return whyNotSegment(file, segment, system.systemIdentifier, null, system);
  if (isPlaceholder(file) && ancestors.some(({ timeline }) => timeline === timelineOfWal(wal))) return null;
  const parents = ancestors.filter(({ timeline }) => timeline < timelineOfWal(wal));
  const isSame = isSameJson(parseTimelineHistory(readFileSync(file, "utf8")), parents);
  return isSame ? null : "it is not the history file of this cluster's timeline";
}
