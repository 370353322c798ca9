import { dlopen, FFIType, ptr, read } from "bun:ffi";
import { closeSync, readdirSync, readlinkSync } from "node:fs";
import { nullOnError } from "../../base/on-error.ts";

/**
 * The system calls that neither Bun nor Node offers. They provide, among other things, a lock that is
 * released when its holder exits, a handle on a process that is not our child, the reaping of an orphan that
 * became our child, datagrams over a Unix socket, and a view of the kernel's page cache.
 */
const SYMBOLS = {
  flock: { args: [FFIType.i32, FFIType.i32], returns: FFIType.i32 },
  syscall: { args: [FFIType.i64, FFIType.i64, FFIType.i64, FFIType.i64], returns: FFIType.i64 },
  poll: { args: [FFIType.ptr, FFIType.u64, FFIType.i32], returns: FFIType.i32 },
  ioctl: { args: [FFIType.i32, FFIType.u64, FFIType.ptr], returns: FFIType.i32 },
  adjtimex: { args: [FFIType.ptr], returns: FFIType.i32 },
  clock_gettime: { args: [FFIType.i32, FFIType.ptr], returns: FFIType.i32 },
  timerfd_create: { args: [FFIType.i32, FFIType.i32], returns: FFIType.i32 },
  timerfd_settime: { args: [FFIType.i32, FFIType.i32, FFIType.ptr, FFIType.ptr], returns: FFIType.i32 },
  waitpid: { args: [FFIType.i32, FFIType.ptr, FFIType.i32], returns: FFIType.i32 },
  waitid: { args: [FFIType.i32, FFIType.u32, FFIType.ptr, FFIType.i32], returns: FFIType.i32 },
  socket: { args: [FFIType.i32, FFIType.i32, FFIType.i32], returns: FFIType.i32 },
  connect: { args: [FFIType.i32, FFIType.ptr, FFIType.u32], returns: FFIType.i32 },
  setfsuid: { args: [FFIType.u32], returns: FFIType.i32 },
  setsockopt: {
    args: [FFIType.i32, FFIType.i32, FFIType.i32, FFIType.ptr, FFIType.u32],
    returns: FFIType.i32,
  },
  getsockname: { args: [FFIType.i32, FFIType.ptr, FFIType.ptr], returns: FFIType.i32 },
  getpeername: { args: [FFIType.i32, FFIType.ptr, FFIType.ptr], returns: FFIType.i32 },
  shutdown: { args: [FFIType.i32, FFIType.i32], returns: FFIType.i32 },
  recv: { args: [FFIType.i32, FFIType.ptr, FFIType.u64, FFIType.i32], returns: FFIType.i64 },
  send: { args: [FFIType.i32, FFIType.ptr, FFIType.u64, FFIType.i32], returns: FFIType.i64 },
  mmap: {
    args: [FFIType.u64, FFIType.u64, FFIType.i32, FFIType.i32, FFIType.i32, FFIType.i64],
    returns: FFIType.i64,
  },
  mincore: { args: [FFIType.i64, FFIType.u64, FFIType.ptr], returns: FFIType.i32 },
  munmap: { args: [FFIType.i64, FFIType.u64], returns: FFIType.i32 },
  getpagesize: { args: [], returns: FFIType.i32 },
  posix_fadvise: { args: [FFIType.i32, FFIType.i64, FFIType.i64, FFIType.i32], returns: FFIType.i32 },
  __errno_location: { args: [], returns: FFIType.ptr },
} as const;

const LIBRARIES = ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"];

const LOCK_EX = 2;
const LOCK_NB = 4;
/** These two system calls have the same numbers on every architecture. */
const SYS_PIDFD_OPEN = 434;
const SYS_PIDFD_GETFD = 438;
const POLLIN = 1;
const POLLOUT = 4;
const WNOHANG = 1;
/** The flag `__WNOTHREAD` of `waitpid(2)`, which excludes the children of other threads. */
const WNOTHREAD = 0x2000_0000;
const CLOCK_BOOTTIME = 7;

const libc = loadLibc();

function loadLibc(): ReturnType<typeof dlopen<typeof SYMBOLS>> {
  const failures: string[] = [];
  for (const library of LIBRARIES) {
    try {
      return dlopen(library, SYMBOLS);
    } catch (error) {
      failures.push(String(error));
    }
  }
  throw new Error(`the C library could not be loaded: ${failures.join("; ")}`);
}

/** Returns a buffer of `bytes` bytes, whose address is a multiple of `bytes`. */
export function alignedBuffer(bytes: number): Buffer {
  const memory = Buffer.from(new ArrayBuffer(2 * bytes));
  const at = bytes - (ptr(memory) % bytes);
  return memory.subarray(at, at + bytes);
}

/**
 * Takes an exclusive lock, which is released when the file descriptor is closed or the process exits. Returns
 * false if somebody else holds the lock.
 */
export function tryLock(fileDescriptor: number): boolean {
  return libc.symbols.flock(fileDescriptor, LOCK_EX | LOCK_NB) === 0;
}

/**
 * Opens a descriptor for a process (a pidfd), which is not affected by a reuse of the process id. Returns
 * null if there is no such process, or if the kernel is older than 5.3.
 */
export function openProcess(pid: number): number | null {
  const fileDescriptor = Number(libc.symbols.syscall(BigInt(SYS_PIDFD_OPEN), BigInt(pid), 0n, 0n));
  return fileDescriptor >= 0 ? fileDescriptor : null;
}

const pollRequest = new DataView(new ArrayBuffer(8));
const pollPointer = ptr(new Uint8Array(pollRequest.buffer));

/**
 * Checks whether the process behind a descriptor from `openProcess` has exited. The call does not wait, and
 * costs less than a microsecond.
 */
export function hasProcessEnded(fileDescriptor: number): boolean {
  pollRequest.setInt32(0, fileDescriptor, true);
  pollRequest.setInt16(4, POLLIN, true);
  pollRequest.setInt16(6, 0, true);
  return libc.symbols.poll(pollPointer, 1n, 0) === 1;
}

/** Checks whether the reading end of a pipe or a socket is closed. The call does not wait. */
export function hasNoReader(fileDescriptor: number): boolean {
  pollRequest.setInt32(0, fileDescriptor, true);
  // No events are requested, because `poll` always reports errors and hang-ups.
  pollRequest.setInt32(4, 0, true);
  return libc.symbols.poll(pollPointer, 1n, 0) === 1;
}

/**
 * Waits up to `waitMsMax`, and returns true once a write would not block, because the buffer has free space
 * or because the write would fail.
 */
export function isWritable(fileDescriptor: number, waitMsMax: number): boolean {
  pollRequest.setInt32(0, fileDescriptor, true);
  pollRequest.setInt32(4, POLLOUT, true);
  return libc.symbols.poll(pollPointer, 1n, waitMsMax) === 1;
}

const timespec = new BigInt64Array(2);

/**
 * Returns the milliseconds since this host booted, including suspensions (`CLOCK_BOOTTIME`). The value is the
 * same for every process on the host, and setting the wall clock does not change it.
 */
export function hostUptimeMs(): number {
  if (libc.symbols.clock_gettime(CLOCK_BOOTTIME, ptr(timespec)) !== 0)
    throw new Error("this kernel has no CLOCK_BOOTTIME");
  const [seconds = 0n, nanoseconds = 0n] = timespec;
  return Number(seconds) * 1_000 + Number(nanoseconds) / 1e6;
}

const TFD_CLOEXEC = 0o2000000;
const itimerspec = new BigInt64Array(4);

/**
 * Opens a timer descriptor that becomes readable at the time given to `setAlarm`, by the clock of
 * `hostUptimeMs`. Returns null if the kernel provides none.
 */
export function openAlarm(): number | null {
  const fileDescriptor = libc.symbols.timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
  return fileDescriptor >= 0 ? fileDescriptor : null;
}

/**
 * Sets the timer of a descriptor from `openAlarm`.
 * @param delayMs the delay, or 0 to disarm the timer.
 * @returns whether the call succeeded.
 */
export function setAlarm(fileDescriptor: number, delayMs: number): boolean {
  const wholeMs = BigInt(Math.ceil(delayMs));
  itimerspec.set([0n, 0n, wholeMs / 1_000n, (wholeMs % 1_000n) * 1_000_000n]);
  return libc.symbols.timerfd_settime(fileDescriptor, 0, ptr(itimerspec), null) === 0;
}

/**
 * A buffer that is larger than `struct timex`. Filled with zeros, it makes `adjtimex` only read, and set
 * nothing.
 */
const timex = new Uint8Array(512);
const TIME_ERROR = 5;

/**
 * Checks whether a time service keeps this host's clock synchronized (`adjtimex(2)`). Returns null if the
 * kernel refuses the call.
 */
export function isClockKept(): boolean | null {
  const state = libc.symbols.adjtimex(ptr(timex.fill(0)));
  return state < 0 ? null : state !== TIME_ERROR;
}

const ioctlValue = new Int32Array(1);

/**
 * Calls an `ioctl` that takes and returns one integer. Returns null if the call fails, as when the open file
 * does not support the request.
 */
export function ioctlInteger(fileDescriptor: number, request: number, value: number): number | null {
  ioctlValue[0] = value;
  const isDone = libc.symbols.ioctl(fileDescriptor, BigInt(request), ptr(ioctlValue)) === 0;
  return isDone ? (ioctlValue[0] ?? null) : null;
}

/**
 * Reaps a child that has exited, which removes its entry from the process table. Returns false if the process
 * still runs, or is no child of this thread.
 */
export function buryChild(pid: number): boolean {
  return libc.symbols.waitpid(pid, null, WNOHANG | WNOTHREAD) === pid;
}

const P_ALL = 0;
const WEXITED = 4;
const WNOWAIT = 0x0100_0000;
const siginfo = new Int32Array(32);

/**
 * Checks whether this thread has a child that `buryChild` could reap. The check reaps nothing, and saves a
 * scan of the whole process table.
 */
export function hasZombieChild(): boolean {
  const found = libc.symbols.waitid(P_ALL, 0, ptr(siginfo.fill(0)), WEXITED | WNOHANG | WNOWAIT | WNOTHREAD);
  return found === 0 && siginfo[0] !== 0;
}

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;
/** These error numbers are the same on every architecture that guacamole is built for. */
const ENOENT = 2;
const EAGAIN = 11;
const EACCES = 13;
const ENOBUFS = 105;
const ECONNREFUSED = 111;
const EMSGSIZE = 90;
const EPROTOTYPE = 91;
const ERRNO_TEXTS: Readonly<Record<number, string>> = {
  [ENOENT]: "the socket does not exist",
  [EACCES]: "this user may not write to it",
  [EMSGSIZE]: "the message is too long for it",
  [EPROTOTYPE]: "it is not a datagram socket",
  [ECONNREFUSED]: "nothing is listening on it",
};

/**
 * Opens a descriptor that sends datagrams to the Unix socket at `path`, where `@NAME` means an abstract
 * socket. If that fails, the result is a text with the reason.
 */
export function openDatagram(path: string): number | string {
  const file = libc.symbols.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (file < 0) return formatErrno();
  const name = Buffer.from(path.startsWith("@") ? `\0${path.slice(1)}` : `${path}\0`);
  const address = Buffer.alloc(2 + name.byteLength);
  address.writeUInt16LE(AF_UNIX, 0);
  name.copy(address, 2);
  if (libc.symbols.connect(file, ptr(address), address.byteLength) === 0) return file;
  const why = formatErrno();
  closeSync(file);
  return why;
}

/**
 * Sends a datagram without waiting.
 * @returns `sent`; or `full` if nothing was sent because the reader is slow; or a text with another reason
 * why nothing was sent.
 */
export function sendDatagram(fileDescriptor: number, bytes: Uint8Array): "sent" | "full" | string {
  const flags = MSG_DONTWAIT | MSG_NOSIGNAL;
  const sent = libc.symbols.send(fileDescriptor, ptr(bytes), BigInt(bytes.byteLength), flags);
  if (Number(sent) === bytes.byteLength) return "sent";
  const code = errorNumber();
  return code === EAGAIN || code === ENOBUFS ? "full" : formatErrno(code);
}

/**
 * Runs `create` so that the files that it creates on this thread belong to another system user. Only root may
 * do this.
 *
 * @see https://man7.org/linux/man-pages/man2/setfsuid.2.html
 */
export function createAs<Created>(userId: number, create: () => Created): Created {
  const before = libc.symbols.setfsuid(userId);
  try {
    return create();
  } finally {
    libc.symbols.setfsuid(before);
  }
}

const SOL_SOCKET = 1;
const SO_ATTACH_REUSEPORT_CBPF = 51;
/** The instruction "return a constant" in BPF, the kernel's filter language. */
const BPF_RET_K = 0x06;

/**
 * Directs all new connections on this process's shared ports (`SO_REUSEPORT`) to the listener at `index`,
 * counted in the order in which the listeners were opened. If a port has fewer listeners, any of them gets a
 * connection.
 *
 * The runtime does not reveal on which descriptor a server listens, so the option is set on all sockets. The
 * kernel refuses it for those that share no port.
 *
 * @see https://man7.org/linux/man-pages/man7/socket.7.html (`SO_ATTACH_REUSEPORT_CBPF`)
 */
export function routeConnectionsToListener(index: number): void {
  const instruction = Buffer.alloc(8);
  instruction.writeUInt16LE(BPF_RET_K, 0);
  instruction.writeUInt32LE(index, 4);
  const program = Buffer.alloc(16);
  program.writeUInt16LE(1, 0);
  program.writeBigUInt64LE(BigInt(ptr(instruction)), 8);
  for (const file of readdirSync("/proc/self/fd").map(Number)) {
    if (!isSocket(file)) continue;
    libc.symbols.setsockopt(file, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, ptr(program), program.byteLength);
  }
}

function isSocket(file: number): boolean {
  // The descriptor with which `/proc/self/fd` was listed is closed by now.
  return nullOnError(() => readlinkSync(`/proc/self/fd/${file}`))?.startsWith("socket:") ?? false;
}

const AF_INET = 2;
const AF_INET6 = 10;
const SHUT_WR = 1;
const SHUT_RDWR = 2;
/** A buffer that is larger than `struct sockaddr_in6`. */
const socketAddress = Buffer.alloc(128);
const socketAddressLength = new Uint32Array(1);

export interface TcpConnection {
  readonly localPort: number;
  /**
   * The client's address in hexadecimal. For IPv6 it has only the first 64 bits, because one host can have
   * all addresses with that prefix.
   */
  readonly client: string;
}

/** Returns the TCP connection behind a descriptor, or null if the descriptor is no TCP connection. */
export function tcpConnection(file: number): TcpConnection | null {
  if (!readSocketAddress("getsockname", file)) return null;
  const localPort = socketAddress.readUInt16BE(2);
  if (!readSocketAddress("getpeername", file)) return null;
  const isIpv4 = socketAddress.readUInt16LE(0) === AF_INET;
  const address = isIpv4 ? socketAddress.subarray(4, 8) : socketAddress.subarray(8, 24);
  const isMapped = !isIpv4 && address.readBigUInt64BE(0) === 0n && address.readUInt32BE(8) === 0xffff;
  const hostPart = isMapped ? address.subarray(12) : address.subarray(0, 8);
  return { localPort, client: hostPart.toString("hex") };
}

function readSocketAddress(name: "getsockname" | "getpeername", file: number): boolean {
  socketAddressLength[0] = socketAddress.byteLength;
  if (libc.symbols[name](file, ptr(socketAddress), ptr(socketAddressLength)) !== 0) return false;
  const family = socketAddress.readUInt16LE(0);
  return family === AF_INET || family === AF_INET6;
}

/**
 * Shuts down a connection of this process. To the code that owns the descriptor, it looks as if the client
 * had disconnected.
 */
export function endConnection(file: number): void {
  libc.symbols.shutdown(file, SHUT_RDWR);
}

/**
 * Shuts down a TCP connection of another process. Returns false if the descriptor is no TCP connection, or
 * cannot be copied.
 */
export function shutDownConnectionOf(pid: number, theirDescriptor: number): boolean {
  const copy = copyDescriptor(pid, theirDescriptor);
  if (copy === null) return false;
  const isTcp = tcpConnection(copy) !== null;
  if (isTcp) endConnection(copy);
  closeSync(copy);
  return isTcp;
}

const DRAIN_INTERVAL_MS = 50;
const MSG_TRUNC_DONTWAIT = 0x20 | 0x40;

/**
 * Keeps another process's socket open for `durationMs`. Once that process has exited, the peer of a TCP
 * connection gets an end of file, and whatever the peer still sends is discarded, so that it never blocks.
 * Returns false if the descriptor cannot be copied.
 */
export function keepSocketOpen(pid: number, theirDescriptor: number, durationMs: number): boolean {
  const copy = copyDescriptor(pid, theirDescriptor);
  if (copy === null) return false;
  const [isTcp, owner] = [tcpConnection(copy) !== null, openProcess(pid)];
  const drainTimer = setInterval(() => {
    if (!isTcp || (owner !== null && !hasProcessEnded(owner))) return;
    libc.symbols.shutdown(copy, SHUT_WR);
    libc.symbols.recv(copy, null, 1n << 30n, MSG_TRUNC_DONTWAIT);
  }, DRAIN_INTERVAL_MS).unref();
  setTimeout(() => {
    clearInterval(drainTimer);
    closeSync(copy);
    if (owner !== null) closeSync(owner);
  }, durationMs).unref();
  return true;
}

/**
 * Copies a descriptor of another process into this one (`pidfd_getfd(2)`). Returns null if the kernel is
 * older than 5.6, or does not let this process trace the other, as under the default seccomp profile of
 * containers.
 */
function copyDescriptor(pid: number, theirDescriptor: number): number | null {
  const handle = openProcess(pid);
  if (handle === null) return null;
  const copy = Number(
    libc.symbols.syscall(BigInt(SYS_PIDFD_GETFD), BigInt(handle), BigInt(theirDescriptor), 0n),
  );
  closeSync(handle);
  return copy < 0 ? null : copy;
}

const PROT_NONE = 0;
const MAP_SHARED = 1;
const POSIX_FADV_RANDOM = 1;

/**
 * Returns, for each block from `offset` on, whether the kernel has cached the block's first and last page
 * (`mincore(2)`). Nothing is read from the file.
 *
 * @throws {Error} if the file system cannot map the file, or the kernel does not report what it has cached.
 */
export function areBlocksCached(
  file: number,
  offset: number,
  blockCount: number,
  blockBytes: number,
): boolean[] {
  const [bytes, pageBytes] = [blockCount * blockBytes, libc.symbols.getpagesize()];
  const pages = new Uint8Array(Math.ceil(bytes / pageBytes));
  const address = libc.symbols.mmap(0, bytes, PROT_NONE, MAP_SHARED, file, offset);
  if (address === -1n) throw new Error(`a relation's file cannot be mapped: system error ${errorNumber()}`);
  const code = libc.symbols.mincore(address, bytes, ptr(pages)) === 0 ? 0 : errorNumber();
  libc.symbols.munmap(address, bytes);
  if (code !== 0) throw new Error(`the kernel does not tell what it has cached: system error ${code}`);
  const isByteCached = (byte: number) => ((pages[Math.floor(byte / pageBytes)] ?? 0) & 1) === 1;
  const starts = Array.from({ length: blockCount }, (_, block) => block * blockBytes);
  return starts.map((start) => isByteCached(start) && isByteCached(start + blockBytes - 1));
}

/** Advises the kernel not to read ahead for this descriptor. A file system may ignore the advice. */
export function stopReadAhead(file: number): void {
  libc.symbols.posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM);
}

function formatErrno(code = errorNumber()): string {
  return ERRNO_TEXTS[code] ?? `system error ${code}`;
}

function errorNumber(): number {
  const at = libc.symbols.__errno_location();
  return at === null ? 0 : read.i32(at, 0);
}
