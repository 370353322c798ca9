/** The steps of a rehearsal, up to the removal of its copy: those of a restore, and the checks. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { lstat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { checkContents, checkFiles, checkPages, type Finding } from "../../postgres/backup/check-copy.ts";
import { FaultFound, hostTroubleIn } from "../../postgres/backup/fault-found.ts";
import { recoveryLogOf } from "../../postgres/backup/recover-backup.ts";
import { walFaultIn } from "../../postgres/backup/wal-fault.ts";
import { type ControlData, readControlData } from "../../postgres/control-data.ts";
import { CommandFailed, type CopyOptions, copyBackup } from "./restore-copy.ts";
import { recoverCopy } from "./restore-recovery.ts";
import { removeDroppedTablespaces } from "./restore-tablespaces.ts";

export interface RehearsalRun extends CopyOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Without a text, the files say how far it is. */
  readonly onProgress: (phase: RehearsalReport["phase"], text?: string) => void;
}

/** pgBackRest would share the spool and the lock of the server that lives, and its restore empties that spool. */
const OWN_SPOOL = "export PGBACKREST_SPOOL_PATH=%p.spool; ";
const NO_SPOOL = "export PGBACKREST_ARCHIVE_ASYNC=n; ";
/** Beside the copy. */
const TABLESPACE_HOME = "tablespaces";
const FILES_TOLD_MAX = 3;
/** Of the log. What a server has outlived earlier is not why it ended. */
const LAST_WORDS_MAX = 4_000;
const NOT_THE_BACKUP = "That says nothing of the backup: remove the cause, and begin it again";
const NEW_BACKUP = "make a new backup with 'guacamole backup create'";

/** A backup that cannot be copied or read is at fault, unless the host is. */
function unreadable(what: string, remedy: string): Error {
  return hostTroubleIn(what) === null
    ? new FaultFound("files", `${what}. ${remedy}`)
    : new Error(`${what}. ${NOT_THE_BACKUP}`);
}

/** @returns what was reached and checked. @throws {Error} with the reason, and the way out. */
export async function rehearse(run: RehearsalRun, request: RehearsalRequest): Promise<string> {
  const { paths, installation, clock, signal, onProgress } = run;
  const tablespaceHome = join(dirname(paths.restoreDirectory), TABLESPACE_HOME);
  mkdirSync(tablespaceHome, { recursive: true, mode: 0o700 });
  const options = { ...run, tablespaceHome, homeFor: () => tablespaceHome, isBackground: true } as const;
  await bring(options, request);
  const control = await readControlData(installation.binDirectory, paths.restoreDirectory);
  if (!control.ok) throw unreadable(control.error, `Check the backup's storage, and ${NEW_BACKUP}`);
  const copy = {
    binDirectory: installation.binDirectory,
    major: installation.major,
    dataDirectory: paths.restoreDirectory,
    workDirectory: paths.stateDirectory,
    memberConfigFile: paths.configFile,
    memberDataDirectory: paths.dataDirectory,
    preparedMax: control.value.limits.max_prepared_transactions,
    isBesideData: run.data.contents().kind !== "absent",
    isBackground: true,
    target: null,
    timeline: "current",
    restoreCommand: null,
    clock,
    signal,
    onProgress: (text: string) => onProgress("checking", text),
  } as const;
  const isDirectory = request.source.kind === "directory";
  if (isDirectory) onProgress("verifying", "comparing each file with the backup's manifest");
  const files = isDirectory ? await checkFiles(copy) : { passed: "files by pgBackRest" };
  onProgress("recovering");
  const reachedAt = await recover(options, request, control.value);
  removeDroppedTablespaces(options);
  onProgress("checking", "checking the recovered data");
  const findings = [files, await checkPages(copy), ...(await checkContents(copy, request.checks))];
  return `${request.backup.name} was recovered to a restore point of ${reachedAt}, on timeline ${request.point.timeline}. ${summaryOf(findings)}`;
}

function summaryOf(findings: readonly Finding[]): string {
  const passed = findings.flatMap((each) => ("passed" in each ? [each.passed] : []));
  const skipped = findings.flatMap((each) => ("skipped" in each ? [each.skipped] : []));
  const lack = skipped.length === 0 ? "" : `. Not checked: ${skipped.join(", ")}`;
  return `Checked: ${passed.join(", ") || "nothing else"}${lack}`;
}

async function bring(run: RehearsalRun, { source }: RehearsalRequest): Promise<void> {
  const value = source.kind === "command" ? `${OWN_SPOOL}${source.value}` : source.value;
  try {
    await copyBackup(run, { ...source, value }, run.signal);
  } catch (error) {
    if (!(error instanceof CommandFailed))
      throw unreadable(
        `the backup cannot be copied: ${messageOf(error)}`,
        `Check its storage, or ${NEW_BACKUP}`,
      );
    run.signal.throwIfAborted();
    // The command is guacamole's own, and has no key in it.
    const said = error.output.replace(/^\/bin\/sh /, "").replace(/\s+/g, " ");
    const files = await incompleteFiles(run.paths.restoreDirectory);
    const where = files.length === 0 ? "" : ` at ${files.join(", ")}`;
    throw unreadable(
      `pgBackRest's restore failed${where}: it ${said}`,
      "Check its repository with 'pgbackrest verify', and make a new backup with 'guacamole backup create --type full'",
    );
  }
}

/** pgBackRest does not say which file it cannot decompress. But it gives each complete one its time in the backup. */
async function incompleteFiles(copy: string): Promise<readonly string[]> {
  const parent = dirname(copy);
  const begunMs = (await lstat(join(parent, TABLESPACE_HOME))).mtimeMs;
  const found: string[] = [];
  for await (const name of new Bun.Glob("**").scan({ cwd: parent })) {
    if (name.endsWith("/backup.manifest") || (await lstat(join(parent, name))).mtimeMs < begunMs) continue;
    if (found.push(name.slice(name.indexOf("/") + 1)) === FILES_TOLD_MAX) break;
  }
  return found;
}

/** @returns the time of the restore point. */
async function recover(run: RehearsalRun, request: RehearsalRequest, control: ControlData): Promise<string> {
  const { operationId, source, checks, backup, point, restoreCommand, ...expected } = request;
  const how = {
    ...expected,
    target: { kind: "name", value: point.name },
    restoreCommand: `${NO_SPOOL}${restoreCommand}`,
    isArchiveAlone: true,
  } as const;
  const logFile = recoveryLogOf(run.paths.stateDirectory);
  const { reached } = await recoverCopy(run, how, run.signal).catch((error: unknown) => {
    const log = existsSync(logFile) ? readFileSync(logFile, "utf8") : "";
    const fault = walFaultIn(log, backup.startWal, expected.history, control.walSegmentBytes);
    const trouble = hostTroubleIn(`${messageOf(error)}\n${log.slice(-LAST_WORDS_MAX)}`);
    // A server that refuses WAL says so. One that was killed does not.
    if (trouble !== null || (fault === null && !/\b(?:FATAL|PANIC): /.test(log)))
      throw new Error(
        `recovery was cut short (${trouble ?? messageOf(error)}); see ${logFile}. ${NOT_THE_BACKUP}`,
      );
    if (fault === null)
      throw new FaultFound(
        "wal",
        `recovery failed: ${messageOf(error)}. A restore from this backup would fail too, so ${NEW_BACKUP}`,
      );
    const what = fault.isReturned
      ? `the archive's file ${fault.file} is damaged (${fault.words})`
      : `restore_command does not return ${fault.file}: it is missing in the archive or damaged, or the command fails on this host`;
    throw new FaultFound(
      "wal",
      `${what}. ${logFile} has what the command printed. Put a good copy of that file into the archive, or ${NEW_BACKUP}`,
    );
  });
  const [, name, day, time] =
    /stopping at restore point "(.*)", time (\S+) (\d+:\d+:\d+)/.exec(reached) ?? [];
  if (name !== point.name)
    throw new FaultFound("wal", `recovery did not end at the restore point: ${reached}`);
  return `${day}T${time}Z`;
}
