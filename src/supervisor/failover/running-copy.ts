/**
 * Notices that a copy has taken the data directory's place while the server still runs on the original, behind a
 * new link or a new mount. Such a copy may lack rows, and after the server's exit nothing would tell it from the
 * data of a crashed server. So its marker file records what it is, and it counts as unknown data.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { COPIED_WHILE_RUNNING } from "../../cluster/members/data-copy.ts";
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
    const [ownDirectory, directory] = [directoryId(this.#paths.dataDirectory), workingDirectoryOf(pid)];
    // A postmaster that has just been started has not changed its working directory yet.
    const isKnown = this.#server?.pid === pid || directory === ownDirectory;
    if (directory === null || !isKnown) return "in-place";
    this.#server = { pid, directory };
    this.#markCopy();
    return (ownDirectory ?? directory) === directory ? "in-place" : "displaced";
  }

  /** Makes the last check for a server that has just exited. @throws errors of the file system. */
  checkAfterExit(): void {
    try {
      this.#markCopy();
    } finally {
      this.#server = null;
    }
  }

  #markCopy(): void {
    const { configuredDirectory: copy } = this.#paths;
    if (this.#server === null || directoryId(copy) === this.#server.directory) return;
    // A base backup of a running server is sound, because PostgreSQL replays the WAL from the backup's start.
    const marker = existsSync(join(copy, "backup_label")) ? null : readMarker(copy);
    if (marker === null || marker.foundBy !== undefined) return;
    const { clusterId, ...otherFields } = marker;
    markDataDirectory(copy, clusterId, { ...otherFields, foundBy: COPIED_WHILE_RUNNING });
  }
}
