/** The options of a member's process, and the error if it cannot start. */
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { MemberConfig } from "../config/config.ts";

export interface MemberProcessOptions {
  readonly config: MemberConfig;
  /** The file that `config` is from. Null or absent: the usual one. */
  readonly configPath?: string | null;
  /** The latest lines of `log`. Absent: they are not kept. */
  readonly recentLog?: () => string;
  /** How this program starts itself: `[path of the binary]`, or bun with the entry file. */
  readonly selfCommand: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly version: string;
  /** Version and commit of this binary. */
  readonly release: string;
  readonly clock: Clock;
  readonly log: Log;
  /** The process must end with this code. Nothing may be written any more. */
  readonly onFatal: (exitCode: number, message: string) => void;
  /** The API answers. The control plane may still be starting. Absent: nobody needs to know. */
  readonly onUp?: () => void;
}

/** Something outside the program prevents the start. The message says what, and what to do. */
export class CannotStart extends Error {
  override readonly name = "CannotStart";
  /** Null: the usual code for a failed start. */
  readonly exitCode: number | null;

  constructor(message: string, exitCode: number | null = null) {
    super(message);
    this.exitCode = exitCode;
  }
}
