/**
 * Whether anybody has tried to log in. A postmaster sleeps until a client connects or a child ends, and the kernel counts each time that it
 * falls asleep. So while the count stands since a login that worked, nobody has been kept out.
 */
import type { Clock } from "../../base/clock.ts";
import { readProcess } from "../../system/own-processes.ts";

/** By then the session of the member's own login has ended, and the postmaster has reaped it. */
const REAPED_MS = 100;
/** Where in the kernel it waits for clients. Empty or `0`: the kernel does not tell. */
const AWAITS_CLIENTS = /^0?$|select|poll/;

export class PostmasterSleep {
  readonly #clock: Clock;
  #child: { readonly pid: number; readonly parent: number } | null = null;
  /** Just after the last login. Null: it did not sleep then. */
  #known: string | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Also true where that cannot be seen. @param backendPid of any session. */
  hasWoken(backendPid: number): boolean {
    if (this.#child?.pid !== backendPid || this.#child.parent === 0)
      this.#child = {
        pid: backendPid,
        parent: Number(/^PPid:\s+(\d+)/m.exec(read(backendPid, "status"))?.[1] ?? 0),
      };
    return this.#known === null || this.#known !== sleepOf(this.#child.parent);
  }

  /** A login has worked just now. */
  async noteLogin(): Promise<void> {
    await this.#clock.sleep(REAPED_MS);
    const pid = this.#child?.parent ?? 0;
    // In this order: one that hangs by now must not pass for asleep.
    const sleep = sleepOf(pid);
    this.#known = AWAITS_CLIENTS.test(read(pid, "wchan")) ? sleep : null;
  }
}

/** Names its present sleep. Null: it is in none. */
function sleepOf(pid: number): string | null {
  const count = /^State:\s+S.*^voluntary_ctxt_switches:\s+(\d+)/ms.exec(read(pid, "status"))?.[1];
  return count === undefined ? null : `${pid} ${count}`;
}

/** Empty: it cannot be read, as when this process has no descriptor left. That says nothing of the server, and a login will tell. */
function read(pid: number, file: "status" | "wchan"): string {
  try {
    return readProcess(pid, file) ?? "";
  } catch {
    return "";
  }
}
