/** The steps of a rehearsal, up to the removal of its copy: those of a restore, and the checks. */
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { lstat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { FaultKind } from "../../cluster/backup/job-records.ts";
import type { RehearsalReport, RehearsalRequest } from "../../cluster/backup/rehearsal.ts";
import { checkContents, checkFiles, checkPages, type Finding } from "../../postgres/backup/check-copy.ts";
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
const NEW_BACKUP = "make a new backup with 'guacamole backup create'";

/** A step of the rehearsal has failed. */
export class FaultFound extends Error {
  readonly kind: FaultKind;

  constructor(kind: FaultKind, cause: unknown) {
    super(messageOf(cause), { cause });
    this.kind = kind;
  }
}

function judging<Value>(kind: FaultKind, step: Promise<Value>): Promise<Value> {
  return step.catch((error: unknown) => {
    throw new FaultFound(kind, error);
  });
}

/** @returns what was reached and checked. @throws {Error} with the reason, and the way out. */
export async function rehearse(run: RehearsalRun, request: RehearsalRequest): Promise<string> {
  const { paths, installation, clock, signal, onProgress } = run;
  const tablespaceHome = join(dirname(paths.restoreDirectory), TABLESPACE_HOME);
  mkdirSync(tablespaceHome, { recursive: true, mode: 0o700 });
  const options = { ...run, tablespaceHome, isBackground: true } as const;
  await judging("files", bring(options, request));
  const control = await readControlData(installation.binDirectory, paths.restoreDirectory);
  if (!control.ok)
    throw new FaultFound("files", `${control.error}. Check the backup's storage, and ${NEW_BACKUP}`);
  const copy = {
    binDirectory: installation.binDirectory,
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
  const files = isDirectory ? await judging("files", checkFiles(copy)) : { passed: "files by pgBackRest" };
  onProgress("recovering");
  const reachedAt = await judging("wal", recover(options, request, control.value));
  removeDroppedTablespaces(options);
  onProgress("checking", "checking the recovered data");
  const findings = [
    files,
    await judging("contents", checkPages(copy)),
    ...(await judging("contents", checkContents(copy, request.checks))),
  ];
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
      throw new Error(
        `the backup cannot be copied: ${messageOf(error)}. Check its storage, or ${NEW_BACKUP}`,
      );
    run.signal.throwIfAborted();
    // The command is guacamole's own, and has no key in it.
    const said = error.output.replace(/^\/bin\/sh /, "").replace(/\s+/g, " ");
    const files = await incompleteFiles(run.paths.restoreDirectory);
    const where = files.length === 0 ? "" : ` at ${files.join(", ")}`;
    throw new Error(
      `pgBackRest's restore failed${where}: it ${said}. Check its repository with 'pgbackrest verify', and make a new backup with 'guacamole backup create --type full'`,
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
    if (fault === null)
      throw new Error(
        `recovery failed: ${messageOf(error)}. A restore from this backup would fail too, so ${NEW_BACKUP}`,
      );
    const what = fault.isReturned
      ? `the archive's file ${fault.file} is damaged (${fault.words})`
      : `restore_command does not return ${fault.file}: it is missing in the archive or damaged, or the command fails on this host`;
    throw new Error(
      `${what}. ${logFile} has what the command printed. Put a good copy of that file into the archive, or ${NEW_BACKUP}`,
    );
  });
  const [, name, day, time] =
    /stopping at restore point "(.*)", time (\S+) (\d+:\d+:\d+)/.exec(reached) ?? [];
  if (name !== point.name) throw new Error(`recovery did not end at the restore point: ${reached}`);
  return `${day}T${time}Z`;
}
