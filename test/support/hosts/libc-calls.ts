/** Makes the calls of `libc.ts`, and prints as JSON whether each did what the runtime or `/proc` shows. Its argument is an empty directory. */
import {
  closeSync,
  constants,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import * as libc from "../../../src/supervisor/process/libc.ts";

const place = (name: string) => join(process.argv[2] ?? "", name);
/** `FIONREAD`, which takes an integer as a watchdog's requests do. */
const UNREAD_BYTES = 0x541b;
const NOBODY = 65_534;

function locks(): boolean {
  const [first, second] = [openSync(place("lock"), "w"), openSync(place("lock"), "w")];
  const isExclusive = libc.tryLock(first) && !libc.tryLock(second);
  closeSync(first);
  return isExclusive && libc.tryLock(second);
}

function processes(): boolean {
  const { pid } = Bun.spawn(["sleep", "600"]);
  const handle = libc.openProcess(pid);
  const wasAlive = handle !== null && !libc.hasProcessEnded(handle) && !libc.buryChild(pid);
  process.kill(pid, "SIGKILL");
  // Without a turn of the event loop, in which the runtime would bury it.
  while (wasAlive && !libc.hasProcessEnded(handle)) Bun.sleepSync(5);
  return wasAlive && libc.buryChild(pid);
}

function pipes(): boolean {
  Bun.spawnSync(["mkfifo", place("pipe")]);
  const reader = openSync(place("pipe"), constants.O_RDONLY | constants.O_NONBLOCK);
  const writer = openSync(place("pipe"), "w");
  let written = 0;
  while (libc.isWritable(writer, 0)) written += writeSync(writer, Buffer.alloc(4_096));
  const wasFull =
    written > 0 && libc.ioctlInteger(reader, UNREAD_BYTES, 0) === written && !libc.hasNoReader(writer);
  closeSync(reader);
  return wasFull && libc.hasNoReader(writer);
}

function clocks(): boolean {
  const uptimeMs = () => Number.parseFloat(readFileSync("/proc/uptime", "utf8")) * 1_000;
  const [before, own, after] = [uptimeMs(), libc.hostUptimeMs(), uptimeMs()];
  // The file has hundredths of a second.
  return before <= own + 1 && own <= after + 11 && libc.isClockKept() !== null;
}

/** Returns the three refusals, whose words the test compares. */
function datagrams(): readonly unknown[] {
  using _stream = Bun.listen({ unix: place("stream"), socket: { data: () => undefined } });
  const refusals = [place("none"), place("stream")].map(libc.openDatagram);
  return [...refusals, libc.sendDatagram(-1, Buffer.from("x"))];
}

function owners(): boolean {
  libc.createAs(NOBODY, () => writeFileSync(place("owned"), ""));
  writeFileSync(place("own"), "");
  return statSync(place("owned")).uid === NOBODY && statSync(place("own")).uid === process.getuid?.();
}

/** The numbers of these two differ between the architectures. */
function flags(): boolean {
  symlinkSync(place("lock"), place("link"));
  const codeOf = (name: string, flag: number) => {
    try {
      return openSync(place(name), flag);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code;
    }
  };
  return (
    codeOf("link", constants.O_NOFOLLOW) === "ELOOP" && codeOf("lock", constants.O_DIRECTORY) === "ENOTDIR"
  );
}

async function connections(): Promise<boolean> {
  const [opened, closed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const socket = { data: () => undefined };
  const hostname = "127.0.0.1";
  using server = Bun.listen({ hostname, port: 0, socket: { ...socket, open: () => opened.resolve() } });
  await Bun.connect({ hostname, port: server.port, socket: { ...socket, close: () => closed.resolve() } });
  await opened.promise;
  const files = readdirSync("/proc/self/fd").map(Number);
  const file = files.find((each) => libc.tcpConnection(each)?.localPort === server.port);
  if (file === undefined || libc.tcpConnection(file)?.client !== "7f000001") return false;
  libc.endConnection(file);
  await closed.promise;
  return true;
}

const calls = { locks, processes, pipes, clocks, datagrams, owners, flags, connections };
const results: Record<string, unknown> = { architecture: process.arch };
for (const [name, call] of Object.entries(calls)) results[name] = await call();
writeSync(1, JSON.stringify(results));
process.exit(0);
