/**
 * All of a rehearsal that touches its disk, in a process of its own. That disk may hang, and with it whichever thread calls it.
 * The job comes on standard input, and each line of standard output is a piece of news (`rehearsal-process.ts`).
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { assert, defined } from "../../base/assert.ts";
import { renderBytes } from "../../base/byte-size.ts";
import type { Clock } from "../../base/clock.ts";
import { formatDuration } from "../../base/duration.ts";
import type { Log, LogFields } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { quoted } from "../../cluster/backup/archive-setting.ts";
import type { CopyRequest, LookBackReport, SearchRequest } from "../../cluster/backup/look-back.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { lackOf } from "../../cluster/status/disk-room.ts";
import type { AskedServer } from "../../postgres/backup/ask-catalog.ts";
import { SERVER } from "../../postgres/backup/check-copy.ts";
import { instructionsFor } from "../../postgres/backup/copy-instructions.ts";
import { FaultFound } from "../../postgres/backup/fault-found.ts";
import { startSealed } from "../../postgres/backup/recover-backup.ts";
import { controlOf, readControlData } from "../../postgres/control-data.ts";
import { inspectDataDirectory } from "../../postgres/data-directory.ts";
import { isWithin } from "../../postgres/tablespaces.ts";
import type { Installation } from "../../postgres/versions.ts";
import { directoryId, rehearsedPostgresIn, signalOwn } from "../../system/own-processes.ts";
import { Programs } from "../programs.ts";
import { pathsForCopy, type StatePaths } from "../state-directory.ts";
import { copyOf, inOwnPlace, NO_SPOOL, type RehearsalRun, rehearse, withOwnSpool } from "./rehearse.ts";
import { CommandFailed, type CopyOptions, copyBackup, removeCopy, verifyCopy } from "./restore-copy.ts";
import { RestoreProgress } from "./restore-progress.ts";
import { recoverCopy } from "./restore-recovery.ts";
import { searchWal } from "./search-wal.ts";

/** A write that was meant for the cluster fails here. */
const SETTINGS = { ...SERVER, cluster_name: "guacamole-copy", default_transaction_read_only: "on" };

/** It has one of the three. */
export type WorkRequest = Partial<{ rehearsal: RehearsalRequest; copy: CopyRequest; search: SearchRequest }>;

/** `socket` is that of the member's own server. */
export interface RehearsalJob extends Pick<AskedServer, "socket"> {
  readonly paths: StatePaths;
  readonly installation: Installation;
  /** It holds the copy, and nothing else. */
  readonly directory: string;
  /** Null: the directory is removed. */
  readonly request: WorkRequest | null;
}

export type Progress = Pick<LookBackReport, "phase" | "message" | "instructions">;
export type Ending = Omit<LookBackReport, "operationId"> & Pick<RehearsalReport, "fault" | "isProven">;

/** Any of it shows that the disk answers. */
export interface News {
  readonly progress?: Progress;
  readonly ending?: Ending;
  readonly logged?: { readonly level: keyof Log; readonly event: string; readonly fields: LogFields };
}

interface Work extends CopyOptions, Pick<RehearsalJob, "socket"> {
  readonly directory: string;
  readonly clock: Clock;
  readonly cancel: AbortController;
  readonly tell: (news: News) => void;
}

const WATCH_MS = 250;
/** Replay writes WAL files, and tables grow. */
const MARGIN_BYTES = 128 * 2 ** 20;
const STILL_MS_MAX = 3_600_000;
/** A postmaster kills its children five seconds after an immediate stop. */
const QUIT_MS_MAX = 7_000;
const OTHER_DISK =
  "Free some space, or name a directory on another disk as rehearsal-dir under [backup] in guacamole.toml";

/** @param shutdown ends a rehearsal, as the end of the supervisor does. A removal goes on. */
export async function runRehearsalJob(clock: Clock, shutdown: AbortSignal): Promise<void> {
  const cancel = new AbortController();
  const interrupt = () => cancel.abort(new Error("it was interrupted. Start it again"));
  if (shutdown.aborted) interrupt();
  shutdown.addEventListener("abort", interrupt);
  const tell = (news: News): void => {
    try {
      writeSync(1, `${JSON.stringify(news)}\n`);
    } catch (error) {
      // The supervisor is gone.
      cancel.abort(error);
    }
  };
  const job = parseJson(await Bun.stdin.text()) as RehearsalJob;
  try {
    const work = { ...job, ...placeOf(job), clock, cancel, tell, log: logBy(tell) };
    await remove(work);
    const result = job.request === null ? { message: "" } : await workIn(work, job.request);
    tell({ ending: { phase: "succeeded", ...result } });
  } catch (error) {
    const { aborted, reason } = cancel.signal;
    const fault =
      error instanceof FaultFound && !aborted ? ({ fault: error.kind, isProven: true } as const) : {};
    tell({ ending: { phase: "failed", message: messageOf(aborted ? reason : error), ...fault } });
  }
}

function logBy(tell: Work["tell"]): Log {
  const at =
    (level: keyof Log) =>
    (event: string, fields: LogFields = {}) =>
      tell({ logged: { level, event, fields } });
  return { error: at("error"), warn: at("warn"), info: at("info"), debug: at("debug") };
}

function placeOf({ paths, installation, directory: named }: RehearsalJob) {
  const parent = dirname(named);
  const directory = existsSync(parent) ? join(realpathSync(parent), basename(named)) : named;
  const data: CopyOptions["data"] = {
    contents: () => inspectDataDirectory(paths.dataDirectory, installation.major),
    readControl: async () => {
      const read = await readControlData(installation.binDirectory, paths.dataDirectory);
      return read.ok ? read.value : null;
    },
    noteOverwritten: () => assert(false, "a rehearsal overwrites no tablespace"),
  };
  return {
    directory,
    data,
    installation: new Programs(installation),
    paths: pathsForCopy(paths, join(directory, "data"), paths.rehearsalWorkDirectory),
  };
}

/** Its logs stay. No link is followed. */
async function remove(work: Work): Promise<void> {
  const { directory, paths, clock, tell } = work;
  const look = async (): Promise<void> => {
    if (existsSync(directory)) statfsSync(dirname(directory));
    tell({});
  };
  await watching(work, look, async () => {
    const id = directoryId(paths.restoreDirectory);
    const left = () => (id === null ? [] : rehearsedPostgresIn(id));
    // A server that is killed leaves its shared memory behind.
    for (const own of left()) signalOwn(own, "SIGQUIT");
    const untilMs = clock.nowMs() + QUIT_MS_MAX;
    while (left().length > 0 && clock.nowMs() < untilMs) await clock.sleep(WATCH_MS);
    for (const own of left()) signalOwn(own, "SIGKILL");
    await removeCopy(work);
    await rm(directory, { recursive: true, force: true });
  });
}

async function workIn(work: Work, { rehearsal, copy, search }: WorkRequest): Promise<Omit<Ending, "phase">> {
  const { socket, directory, paths, installation, clock, cancel, tell } = work;
  const source = (rehearsal ?? copy)?.source;
  const parent = dirname(directory);
  if (!existsSync(parent))
    throw new Error(`the rehearsal-dir ${parent} does not exist. Is its disk mounted?`);
  if (isWithin(parent, paths.dataDirectory))
    throw new Error(`the rehearsal-dir ${parent} is inside the data directory, so backups would copy it`);
  requireRoom(parent, search ? 0 : ((rehearsal?.backup ?? copy)?.bytes ?? 0) + MARGIN_BYTES);
  mkdirSync(paths.stateDirectory, { recursive: true, mode: 0o700 });
  for (const name of readdirSync(paths.stateDirectory))
    rmSync(join(paths.stateDirectory, name), { force: true });
  mkdirSync(directory, { mode: 0o700 });
  const measured = new RestoreProgress(paths, clock, source?.kind === "directory" ? source.value : null);
  let present: Progress["phase"] = search ? "searching" : "copying";
  const onProgress: RehearsalRun["onProgress"] = (phase, message = "starting PostgreSQL", instructions) => {
    present = phase;
    tell({ progress: { phase, message, ...(instructions && { instructions }) } });
  };
  const look = async (): Promise<void> => {
    requireRoom(directory, 0);
    const phase = present;
    if (phase !== "copying" && phase !== "recovering") return tell({});
    const text = await measured.describe(phase);
    if (measured.stillMs > STILL_MS_MAX)
      throw new Error(
        `it made no progress for ${formatDuration(STILL_MS_MAX)} (${text}). Check the storage of backups and WAL`,
      );
    if (text !== null && present === phase) onProgress(phase, text);
  };
  const run = { ...work, signal: cancel.signal, onProgress };
  const live = {
    socket,
    binDirectory: installation.binDirectory,
    major: installation.major,
    signal: run.signal,
  };
  return watching(work, look, async () => {
    if (search) return searchWal(run, live, search);
    if (copy) return { message: await openCopy(run, live, copy) };
    return { message: await rehearse(run, defined(rehearsal, "the request names its work")) };
  });
}

/** Repeats `look` during the step. Its error cancels the rehearsal. */
async function watching<Value>(
  { clock, cancel }: Work,
  look: () => Promise<void>,
  step: () => Promise<Value>,
): Promise<Value> {
  const over = new AbortController();
  const watch = async (): Promise<void> => {
    while (!over.signal.aborted) {
      await look();
      await clock.sleep(WATCH_MS, over.signal);
    }
  };
  watch().catch((error: unknown) => over.signal.aborted || cancel.abort(error));
  try {
    return await step();
  } finally {
    over.abort();
  }
}

/** @throws {Error} unless the disk takes so much more, and is still not low in the sense of `status`. */
function requireRoom(place: string, bytes: number): void {
  const { bavail, bfree, blocks, bsize, ffree, files } = statfsSync(place);
  const freeBytes = bavail * bsize;
  const room = { freeBytes: freeBytes - bytes, usedBytes: (blocks - bfree) * bsize + bytes };
  const lack = lackOf({ ...room, freeInodes: ffree, totalInodes: files }, false);
  if (lack === null) return;
  const left = lack === "bytes" ? renderBytes(freeBytes) : `${ffree} inodes`;
  const what = bytes === 0 ? "it was stopped" : `the copy takes about ${renderBytes(bytes)}`;
  throw new Error(`${what}: the disk of ${place} has ${left} free, and must not run low. ${OTHER_DISK}`);
}

// Recovers a backup to a target, and runs that copy until its time limit. Its server is sealed off like a restore test's, and only
// PostgreSQL's system user reaches its socket. The copy lies where no restore looks, so it can never become the cluster's data.

/** @param live the member's own server. @returns how the copy has ended. @throws {Error} with the reason. */
async function openCopy(run: RehearsalRun, live: AskedServer, request: CopyRequest): Promise<string> {
  const { paths, clock, signal, onProgress } = run;
  const options = inOwnPlace(run);
  const logFile = join(paths.stateDirectory, "copy.log");
  await copyBackup(options, withOwnSpool(request.source), signal).catch((error: unknown) => {
    if (!(error instanceof CommandFailed)) throw error;
    // The output may have a key in it, and every viewer reads the message.
    writeFileSync(logFile, `${error.output}\n`, { mode: 0o600 });
    throw new Error(`${error.message}. ${logFile} has its output`);
  });
  if (request.skipsVerify !== true) await verifyCopy(options, request.source, signal);
  onProgress("recovering");
  // The member's own WAL makes up for what is not archived yet.
  const own = `cp ${quoted(join(paths.dataDirectory, "pg_wal"))}/%f %p 2>/dev/null`;
  const restoreCommand = `(${NO_SPOOL}${request.restoreCommand}\n) || ${own}`;
  const { reached, missing } = await recoverCopy(options, { ...request, restoreCommand }, signal);
  // The passwords and roles of that time count for nothing: the permissions of the socket decide.
  const access = { hba: "local all postgres trust", logFile, settings: SETTINGS };
  await using server = startSealed(copyOf(run, await controlOf(live, paths.restoreDirectory)), access);
  if (await server.untilReady(clock)) {
    const copy = { ...live, socket: { directory: paths.stateDirectory, port: Number(SERVER.port) } };
    const instructions = await instructionsFor(copy, live, request);
    const [until, over] = [new Date(clock.wallMs() + request.forMs).toISOString(), new AbortController()];
    const lack = missing === null ? "" : `; accepted as missing: ${missing}`;
    onProgress("open", `the copy is open until ${until}: ${reached}${lack}`, instructions);
    await Promise.race([server.ended, clock.sleep(request.forMs, over.signal)]).finally(() => over.abort());
  }
  if (!server.isRunning) throw new Error(`the copy's PostgreSQL has stopped; ${logFile} says why`);
  return "the copy was removed at its time limit";
}
