/**
 * An alarm that keeps counting while the host is suspended. The runtime's timers stop during a suspension,
 * but a lease continues to run out.
 */
import { openAlarm, setAlarm } from "./libc.ts";

/**
 * A wait up to this length uses only the runtime's timer. If the kernel's alarm is unavailable, longer waits
 * are cut to this length.
 */
const SHORT_MS = 100;

/**
 * Calls its callback by the host's `CLOCK_BOOTTIME`, and so at once after a suspension in which the time has
 * passed. The call may come early, or twice, so the callback must check the time.
 */
export class HostAlarm {
  readonly #ring: () => void;
  #timer: Timer | undefined;
  #kernel: { readonly fd: number; socket?: Bun.Socket } | null = null;
  #isRefused = false;

  constructor(ring: () => void) {
    this.#ring = ring;
  }

  /** Sets the alarm, and replaces any earlier setting. */
  setIn(delayMs: number): void {
    clearTimeout(this.#timer);
    if (delayMs > SHORT_MS && !this.#isRefused) this.#kernel ??= this.#open();
    const isSet = this.#kernel !== null && setAlarm(this.#kernel.fd, delayMs > SHORT_MS ? delayMs : 0);
    this.#timer = setTimeout(this.#ring, isSet ? delayMs : Math.min(delayMs, SHORT_MS));
  }

  clear(): void {
    const kernel = this.#kernel;
    clearTimeout(this.#timer);
    this.#kernel = null;
    kernel?.socket?.close();
  }

  /**
   * Opens the kernel's alarm. As in `process-end.ts`, the descriptor is given to the runtime as a socket, and
   * the runtime closes it when it becomes readable.
   */
  #open(): { readonly fd: number } | null {
    const fd = openAlarm();
    if (fd === null) return null;
    const kernel: { readonly fd: number; socket?: Bun.Socket } = { fd };
    const close = (): void => {
      if (this.#kernel !== kernel) return;
      this.#kernel = null;
      this.#ring();
    };
    const options = { fd, socket: { data: () => undefined, close } };
    Bun.connect(options as unknown as Bun.UnixSocketOptions).then(
      (socket) => {
        kernel.socket = socket;
        if (this.#kernel !== kernel) socket.close();
      },
      () => {
        this.#isRefused = true;
        close();
      },
    );
    return kernel;
  }
}
