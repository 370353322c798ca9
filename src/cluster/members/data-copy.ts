/**
 * Decides whether a member may change to a new `[postgres] data-dir` that holds a copy of its data.
 *
 * A file copy of a running server has table files from before its last checkpoint. PostgreSQL starts on it
 * without an error, and never replays the rows that those files lack. Only the old directory can reveal that.
 */
import { comparePositions, type Position } from "../../base/lsn.ts";

/** Why a copy is not the member's data, as a clause in which "it" is the copy. */
export const COPIED_WHILE_RUNNING = "it was copied while PostgreSQL was running";
export const HAS_RUN_SINCE_COPY = "PostgreSQL has run since it was copied";

/** What a data directory's control file and processes show. */
export interface DataDirectoryFacts {
  /** The contents of the control file. */
  readonly control: string;
  /** The redo position of the latest checkpoint. */
  readonly redo: Position;
  /** Whether the control file is that of a clean shutdown. */
  readonly isShutDown: boolean;
  readonly isRunning: boolean;
}

/**
 * `torn` is a copy of a running server, which only copying again can repair. `outdated` differs from the
 * stopped old directory in another way, and may be a copy that is still in progress. `continued` has run
 * since it was copied, so the old directory is no evidence about it.
 */
export type CopyVerdict =
  { readonly kind: "same" | "continued" } | { readonly kind: "torn" | "outdated"; readonly why: string };

/**
 * @param findOutdatedFile returns a file of which the copy lacks the latest version, or null. It is called
 * last, because it inspects every table file.
 */
export function judgeCopy(
  old: DataDirectoryFacts,
  copy: DataDirectoryFacts,
  findOutdatedFile: () => string | null,
): CopyVerdict {
  if (copy.isRunning || comparePositions(copy.redo, old.redo) > 0) return { kind: "continued" };
  // A server that has crashed leaves the control file of a running one, so an equal file is no evidence.
  if (!copy.isShutDown && (old.isRunning || copy.control !== old.control))
    return { kind: "torn", why: COPIED_WHILE_RUNNING };
  if (old.isRunning || comparePositions(copy.redo, old.redo) < 0)
    return { kind: "outdated", why: HAS_RUN_SINCE_COPY };
  const file = findOutdatedFile();
  return file === null ? { kind: "same" } : { kind: "outdated", why: `its ${file} is missing or outdated` };
}
