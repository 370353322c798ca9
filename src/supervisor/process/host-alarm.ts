/**
 * An alarm that keeps counting while the host is suspended. The runtime's timers stop during a suspension,
 * but a lease continues to run out.
 */
import { openAlarm, setAlarm } from "./libc.ts";

/**
 * A wait up to this length uses only the runtime's timer. If the kernel's alarm is unavailable, longer waits
 * are cut to this length.
 */
const SHORT_WAIT_MS_MAX = 100;

/**
 * Calls its callback at a time that is measured by the host's `CLOCK_BOOTTIME`. If that time passes while the
 * host is suspended, the call comes as soon as the host resumes. The call may come early, or twice, so the
 * callback must check the time.
 */
export class HostAlarm {
  readonly #onAlarm: () => void;
  #timer: Timer | undefined;
  #kernelAlarm: { readonly fd: number; socket?: Bun.Socket } | null = null;
  #isKernelAlarmUnusable = false;

  constructor(onAlarm: () => void) {
    this.#onAlarm = onAlarm;
  }

  /** Sets the alarm, and replaces any earlier setting. */
  setIn(delayMs: number): void {
    clearTimeout(this.#timer);
    if (delayMs > SHORT_WAIT_MS_MAX && !this.#isKernelAlarmUnusable)
      this.#kernelAlarm ??= this.#openKernelAlarm();
    const isSet =
      this.#kernelAlarm !== null && setAlarm(this.#kernelAlarm.fd, delayMs > SHORT_WAIT_MS_MAX ? delayMs : 0);
    this.#timer = setTimeout(this.#onAlarm, isSet ? delayMs : Math.min(delayMs, SHORT_WAIT_MS_MAX));
  }

  clear(): void {
    const kernelAlarm = this.#kernelAlarm;
    clearTimeout(this.#timer);
    this.#kernelAlarm = null;
    kernelAlarm?.socket?.close();
  }

  /**
   * Opens the kernel's alarm. As in `process-exit.ts`, the descriptor is given to the runtime as a socket,
   * and the runtime closes it when it becomes readable.
   */
  #openKernelAlarm(): { readonly fd: number } | null {
    const fd = openAlarm();
    if (fd === null) return null;
    const kernelAlarm: { readonly fd: number; socket?: Bun.Socket } = { fd };
    const close = (): void => {
      if (this.#kernelAlarm !== kernelAlarm) return;
      this.#kernelAlarm = null;
      this.#onAlarm();
    };
    const options = { fd, socket: { data: () => undefined, close } };
    Bun.connect(options as unknown as Bun.UnixSocketOptions).then(
      (socket) => {
        kernelAlarm.socket = socket;
        if (this.#kernelAlarm !== kernelAlarm) socket.close();
      },
      () => {
        this.#isKernelAlarmUnusable = true;
        close();
      },
    );
    return kernelAlarm;
  }
}
