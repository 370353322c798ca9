/** A shell that undoes what a supervisor has done to PgBouncer, if that supervisor dies or hangs. */
import { childOf, killGroup, type StartedProcess } from "../../system/own-processes.ts";
import { startDaemon } from "../../system/program.ts";
import { isSameProcess } from "../process/process-table.ts";

/**
 * Each beat is the number of seconds within which the next one is due. Field 22 of `stat` is the start time, so no later process with that
 * id gets the signals (A6).
 */
const SCRIPT = `pid=$1 started=$2 signals=$3 within=5
while within=$(timeout $within head -c 1) && [ -n "$within" ]; do :; done
read -r stat < /proc/$pid/stat && set -- \${stat##*) } && [ "\${20}" = "$started" ] && for each in $signals; do kill -$each $pid; done`;

/** `HUP` has PgBouncer read its file again, which undoes a `SET`. With `USR2` it goes on after a pause. */
const SIGNALS = { pause: "HUP USR2", limits: "HUP" };

export class DeadMan {
  readonly #shell: StartedProcess | null;
  readonly #input: Bun.FileSink;
  #hasEnded = false;

  constructor(undoes: keyof typeof SIGNALS, { pid, startTicks }: StartedProcess) {
    const command = [
      "/bin/sh",
      "-c",
      SCRIPT,
      `guacamole-${undoes}`,
      `${pid}`,
      `${startTicks}`,
      SIGNALS[undoes],
    ];
    const shell = startDaemon(command, {
      input: "pipe",
      output: "ignore",
      directory: "/",
      environment: { PATH: "/usr/bin:/bin" },
    });
    [this.#shell, this.#input] = [childOf(shell.pid), shell.stdin];
  }

  get isWatching(): boolean {
    return !this.#hasEnded && this.#shell !== null && isSameProcess(this.#shell.pid, this.#shell.startTicks);
  }

  /** @param withinSeconds 0: no beat is due, and only the end of this process counts. */
  beat(withinSeconds: 0 | 5): void {
    this.#send(() => this.#input.write(String(withinSeconds)));
  }

  dismiss(): void {
    if (this.#shell !== null) killGroup(this.#shell);
    // `timeout` has a process group of its own.
    this.#send(() => this.#input.end());
    this.#hasEnded = true;
  }

  #send(write: () => unknown): void {
    if (this.#hasEnded) return;
    Promise.try(write).catch(() => {
      this.#hasEnded = true;
    });
  }
}
