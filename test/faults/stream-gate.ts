/**
 * Lets a WAL sender send up to a chosen position and no further. A signal at the right moment would be luck, so the sender is traced, and
 * runs from one system call to the next. Its process title says where its newest message ends before the first byte of it is sent.
 *
 * @see `XLogSendPhysical` in walsender.c
 */

import { dlopen, FFIType, ptr } from "bun:ffi";
import { readFileSync } from "node:fs";
import { parseLsn } from "../../src/base/lsn.ts";

/** A sender that is behind sends messages of this size, and ends each at the end of a page (`MAX_SEND_SIZE`). */
export const MESSAGE_BYTES = 128 * 1024;

const PTRACE = { detach: 17, syscall: 24, seize: 0x4206, interrupt: 0x4207 } as const;
/** `PTRACE_O_TRACESYSGOOD`: a stop at a system call has a number that no signal has. */
const MARK_SYSTEM_CALLS = 1;
const SYSTEM_CALL_STOP = 0x85;
/** `__WALL`: `waitpid` also waits for a process that is no child. */
const ANY_PROCESS = 0x4000_0000;

const { symbols: libc } = dlopen("libc.so.6", {
  ptrace: { args: [FFIType.i32, FFIType.i32, FFIType.u64, FFIType.u64], returns: FFIType.i64_fast },
  waitpid: { args: [FFIType.i32, FFIType.ptr, FFIType.i32], returns: FFIType.i32 },
});

/** Where the newest message of a WAL sender ends. Null for a process that has ended, or that streams no physical WAL. */
export function sentBy(pid: number): number | null {
  try {
    const title = readFileSync(`/proc/${pid}/cmdline`, "utf8");
    const lsn = parseLsn(/: walsender .* streaming ([0-9A-F/]+)/.exec(title)?.[1] ?? "");
    return lsn.ok ? lsn.value : null;
  } catch (error) {
    const code = error instanceof Error && "code" in error ? error.code : null;
    if (code !== "ENOENT" && code !== "ESRCH") throw error;
    return null;
  }
}

export class StreamGate {
  readonly #pid: number;
  /** The signal that the sender was about to get when it stopped, or 0. It gets it when it goes on. */
  #signal = 0;
  #isTraced = true;

  /** The sender stands still from here on. @throws {Error} if it cannot be traced. */
  constructor(pid: number) {
    this.#pid = pid;
    if (libc.ptrace(PTRACE.seize, pid, 0, MARK_SYSTEM_CALLS) !== 0)
      throw new Error(`the WAL sender ${pid} cannot be traced`);
    libc.ptrace(PTRACE.interrupt, pid, 0, 0);
    this.#awaitStop();
  }

  /** The primary must have flushed WAL beyond `lsn`: the sender stops when it has prepared the first message that ends there. */
  async sendUpTo(lsn: number): Promise<void> {
    let before = sentBy(this.#pid);
    for (let sent = before; this.#isTraced && sent !== null && sent <= lsn; sent = sentBy(this.#pid)) {
      if (sent !== before) await Bun.sleep(0);
      before = sent;
      libc.ptrace(PTRACE.syscall, this.#pid, 0, this.#signal);
      this.#awaitStop();
    }
  }

  /** The sender runs freely again. */
  open(): void {
    if (!this.#isTraced) return;
    this.#isTraced = false;
    // A sender that was killed meanwhile stays a zombie until its tracer has waited for it.
    if (libc.ptrace(PTRACE.detach, this.#pid, 0, this.#signal) !== 0) this.#awaitStop();
  }

  #awaitStop(): void {
    const status = new Int32Array(1);
    // `waitpid` also fails when this process gets a signal.
    while (libc.waitpid(this.#pid, ptr(status), ANY_PROCESS) < 0 && sentBy(this.#pid) !== null);
    const [word = 0] = status;
    const [isStopped, signal, event] = [(word & 0xff) === 0x7f, (word >> 8) & 0xff, word >> 16];
    this.#isTraced &&= isStopped;
    this.#signal = event === 0 && signal !== SYSTEM_CALL_STOP ? signal : 0;
  }
}
