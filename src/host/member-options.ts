/** The options of a member's process, and the error that is thrown if the member cannot start. */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { MemberConfig } from "../config/config.ts";

export interface MemberProcessOptions {
  readonly config: MemberConfig;
  /** The file from which `config` was loaded. Null or absent for the default file. */
  readonly configPath?: string | null;
  /** Returns the latest lines of `log`. Absent if the process does not retain them. */
  readonly recentLog?: () => string;
  /**
   * The command with which this program starts itself: `[path of the binary]`, or bun with the entry file.
   */
  readonly selfCommand: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly version: string;
  /** Version and commit of this binary. */
  readonly release: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Called after a fatal error. The process must exit with this code, and must not write any more data. */
  readonly onFatal: (exitCode: number, message: string) => void;
  /** Called once the API answers, while the control plane may still be starting. */
  readonly onApiReady?: () => void;
}

/**
 * The error for a start that something outside the program prevents. The message names the cause and the
 * remedy.
 */
export class CannotStart extends Error {
  override readonly name = "CannotStart";
  /** The process's exit code. If null, the default code for a failed start is used. */
  readonly exitCode: number | null;

  constructor(message: string, exitCode: number | null = null) {
    super(message);
    this.exitCode = exitCode;
  }
}
