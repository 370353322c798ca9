/**
 * A temporary standby that replays WAL on the copy of a backup, and is never promoted. It is isolated like
 * the server of a restore, and does not read the archive itself. It takes the WAL files that are put into its
 * *inbox* directory, or streams from the primary under a name that is never a synchronous standby's.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { formatLsn, type Lsn } from "../../base/lsn.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import { recoverySettings } from "../backup/recover-backup.ts";
import { type ReplicationConnection, renderStreamConninfo } from "../conninfo.ts";
import { ensureStandbySignal } from "../data-directory.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import { ScratchServer, type ScratchSettings } from "../scratch-server.ts";

export interface CatchUpStandbyOptions {
  readonly binDirectory: string;
  /** The data directory. It must be a copy, because replay modifies it. */
  readonly dataDirectory: string;
  /** The directory for the server's configuration and socket. */
  readonly workDirectory: string;
  readonly parameters: Parameters;
  /** The primary's timeline. Its history file must be in `pg_wal`. */
  readonly timeline: TimelineId;
  /**
   * The primary from which the server streams, and the LSN at which replay stops. The server shuts down by
   * itself when it has replayed all WAL before that LSN. If null, the server gets WAL only from its inbox.
   */
  readonly goal: { readonly primary: ReplicationConnection; readonly lsn: Lsn } | null;
  readonly signal: AbortSignal;
}

/**
 * The directory from which `restore_command` takes WAL files, relative to the data directory. PostgreSQL
 * ignores unknown directories in `pg_wal`.
 */
export const WAL_INBOX_DIRECTORY = "pg_wal/guacamole-inbox";

const INBOX_MISS_PREFIX = "not in the inbox:";
const TIMELINE_DIGITS = 8;
const ROUTINE_MESSAGES =
  /waiting for WAL|restartpoint|streaming WAL from|restored log file|shut ?down|shutting down/;

export class CatchUpStandby extends ScratchServer {
  #missingSegmentRequests = 0;
  #missingSegment: string | null = null;
  #hasReachedGoal = false;
  #fatalMessage: string | null = null;
  #lastUnusualMessage = "PostgreSQL logged no reason";

  constructor(options: CatchUpStandbyOptions) {
    const { binDirectory, dataDirectory, workDirectory, parameters, signal } = options;
    for (const name of ["postmaster.pid", "recovery.signal", "promote"])
      rmSync(join(dataDirectory, name), { force: true });
    ensureStandbySignal(dataDirectory);
    const lines = [
      `include_if_exists ${quoteSetting(join(dataDirectory, "postgresql.conf"))}`,
      ...Object.entries(parameters).map(([name, value]) => `${name} = ${quoteSetting(value)}`),
    ];
    super({
      ...{ binDirectory, dataDirectory, workDirectory, signal },
      name: "replay",
      configuration: `${lines.join("\n")}\n`,
      settings: settingsOf(options),
      onErrorLine: (line) => this.#parseLogLine(line),
    });
  }

  get hasReachedGoal(): boolean {
    return this.#hasReachedGoal;
  }

  /**
   * The furthest WAL segment that the server has requested and not found in its inbox. Null if there is none.
   */
  get missingSegment(): string | null {
    return this.#missingSegment;
  }

  /**
   * How often the server has requested the same missing segment since it last made progress, or since the
   * count was reset. A standby never gives up, but keeps requesting WAL that it cannot get or use.
   */
  get missingSegmentRequests(): number {
    return this.#missingSegmentRequests;
  }

  /** Why the server has exited or is stuck, according to its log. */
  get problem(): string {
    if (this.#fatalMessage?.includes('"pg_tblspc/') === true)
      return "a tablespace was created after the backup";
    return this.#fatalMessage ?? this.#lastUnusualMessage;
  }

  /**
   * Resets the count of requests for a missing segment, because until this call the server may only have been
   * waiting for its inbox to be filled.
   */
  resetMissingSegmentRequests(): void {
    this.#missingSegmentRequests = 0;
  }

  #parseLogLine(line: string): void {
    const missedSegment = line.startsWith(INBOX_MISS_PREFIX) ? /[0-9A-F]{24}$/.exec(line)?.[0] : undefined;
    // The server tries its inbox first, even for files that are already in `pg_wal`. So only the furthest
    // missing segment is tracked.
    if (
      missedSegment !== undefined &&
      missedSegment.slice(TIMELINE_DIGITS) > (this.#missingSegment ?? "").slice(TIMELINE_DIGITS)
    ) {
      this.#missingSegment = missedSegment;
      this.#missingSegmentRequests = 0;
    } else if (missedSegment !== undefined && missedSegment === this.#missingSegment)
      this.#missingSegmentRequests += 1;
    const [, level, message] = /\b(LOG|FATAL|PANIC): {2}(.*)/.exec(line) ?? [];
    if (message === undefined) return;
    if (message.startsWith("restored log file")) this.#missingSegmentRequests = 0;
    if (message.startsWith("recovery stopping before")) this.#hasReachedGoal = true;
    if (level !== "LOG") this.#fatalMessage = message;
    else if (!ROUTINE_MESSAGES.test(message)) this.#lastUnusualMessage = message;
  }
}

function settingsOf({ timeline, goal }: CatchUpStandbyOptions): ScratchSettings {
  const target =
    goal === null
      ? ({ kind: "latest", value: "" } as const)
      : ({ kind: "lsn", value: formatLsn(goal.lsn) } as const);
  return {
    ...recoverySettings({ target, timeline: String(timeline) }),
    restore_command: `mv ${WAL_INBOX_DIRECTORY}/%f %p 2>/dev/null || { echo '${INBOX_MISS_PREFIX} %f' >&2; false; }`,
    primary_conninfo: goal === null ? "" : renderStreamConninfo(goal.primary),
    primary_slot_name: "",
    recovery_target_action: "shutdown",
    recovery_target_inclusive: "off",
    wal_retrieve_retry_interval: goal === null ? "100ms" : "300ms",
    // These two settings make the server remove replayed WAL soon.
    checkpoint_completion_target: "0",
    wal_keep_size: "0",
    // The port only appears in the name of the Unix socket, whose path must be short.
    port: "1",
  };
}
