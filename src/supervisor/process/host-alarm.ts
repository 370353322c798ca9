/** The runtime's timers stand still while the host is suspended, and a lease does not. */
import { openAlarm, setAlarm } from "./libc.ts";

/** A shorter wait is left to the runtime. Where the kernel's alarm cannot be had, no wait is longer. */
const SHORT_MS = 100;

/** Rings by the host's own time, also at once after a suspension. It may ring early, or twice: whoever is woken looks at the time. */
export class HostAlarm {
  readonly #ring: () => void;
  #timer: Timer | undefined;
  #kernel: { readonly fd: number; socket?: Bun.Socket } | null = null;
  #isRefused = false;

  constructor(ring: () => void) {
    this.#ring = ring;
  }

  /** Replaces what was set before. */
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

  /** As in `process-end.ts`: the runtime takes the descriptor for a socket, and closes it when it becomes readable. */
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
