/** Full backups in a directory that the host's owner names: each with a file beside it that says what it is. */

import { accessSync, constants, existsSync, rmdirSync } from "node:fs";
import { exists, readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import type { Backup, BackupReport } from "../../cluster/backup/backup.ts";
import { type BackupTool, toolIn } from "../../cluster/backup/backup-tool.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import { readHead } from "../../disk/read-part.ts";
import { readBackupEnd } from "../../postgres/backup/backup-manifest.ts";
import { type Locations, locationsOf, whyNotMappable } from "../../postgres/backup/backup-tablespaces.ts";
import { makeBackup } from "../../postgres/backup/make-backup.ts";
import { makeDataDirectory } from "../../postgres/data-files.ts";
import { readJson } from "../json-file.ts";
import { endLeftProgram, noteProgram } from "../process/left-program.ts";
import type { Programs } from "../programs.ts";
import { bytesIn } from "../replication/clone-room.ts";
import type { Question } from "../socket/questions.ts";
import { notRunning, RequestRefused } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";

export interface BackupsOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  /** Of the server that runs; null: none does. */
  readonly server: () => Pick<ManagedSettings, "socketDirectory" | "port"> | null;
  readonly clock: Clock;
  readonly log: Log;
}

const INCOMPLETE = ".incomplete";

/** Makes backups, one at a time, and beside all other work: nothing waits for one. */
export class Backups {
  readonly #options: BackupsOptions;
  #running: BackupReport["running"] = null;
  #problem: string | null = null;
  #begun: Pick<BackupReport, "begun"> = {};
  #listing: Promise<Pick<BackupReport, "backups" | "running">> | null = null;
  readonly #stop = new AbortController();

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /** Ends and removes a backup that an earlier supervisor left unfinished. Nothing waits for that storage. */
  recover(): void {
    const { paths, log } = this.#options;
    endLeftProgram(paths.backupProgramFile, log);
    void this.#removeLastIfUnfinished(null);
  }

  /** Only what was recorded here is removed: other hosts write to that directory, too. Never rejects. */
  async #removeLastIfUnfinished(next: string | null): Promise<void> {
    const { paths, log } = this.#options;
    try {
      const begun = readJson(paths.begunBackupFile);
      if (!begun.ok) throw new Error(begun.error);
      if (typeof begun.value === "string" && begun.value !== next) await removeUnfinished(begun.value);
    } catch (error) {
      log.warn("supervisor.backup.not-removed", { problem: messageOf(error) });
    }
  }

  async report(tool: BackupTool): Promise<BackupReport> {
    const directory = directoryOf(tool);
    // That storage may hang: then one list waits for it, and no other work.
    this.#listing ??= this.#list(directory).finally(() => {
      this.#listing = null;
    });
    const { backups, running } = await this.#listing;
    return { directory, backups, running: this.#running ?? running, problem: this.#problem, ...this.#begun };
  }

  /** A backup that ends meanwhile may be missing in the list, so it still counts as running. */
  async #list(directory: string): Promise<Pick<BackupReport, "backups" | "running">> {
    const running = this.#running;
    return { running, backups: await listBackups(directory, this.#options.paths.dataDirectory) };
  }

  /** Gives up the running backup. */
  stop(): void {
    this.#stop.abort();
  }

  begin({ member, operationId, ...question }: Question<"make-backup">): void {
    const directory = directoryOf(toolIn(question));
    const { paths, server, clock, log } = this.#options;
    if (this.#running !== null)
      throw new RequestRefused("unavailable", `a backup is being made here already: ${this.#running.name}`);
    const running = server();
    if (running === null) throw notRunning();
    const tablespaces = locationsOf(paths.dataDirectory);
    const obstacle = whyNotMappable(tablespaces);
    if (obstacle !== null) throw new RequestRefused("unavailable", obstacle);
    requireWritable(directory);
    const startedAtMs = clock.wallMs();
    const wanted = `${new Date(startedAtMs).toISOString().slice(0, 19).replaceAll(":", "")}Z-${member}`;
    const name = reserveName(directory, wanted, paths.dataDirectory);
    this.#running = { name, doneBytes: null, totalBytes: null };
    this.#problem = null;
    this.#begun = operationId === undefined ? {} : { begun: { name, operationId } };
    log.info("supervisor.backup.started", { name });
    this.#make(join(directory, name), running, tablespaces, { name, member, startedAtMs })
      .catch((error: unknown) => {
        this.#problem = messageOf(error);
        log.warn("supervisor.backup.failed", { name, problem: this.#problem });
      })
      .finally(() => {
        this.#running = null;
      });
  }

  async #make(
    path: string,
    { socketDirectory, port }: Pick<ManagedSettings, "socketDirectory" | "port">,
    tablespaces: Locations,
    begun: Pick<Backup, "name" | "member" | "startedAtMs">,
  ): Promise<void> {
    const { paths, installation, clock, log } = this.#options;
    const target = `${path}${INCOMPLETE}`;
    // Once more: the storage may not have been mounted when this supervisor started.
    const removed = this.#removeLastIfUnfinished(path);
    try {
      writeDurably(paths.begunBackupFile, `${JSON.stringify(path)}\n`);
      await removed;
      const made = await makeBackup({
        binDirectory: installation.binDirectory,
        socketDirectory,
        port,
        tablespaces,
        target,
        stateDirectory: paths.stateDirectory,
        signal: this.#stop.signal,
        onStarted: (pid) => noteProgram(paths.backupProgramFile, pid),
        onProgress: (progress) => {
          this.#running = { name: begun.name, ...progress };
        },
      });
      if (!made.ok) throw new Error(made.error);
      const bytes = await bytesIn(target);
      const backup: Backup = { ...begun, ...made.value, bytes, endedAtMs: clock.wallMs() };
      // First: a backup without it would never be listed.
      writeDurably(`${path}${DESCRIPTION}`, `${JSON.stringify(backup)}\n`);
      renameDurably(target, path);
      log.info("supervisor.backup.made", { name: begun.name, bytes });
    } finally {
      await removeUnfinished(path);
    }
  }
}

function directoryOf(tool: BackupTool): string {
  if (tool.kind === "pg_basebackup") return tool.directory;
  throw new RequestRefused("unavailable", `this supervisor cannot run ${tool.kind}`);
}

/** Makes the directory of a new backup. @returns its name, which has a number at its end if another backup has the one that is wanted. */
function reserveName(directory: string, wanted: string, dataDirectory: string): string {
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? wanted : `${wanted}-${number}`;
    const path = join(directory, name);
    try {
      makeDataDirectory(`${path}${INCOMPLETE}`, dataDirectory);
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === "EEXIST") continue;
      throw error;
    }
    // Only now: until then another backup could get this name.
    if (!existsSync(path)) return name;
    rmdirSync(`${path}${INCOMPLETE}`);
  }
}

/** A complete backup has no such directory any more, and stays. */
async function removeUnfinished(path: string): Promise<void> {
  if (!(await exists(`${path}${INCOMPLETE}`))) return;
  if (!(await exists(path))) await rm(`${path}${DESCRIPTION}`, { force: true });
  await rm(`${path}${INCOMPLETE}`, { recursive: true, force: true });
}

/** The complete backups in a directory, oldest first. A file without its backup says nothing. */
async function listBackups(directory: string, ownData: string): Promise<readonly Backup[]> {
  const names = new Set(await namesIn(directory));
  const described = [...names].filter(
    (name) => name.endsWith(DESCRIPTION) && names.has(name.slice(0, -DESCRIPTION.length)),
  );
  const read = await Promise.all(described.map((name) => readBackup(join(directory, name), ownData)));
  return read.filter((backup) => backup !== null).sort((one, other) => one.endedAtMs - other.endedAtMs);
}

const DESCRIPTION = ".json";

/** None where the directory is not mounted. */
async function namesIn(directory: string): Promise<readonly string[]> {
  try {
    return await readdir(directory);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return [];
    throw error;
  }
}

/** Null: it is something else. */
async function readBackup(file: string, ownData: string): Promise<Backup | null> {
  try {
    const value = parseJson(await readFile(file, "utf8"));
    if (!isBackup(value)) return null;
    const directory = file.slice(0, -DESCRIPTION.length);
    const [end, systemIdentifier] = [await readBackupEnd(directory), await systemOf(directory)];
    const [theirs, ours] = [
      await namesIn(join(directory, "pg_tblspc")),
      await namesIn(join(ownData, "pg_tblspc")),
    ];
    return {
      ...value,
      ...(end === null ? {} : { end }),
      ...(systemIdentifier === null ? {} : { systemIdentifier }),
      ...(ours.every((oid) => theirs.includes(oid)) ? {} : { lacksTablespace: true }),
    };
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

/** The control file begins with the system identifier. */
async function systemOf(dataDirectory: string): Promise<string | null> {
  const first = await readHead(join(dataDirectory, "global", "pg_control"), 8);
  return first?.length === 8 ? String(first.readBigUInt64LE()) : null;
}

/** Other files may lie there, too. */
function isBackup(value: unknown): value is Backup {
  return (
    typeof value === "object" &&
    value !== null &&
    "name" in value &&
    "startWal" in value &&
    "endedAtMs" in value &&
    typeof value.endedAtMs === "number"
  );
}

function requireWritable(directory: string): void {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new RequestRefused(
      "unavailable",
      `PostgreSQL's system user cannot write to ${directory}: ${messageOf(error)}`,
    );
  }
}
