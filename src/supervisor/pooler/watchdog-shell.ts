/**
 * A dead man's switch: a watchdog shell that undoes the supervisor's pause or limits on PgBouncer if the
 * supervisor dies or hangs.
 */
import { killGroup, type StartedProcess, startedProcessOf } from "../../system/own-processes.ts";
import { startDaemon } from "../../system/program.ts";
import { isSameProcess } from "../process/process-table.ts";

/**
 * The shell reads heartbeats from its input, and signals PgBouncer when they stop. Each heartbeat is one
 * digit: the number of seconds within which the next one is due. Field 22 of `/proc/PID/stat` is the start
 * time, which is compared so that no later process with the same id gets the signals (invariant A6).
 */
const WATCHDOG_SCRIPT = `pid=$1 started=$2 signals=$3 within=5
while within=$(timeout $within head -c 1) && [ -n "$within" ]; do :; done
read -r stat < /proc/$pid/stat && set -- \${stat##*) } && [ "\${20}" = "$started" ] && for each in $signals; do kill -$each $pid; done`;

/**
 * The signals that undo each kind of change. `HUP` makes PgBouncer reload its configuration file, which
 * undoes a `SET`. `USR2` makes it resume after a pause.
 */
const UNDO_SIGNALS = { pause: "HUP USR2", limits: "HUP" };

export class WatchdogShell {
  readonly #shell: StartedProcess | null;
  readonly #input: Bun.FileSink;
  #isInputClosed = false;

  constructor(undoes: keyof typeof UNDO_SIGNALS, { pid, startTicks }: StartedProcess) {
    const command = [
      "/bin/sh",
      "-c",
      WATCHDOG_SCRIPT,
      `guacamole-${undoes}`,
      `${pid}`,
      `${startTicks}`,
      UNDO_SIGNALS[undoes],
    ];
    const shell = startDaemon(command, {
      input: "pipe",
      output: "ignore",
      directory: "/",
      environment: { PATH: "/usr/bin:/bin" },
    });
    [this.#shell, this.#input] = [startedProcessOf(shell.pid), shell.stdin];
  }

  get isArmed(): boolean {
    return (
      !this.#isInputClosed && this.#shell !== null && isSameProcess(this.#shell.pid, this.#shell.startTicks)
    );
  }

  /**
   * Sends a heartbeat.
   * @param withinSeconds when the next heartbeat is due. With 0 none is due, and the shell acts only if this
   * process exits.
   */
  sendHeartbeat(withinSeconds: 0 | 5): void {
    this.#send(() => this.#input.write(String(withinSeconds)));
  }

  /** Kills the shell, so that it sends no signal. */
  disarm(): void {
    if (this.#shell !== null) killGroup(this.#shell);
    // Closing the input also stops `timeout`, which has its own process group and so survives the kill.
    this.#send(() => this.#input.end());
    this.#isInputClosed = true;
  }

  #send(write: () => unknown): void {
    if (this.#isInputClosed) return;
    Promise.try(write).catch(() => {
      this.#isInputClosed = true;
    });
  }
}
