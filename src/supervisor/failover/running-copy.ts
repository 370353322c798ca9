/**
 * Notices that a copy has taken the data directory's place while the server still runs on the original, behind a
 * new link or a new mount. Such a copy may lack rows, and after the server's exit nothing would tell it from the
 * member's data: PostgreSQL writes its control file by its absolute path, so even the copy's shows a clean stop.
 * So the copy's marker file records what it is, and it counts as unknown data.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { COPIED_WHILE_RUNNING, HAS_RUN_SINCE_COPY } from "../../cluster/members/data-copy.ts";
import { markDataDirectory, readMarker } from "../../postgres/data-directory.ts";
import { type DirectoryId, directoryId, workingDirectoryOf } from "../../system/own-processes.ts";
import type { StatePaths } from "../state-directory.ts";

export class RunningCopyWatch {
  readonly #paths: Pick<StatePaths, "configuredDirectory" | "dataDirectory">;
  /** The running postmaster, and the directory in which it works. Null until it was seen in the data directory. */
  #server: { readonly pid: number; readonly directory: DirectoryId } | null = null;

  constructor(paths: Pick<StatePaths, "configuredDirectory" | "dataDirectory">) {
    this.#paths = paths;
  }

  /**
   * Marks the directory at the configured path if the server with this pid runs in another one.
   * @returns `displaced` if the supervisor's own path does not lead to the server's directory any more.
   * @throws errors of the file system.
   */
  check(pid: number | null): "displaced" | "in-place" {
    if (pid === null) return "in-place";
    const directory = workingDirectoryOf(pid);
    // A postmaster that has just been started has not changed its working directory yet.
    const isKnown = this.#server?.pid === pid || directory === directoryId(this.#paths.dataDirectory);
    if (directory === null || !isKnown) return "in-place";
    this.#server = { pid, directory };
    this.#markCopy(directory);
    return this.#isDisplaced(directory) ? "displaced" : "in-place";
  }

  /** Makes the last check for a server that has just exited. @throws errors of the file system. */
  checkAfterExit(): void {
    const server = this.#server;
    this.forgetServer();
    if (server !== null) this.#markCopy(server.directory);
  }

  /** Checks whether the server with this pid works in another directory than the one at the supervisor's path. */
  worksElsewhere(pid: number | null): boolean {
    const directory = pid === null ? null : workingDirectoryOf(pid);
    return directory !== null && this.#isDisplaced(directory);
  }

  forgetServer(): void {
    this.#server = null;
  }

  #isDisplaced(serverDirectory: DirectoryId): boolean {
    return (directoryId(this.#paths.dataDirectory) ?? serverDirectory) !== serverDirectory;
  }

  #markCopy(serverDirectory: DirectoryId): void {
    const { configuredDirectory: copy } = this.#paths;
    const marker = directoryId(copy) === serverDirectory ? null : readMarker(copy);
    if (marker === null || marker.foundBy !== undefined) return;
    // A base backup is sound, and the data's record shows whether it has all WAL. But the record of a displaced
    // server stands still.
    const isBackup = existsSync(join(copy, "backup_label"));
    if (isBackup && !this.#isDisplaced(serverDirectory)) return;
    const { clusterId, ...otherFields } = marker;
    const foundBy = isBackup ? HAS_RUN_SINCE_COPY : COPIED_WHILE_RUNNING;
    markDataDirectory(copy, clusterId, { ...otherFields, foundBy });
  }
}
