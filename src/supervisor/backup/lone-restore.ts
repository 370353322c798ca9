/**
 * A restore on a host that belongs to no cluster, as in `guacamole recover from-backup`.
 *
 * The backup is copied first, because it contains the encrypted cluster state. The member decrypts that
 * state, and then sends a `LonePlan` that specifies the recovery. The timeline history and the end of the
 * WAL, which the members know in other restores, are read from the archive.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, LSN_ZERO } from "../../base/lsn.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type { LoneFindings, LonePlan, RestoreRequest } from "../../cluster/backup/restore.ts";
import type { Lineage } from "../../cluster/state.ts";
import { readHead } from "../../disk/read-part.ts";
import { runRestoreCommand } from "../../postgres/backup/fetch-from-archive.ts";
import { archiveInInfo, inOwnDirectory } from "../../postgres/backup/pgbackrest.ts";
import { recoveryLogOf, withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { commandOutputIn, resultIn } from "../../postgres/backup/recovery-log.ts";
import { archivedIn } from "../../postgres/backup/wal-directory.ts";
import { type ControlData, controlOf } from "../../postgres/control-data.ts";
import { quoteSetting } from "../../postgres/parameters/render-config.ts";
import { newestHistory, readAncestors } from "../../postgres/wal/timeline-history.ts";
import { unavailable } from "../socket/refused.ts";
import {
  type Archive,
  newestListed,
  timelinesIn,
  timelinesThatWentOn,
  whyMoreTimelines,
  whyNotTheEnd,
} from "./archive-end.ts";
import { infoOutput } from "./pgbackrest-driver.ts";
import { CommandFailed } from "./restore-copy.ts";
import { type RecoveredCopy, recoverCopy } from "./restore-recovery.ts";
import { readStateFile } from "./state-file.ts";

type Options = Parameters<typeof recoverCopy>[0];

const HISTORY_BYTES_MAX = 2 ** 20;
const FETCHED = "guacamole-fetched";

export class LoneRestore {
  readonly #options: Options;
  readonly #request: RestoreRequest;
  readonly #plan = Promise.withResolvers<LonePlan>();
  #isCopied = false;

  constructor(options: Options, request: RestoreRequest) {
    this.#options = options;
    this.#request = request;
  }

  /**
   * Returns the encrypted cluster state from the backup, or null while a command is still copying the backup.
   * A backup in a directory is read directly, without waiting for the copy.
   */
  async sealedState(): Promise<string | null> {
    const { kind, value } = this.#request.source;
    if (kind === "command" && !this.#isCopied) return null;
    return readStateFile(kind === "directory" ? value : this.#options.paths.restoreDirectory).catch(
      (error: Error) => Promise.reject(unavailable(error.message)),
    );
  }

  /** Passes the member's plan to `recover`, which waits for it. */
  goOn(plan: LonePlan): void {
    this.#plan.resolve(plan);
  }

  /**
   * Waits for the member's plan, and recovers the copy. Call it after the backup has been copied.
   * @throws {Error} with the reason.
   */
  async recover(signal: AbortSignal, onBegun: () => void): Promise<RecoveredCopy & LoneFindings> {
    const { paths, installation } = this.#options;
    const programs = installation.ofBackup(paths.restoreDirectory);
    signal.throwIfAborted();
    signal.addEventListener("abort", () => this.#plan.reject(new Error("it was cancelled")));
    this.#isCopied = true;
    const plan = await this.#plan.promise;
    onBegun();
    const control = await controlOf(programs, paths.restoreDirectory);
    // Recovery needs the cluster's parameters. Without `track_commit_timestamp`, for example, replay would
    // drop data.
    const configFile = join(paths.stateDirectory, "restore-member.conf");
    const lines = Object.entries(plan.parameters).map(
      ([name, value]) => `${name} = ${quoteSetting(value)}\n`,
    );
    const baseFile = quoteSetting(`${paths.restoreDirectory}/postgresql.conf`);
    writeFileSync(configFile, `include_if_exists = ${baseFile}\n${lines.join("")}`, { mode: 0o600 });
    try {
      const options = { ...this.#options, paths: { ...paths, configFile } };
      return await recoverToEnd(options, this.#request, plan, control, signal);
    } finally {
      rmSync(configFile, { force: true });
    }
  }
}

async function recoverToEnd(
  options: Options,
  request: RestoreRequest,
  plan: LonePlan,
  backup: ControlData,
  signal: AbortSignal,
): Promise<RecoveredCopy & LoneFindings> {
  const { restoreDirectory, stateDirectory } = options.paths;
  const restoreCommand = inOwnDirectory(plan.restoreCommand);
  const archive = archiveBy({ ...plan, restoreCommand }, restoreDirectory, backup.walSegmentBytes, signal);
  const listedBefore = await newestListed(archive);
  const timelines = await timelinesIn(archive, backup.timeline, plan.takenTimeline);
  const highest = timelines.at(-1)?.timeline ?? backup.timeline;
  const history = chooseHistory(timelines, plan.timeline ?? highest, backup);
  const forks = (await timelinesThatWentOn(archive, history, backup.timeline)).map(
    ({ timeline, endLsn }) =>
      `timeline ${timeline} continues in the archive after ${formatLsn(endLsn)}, where timeline ${history.timeline} or its ancestor branches off, as happens after a restore (--timeline ${timeline} follows it)`,
  );
  if (forks.length > 0 && request.target.kind === "time" && plan.timeline === undefined)
    throw new Error(`${forks.join("; ")}. Either timeline may contain the target: choose with --timeline`);
  const takenTimeline = Math.max(highest, plan.takenTimeline) as TimelineId;
  const { systemIdentifier } = plan;
  const how = { ...request, restoreCommand, systemIdentifier, history, takenTimeline };
  const otherWays = forks.map((fork) => `. Also, ${fork}`).join("");
  const recovered = await recoverCopy(options, how, signal).catch((error: unknown) => {
    throw error instanceof CommandFailed
      ? new CommandFailed(`${error.message}${otherWays}`, error.output)
      : error;
  });
  const end = readAncestors(restoreDirectory, newestHistory(restoreDirectory) ?? backup.timeline).at(-1);
  const endLsn = end?.endLsn ?? LSN_ZERO;
  const isReached = request.target.kind !== "latest" && recovered.missing === null;
  const log = readFileSync(recoveryLogOf(stateDirectory), "utf8");
  const replayed = { highestWal: resultIn(log).highestWal, endLsn };
  const seen = { highest, taken: takenTimeline };
  const doubt = await (isReached
    ? whyMoreTimelines(archive, seen)
    : whyNotTheEnd(archive, history, seen, replayed));
  const newWal = [doubt?.lateWal, await newestListed(archive)].find(
    (wal): wal is string => wal != null && (archive.list === null || wal > (listedBefore ?? wal)),
  );
  signal.throwIfAborted();
  const found = {
    ...recovered,
    stateAtMs: plan.stateAtMs,
    history,
    endLsn,
    forks,
    ...(newWal === undefined ? {} : { newWal }),
    ...(archive.list === null && !isReached ? ({ isUnlisted: true } as const) : {}),
  };
  const isOvertaken = newWal !== undefined && newWal === doubt?.lateWal;
  if (doubt === null || (isOvertaken && plan.isDrill === true)) return found;
  const { why: short, said = commandOutputIn(log) ?? "" } = doubt;
  if (request.acceptsShorter === true)
    return { ...found, missing: recovered.missing === null ? short : `${recovered.missing}; ${short}` };
  const ifAlive = isOvertaken ? ". If the cluster is still running and this is a drill, add --drill" : "";
  throw new CommandFailed(
    `${short} (${recovered.reached}). Check the archive and restore_command on this host, or add --accept-shorter to continue without the missing WAL${ifAlive}${otherWays}`,
    said,
  );
}

/**
 * Returns the history of the requested timeline.
 * @throws {Error} if the archive lacks that timeline, or the backup is not on its history.
 */
function chooseHistory(timelines: readonly Lineage[], wanted: TimelineId, backup: ControlData): Lineage {
  const position = { timeline: backup.checkpointTimeline, lsn: backup.checkpointLsn };
  const fitting = timelines.filter((each) => isOnHistory(position, each));
  const history = fitting.find(({ timeline }) => timeline === wanted);
  if (history !== undefined) return history;
  const numbers = fitting.map(({ timeline }) => timeline).join(", ");
  throw new Error(
    timelines.some(({ timeline }) => timeline === wanted)
      ? `timeline ${wanted} of the archive does not continue this backup: a restore went back to an earlier time. Name an earlier backup with --backup, or one of the timelines that continue this one (${numbers}) with --timeline`
      : `the archive has no timeline ${wanted} that continues this backup. It has ${numbers}`,
  );
}

function archiveBy(
  { restoreCommand: command, tool, systemIdentifier }: LonePlan,
  dataDirectory: string,
  segmentBytes: number,
  signal: AbortSignal,
): Archive {
  const [restoreCommand, file] = [withAbsolutePath(command, dataDirectory), join(dataDirectory, FETCHED)];
  const asked = { dataDirectory, restoreCommand, path: FETCHED, signal };
  const listing = (): Archive["list"] => {
    if (tool.kind === "pgbackrest")
      return async () => {
        const info = await infoOutput(tool, dataDirectory, [], signal);
        return [archiveInInfo(tool, info, systemIdentifier).lastWal ?? []].flat();
      };
    const { walDirectory } = tool;
    return walDirectory === null ? null : () => archivedIn(walDirectory);
  };
  return {
    segmentBytes,
    list: listing(),
    async fetch(wal) {
      try {
        const miss = await runRestoreCommand({ ...asked, wal });
        signal.throwIfAborted();
        return miss ?? (await readHead(file, HISTORY_BYTES_MAX))?.toString() ?? { exitCode: 0, said: "" };
      } finally {
        rmSync(file, { force: true });
      }
    },
  };
}
