/**
 * A server that replays WAL on the copy of a backup, and is never promoted. It is sealed off as that of a restore, and does not read the
 * archive: it takes the files that are put into its inbox, or streams from the primary under a name that acknowledges nothing.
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

export interface SealedStandbyOptions {
  readonly binDirectory: string;
  /** A copy: it is changed. */
  readonly dataDirectory: string;
  /** For its configuration and its socket. */
  readonly workDirectory: string;
  readonly parameters: Parameters;
  /** The primary's. Its history file is in `pg_wal`. */
  readonly timeline: TimelineId;
  /** It streams from there, and ends by itself when it has replayed all before this position. Null: it has only its inbox. */
  readonly goal: { readonly primary: ReplicationConnection; readonly lsn: Lsn } | null;
  readonly signal: AbortSignal;
}

/** In the data directory. PostgreSQL leaves directories in `pg_wal` alone. */
export const INBOX = "pg_wal/guacamole-inbox";

const MISSED = "not in the inbox:";
const TIMELINE_DIGITS = 8;
const ROUTINE = /waiting for WAL|restartpoint|streaming WAL from|restored log file|shut ?down|shutting down/;

export class SealedStandby extends ScratchServer {
  #misses = 0;
  #wantedWal: string | null = null;
  #hasReachedGoal = false;
  #fatal: string | null = null;
  #lastWords = "PostgreSQL logged no reason";

  constructor(options: SealedStandbyOptions) {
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
      onErrorLine: (line) => this.#read(line),
    });
  }

  get hasReachedGoal(): boolean {
    return this.#hasReachedGoal;
  }

  /** The furthest WAL file that it has not found in its inbox. Null: none. */
  get wantedWal(): string | null {
    return this.#wantedWal;
  }

  /**
   * How often it has looked for WAL since it got further, or since `expectProgress`. A standby never gives up: at WAL that it cannot get
   * or use it looks again and again.
   */
  get misses(): number {
    return this.#misses;
  }

  /** Why it has ended or is stuck, in its own words. */
  get problem(): string {
    if (this.#fatal?.includes('"pg_tblspc/') === true) return "a tablespace was created after the backup";
    return this.#fatal ?? this.#lastWords;
  }

  /** Until now it may have waited for its inbox. */
  expectProgress(): void {
    this.#misses = 0;
  }

  #read(line: string): void {
    const missed = line.startsWith(MISSED) ? /[0-9A-F]{24}$/.exec(line)?.[0] : undefined;
    // It looks into its inbox first, also for the files that it has.
    if (
      missed !== undefined &&
      missed.slice(TIMELINE_DIGITS) > (this.#wantedWal ?? "").slice(TIMELINE_DIGITS)
    ) {
      this.#wantedWal = missed;
      this.#misses = 0;
    } else if (missed !== undefined && missed === this.#wantedWal) this.#misses += 1;
    const [, level, words] = /\b(LOG|FATAL|PANIC): {2}(.*)/.exec(line) ?? [];
    if (words === undefined) return;
    if (words.startsWith("restored log file")) this.#misses = 0;
    if (words.startsWith("recovery stopping before")) this.#hasReachedGoal = true;
    if (level !== "LOG") this.#fatal = words;
    else if (!ROUTINE.test(words)) this.#lastWords = words;
  }
}

function settingsOf({ timeline, goal }: SealedStandbyOptions): ScratchSettings {
  const target =
    goal === null
      ? ({ kind: "latest", value: "" } as const)
      : ({ kind: "lsn", value: formatLsn(goal.lsn) } as const);
  return {
    ...recoverySettings({ target, timeline: String(timeline) }),
    restore_command: `mv ${INBOX}/%f %p 2>/dev/null || { echo '${MISSED} %f' >&2; false; }`,
    primary_conninfo: goal === null ? "" : renderStreamConninfo(goal.primary),
    primary_slot_name: "",
    recovery_target_action: "shutdown",
    recovery_target_inclusive: "off",
    wal_retrieve_retry_interval: goal === null ? "100ms" : "300ms",
    // Replayed WAL is removed soon.
    checkpoint_completion_target: "0",
    wal_keep_size: "0",
    // It only names the socket, whose path must be short.
    port: "1",
  };
}
