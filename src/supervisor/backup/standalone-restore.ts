/**
 * A restore on a host that belongs to no cluster, as in `guacamole recover from-backup`.
 *
 * The backup is copied first, because it contains the encrypted cluster state. The member decrypts that
 * state, and then sends a `StandaloneRecoveryPlan` that specifies the recovery. The timeline history and the end of the
 * WAL, which the members know in other restores, are read from the archive.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, LSN_ZERO } from "../../base/lsn.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type {
  RestoreRequest,
  StandaloneRecoveryPlan,
  StandaloneRecoveryResult,
} from "../../cluster/backup/restore.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { readHead } from "../../disk/read-part.ts";
import { runRestoreCommand } from "../../postgres/backup/fetch-from-archive.ts";
import { archiveInInfo, withWorkingPg1Path } from "../../postgres/backup/pgbackrest.ts";
import { recoveryLogOf, withAbsolutePath } from "../../postgres/backup/recover-backup.ts";
import { commandOutputIn, recoveryResultIn } from "../../postgres/backup/recovery-log.ts";
import { archivedWalIn } from "../../postgres/backup/wal-directory.ts";
import { type ControlData, requireControlData } from "../../postgres/control-data.ts";
import { quoteSetting } from "../../postgres/parameters/render-config.ts";
import { newestTimelineWithHistory, readAncestors } from "../../postgres/wal/timeline-history.ts";
import { unavailable } from "../socket/refused.ts";
import {
  type Archive,
  checkNoLaterTimelines,
  divergedAncestors,
  newestListedSegment,
  timelinesIn,
  whyNotArchiveEnd,
} from "./archive-end.ts";
import { infoOutput } from "./pgbackrest-driver.ts";
import { CommandFailed } from "./restore-copy.ts";
import { type RecoveredCopy, recoverCopy } from "./restore-recovery.ts";
import { readStateFile } from "./state-file.ts";

type Options = Parameters<typeof recoverCopy>[0];

const HISTORY_BYTES_MAX = 2 ** 20;
const FETCHED_FILE = "guacamole-fetched";

export class StandaloneRestore {
  readonly #options: Options;
  readonly #request: RestoreRequest;
  readonly #plan = Promise.withResolvers<StandaloneRecoveryPlan>();
  #isCopied = false;

  constructor(options: Options, request: RestoreRequest) {
    this.#options = options;
    this.#request = request;
  }

  /**
   * Returns the encrypted cluster state from the backup, or null while a command is still copying the backup.
   * A backup in a directory is read directly, without waiting for the copy.
   */
  async readEncryptedState(): Promise<string | null> {
    const { kind, value } = this.#request.source;
    if (kind === "command" && !this.#isCopied) return null;
    return readStateFile(kind === "directory" ? value : this.#options.paths.restoreDirectory).catch(
      (error: Error) => Promise.reject(unavailable(error.message)),
    );
  }

  /** Passes the member's plan to `recover`, which waits for it. */
  continueWith(plan: StandaloneRecoveryPlan): void {
    this.#plan.resolve(plan);
  }

  /**
   * Waits for the member's plan, and recovers the copy. Call it after the backup has been copied.
   * @throws {Error} with the reason.
   */
  async recover(
    signal: AbortSignal,
    onRecoveryStarted: () => void,
  ): Promise<RecoveredCopy & StandaloneRecoveryResult> {
    const { paths, installation } = this.#options;
    const programs = installation.ofBackup(paths.restoreDirectory);
    signal.throwIfAborted();
    signal.addEventListener("abort", () => this.#plan.reject(new Error("it was cancelled")));
    this.#isCopied = true;
    const plan = await this.#plan.promise;
    onRecoveryStarted();
    const control = await requireControlData(programs, paths.restoreDirectory);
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
  plan: StandaloneRecoveryPlan,
  backup: ControlData,
  signal: AbortSignal,
): Promise<RecoveredCopy & StandaloneRecoveryResult> {
  const { restoreDirectory, stateDirectory } = options.paths;
  const restoreCommand = withWorkingPg1Path(plan.restoreCommand);
  const archive = archiveOfPlan(
    { ...plan, restoreCommand },
    restoreDirectory,
    backup.walSegmentBytes,
    signal,
  );
  const newestBeforeRecovery = await newestListedSegment(archive);
  const timelines = await timelinesIn(archive, backup.timeline, plan.takenTimeline);
  const highest = timelines.at(-1)?.timeline ?? backup.timeline;
  const history = chooseHistory(timelines, plan.timeline ?? highest, backup);
  const forks = (await divergedAncestors(archive, history, backup.timeline)).map(
    ({ timeline, endLsn }) =>
      `timeline ${timeline} continues in the archive after ${formatLsn(endLsn)}, where timeline ${history.timeline} or its ancestor branches off, as happens after a restore (--timeline ${timeline} follows it)`,
  );
  if (forks.length > 0 && request.target.kind === "time" && plan.timeline === undefined)
    throw new Error(`${forks.join("; ")}. Either timeline may contain the target: choose with --timeline`);
  const takenTimeline = Math.max(highest, plan.takenTimeline) as TimelineId;
  const { systemIdentifier } = plan;
  const recoveryOptions = { ...request, restoreCommand, systemIdentifier, history, takenTimeline };
  const otherTimelineHints = forks.map((clause) => `. Also, ${clause}`).join("");
  const recovered = await recoverCopy(options, recoveryOptions, signal).catch((error: unknown) => {
    throw error instanceof CommandFailed
      ? new CommandFailed(`${error.message}${otherTimelineHints}`, error.output)
      : error;
  });
  const end = readAncestors(
    restoreDirectory,
    newestTimelineWithHistory(restoreDirectory) ?? backup.timeline,
  ).at(-1);
  const endLsn = end?.endLsn ?? LSN_ZERO;
  const isTargetReached = request.target.kind !== "latest" && recovered.missing === null;
  const log = readFileSync(recoveryLogOf(stateDirectory), "utf8");
  const replayed = { highestWal: recoveryResultIn(log).highestWal, endLsn };
  const knownTimelines = { highest, taken: takenTimeline };
  const doubt = await (isTargetReached
    ? checkNoLaterTimelines(archive, knownTimelines)
    : whyNotArchiveEnd(archive, history, knownTimelines, replayed));
  const newWal = [doubt?.lateWal, await newestListedSegment(archive)].find(
    (wal): wal is string => wal != null && (archive.list === null || wal > (newestBeforeRecovery ?? wal)),
  );
  signal.throwIfAborted();
  const findings = {
    ...recovered,
    stateAtMs: plan.stateAtMs,
    history,
    endLsn,
    forks,
    ...(newWal === undefined ? {} : { newWal }),
    ...(archive.list === null && !isTargetReached ? ({ isUnlisted: true } as const) : {}),
  };
  const isStillArchiving = newWal !== undefined && newWal === doubt?.lateWal;
  if (doubt === null || (isStillArchiving && plan.isDrill === true)) return findings;
  const { why: shortfall, said = commandOutputIn(log) ?? "" } = doubt;
  if (request.acceptsShorter === true)
    return {
      ...findings,
      missing: recovered.missing === null ? shortfall : `${recovered.missing}; ${shortfall}`,
    };
  const drillHint = isStillArchiving
    ? ". If the cluster is still running and this is a drill, add --drill"
    : "";
  throw new CommandFailed(
    `${shortfall} (${recovered.reached}). Check the archive and restore_command on this host, or add --accept-shorter to continue without the missing WAL${drillHint}${otherTimelineHints}`,
    said,
  );
}

/**
 * Returns the history of the requested timeline.
 * @throws {Error} if the archive lacks that timeline, or the backup is not on its history.
 */
function chooseHistory(
  timelines: readonly TimelineLineage[],
  requestedTimeline: TimelineId,
  backup: ControlData,
): TimelineLineage {
  const position = { timeline: backup.checkpointTimeline, lsn: backup.checkpointLsn };
  const candidates = timelines.filter((each) => isOnHistory(position, each));
  const history = candidates.find(({ timeline }) => timeline === requestedTimeline);
  if (history !== undefined) return history;
  const numbers = candidates.map(({ timeline }) => timeline).join(", ");
  throw new Error(
    timelines.some(({ timeline }) => timeline === requestedTimeline)
      ? `timeline ${requestedTimeline} of the archive does not continue this backup: a restore went back to an earlier time. Name an earlier backup with --backup, or one of the timelines that continue this one (${numbers}) with --timeline`
      : `the archive has no timeline ${requestedTimeline} that continues this backup. It has ${numbers}`,
  );
}

function archiveOfPlan(
  { restoreCommand: command, tool, systemIdentifier }: StandaloneRecoveryPlan,
  dataDirectory: string,
  segmentBytes: number,
  signal: AbortSignal,
): Archive {
  const [restoreCommand, file] = [
    withAbsolutePath(command, dataDirectory),
    join(dataDirectory, FETCHED_FILE),
  ];
  const fetchOptions = { dataDirectory, restoreCommand, path: FETCHED_FILE, signal };
  const listing = (): Archive["list"] => {
    if (tool.kind === "pgbackrest")
      return async () => {
        const info = await infoOutput(tool, dataDirectory, [], signal);
        return [archiveInInfo(tool, info, systemIdentifier).lastWal ?? []].flat();
      };
    const { walDirectory } = tool;
    return walDirectory === null ? null : () => archivedWalIn(walDirectory);
  };
  return {
    segmentBytes,
    list: listing(),
    async fetch(wal) {
      try {
        const failure = await runRestoreCommand({ ...fetchOptions, wal });
        signal.throwIfAborted();
        return failure ?? (await readHead(file, HISTORY_BYTES_MAX))?.toString() ?? { exitCode: 0, said: "" };
      } finally {
        rmSync(file, { force: true });
      }
    },
  };
}
