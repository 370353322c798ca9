/**
 * Detects, without a login, whether any client has tried to connect. A postmaster sleeps until a client
 * connects or a child exits, and the kernel counts each time that it goes to sleep
 * (`voluntary_ctxt_switches`). So while that count is unchanged since a successful login, no client has been
 * refused.
 */
import type { Clock } from "../../base/clock.ts";
import { nullOnError } from "../../base/on-error.ts";
import { readProcess } from "../../system/own-processes.ts";

/** After this time, the session of the member's test login has exited, and the postmaster has reaped it. */
const REAP_WAIT_MS = 100;
/**
 * Matches the kernel function (`wchan`) in which a postmaster waits for clients. The value is empty or `0` if
 * the kernel does not show the function.
 */
const IDLE_WCHAN_PATTERN = /^0?$|select|poll/;

export class PostmasterWakeDetector {
  readonly #clock: Clock;
  #backend: { readonly pid: number; readonly parent: number } | null = null;
  /**
   * The result of `sleepIdOf` just after the last test login. Null if the postmaster was not waiting for
   * clients then.
   */
  #sleepIdAfterLogin: string | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Checks whether the postmaster has woken since the last test login. Also returns true if that cannot be
   * determined.
   * @param backendPid the process of any session, whose parent is the postmaster.
   */
  hasWoken(backendPid: number): boolean {
    if (this.#backend?.pid !== backendPid || this.#backend.parent === 0)
      this.#backend = {
        pid: backendPid,
        parent: Number(/^PPid:\s+(\d+)/m.exec(readProcFile(backendPid, "status"))?.[1] ?? 0),
      };
    return this.#sleepIdAfterLogin === null || this.#sleepIdAfterLogin !== sleepIdOf(this.#backend.parent);
  }

  /** Records the postmaster's sleep count after a test login that has just succeeded. */
  async recordLogin(): Promise<void> {
    await this.#clock.sleep(REAP_WAIT_MS);
    const pid = this.#backend?.parent ?? 0;
    // The count is read before `wchan`, so that a postmaster that has started to hang in between is not taken
    // for asleep.
    const sleepId = sleepIdOf(pid);
    this.#sleepIdAfterLogin = IDLE_WCHAN_PATTERN.test(readProcFile(pid, "wchan")) ? sleepId : null;
  }
}

/** Returns a text that identifies the present sleep of a process, or null if the process is not sleeping. */
function sleepIdOf(pid: number): string | null {
  const switchCount = /^State:\s+S.*^voluntary_ctxt_switches:\s+(\d+)/ms.exec(
    readProcFile(pid, "status"),
  )?.[1];
  return switchCount === undefined ? null : `${pid} ${switchCount}`;
}

/**
 * Reads a file under `/proc`. Returns an empty text if that fails, as when this process has no free file
 * descriptor. Such a failure is no evidence about the server, and the next test login will show its state.
 */
function readProcFile(pid: number, file: "status" | "wchan"): string {
  return nullOnError(() => readProcess(pid, file)) ?? "";
}
