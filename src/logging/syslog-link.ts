/**
 * The connection to a syslog daemon. `send` rejects if a message cannot be handed over. This file queues no
 * messages, and every wait has a timeout.
 */

import { createSocket } from "node:dgram";
import { closeSync } from "node:fs";
import type { SyslogConnection } from "../agent/history/syslog-forwarder.ts";
import { withLengthPrefix } from "../agent/history/syslog-message.ts";
import type { Clock } from "../base/clock.ts";
import { certificatesIn } from "../base/pem.ts";
import { within } from "../base/within.ts";
import type { SyslogConfig, SyslogTarget } from "../config/syslog-target.ts";
import { readTextFile } from "../disk/text-file.ts";
import { openDatagram, sendDatagram } from "../supervisor/process/libc.ts";

const CONNECT_TIMEOUT_MS = 5_000;
const SEND_TIMEOUT_MS = 5_000;
/** The time between two attempts to send to a daemon that reads slowly. */
const RETRY_MS = 10;

/** @throws {Error} with the reason why the daemon cannot be reached. */
export function openSyslog({ target, caFile }: SyslogConfig, clock: Clock): Promise<SyslogConnection> {
  if (target.kind === "unix") return openUnix(target.path, clock);
  if (target.kind === "udp") return openUdp(target, clock);
  return openStream(target, caFile, clock);
}

async function openUnix(path: string, clock: Clock): Promise<SyslogConnection> {
  const file = openDatagram(path);
  if (typeof file === "string") throw new Error(file);
  let isOpen = true;
  return {
    async send(message) {
      const untilMs = clock.nowMs() + SEND_TIMEOUT_MS;
      while (isOpen) {
        const sent = sendDatagram(file, Buffer.from(message));
        if (sent === "sent") return;
        if (sent !== "full") throw new Error(sent);
        if (clock.nowMs() >= untilMs) throw new Error("it does not read what is sent");
        await clock.sleep(RETRY_MS);
      }
      throw new Error("the connection to it is closed");
    },
    close() {
      if (isOpen) closeSync(file);
      isOpen = false;
    },
  };
}

type RemoteTarget = Exclude<SyslogTarget, { kind: "unix" }>;

async function openUdp({ host, port }: RemoteTarget, clock: Clock): Promise<SyslogConnection> {
  const socket = createSocket({ type: host.includes(":") ? "udp6" : "udp4" });
  let failure: Error | null = null;
  let isOpen = true;
  // An error event means that an earlier message may not have been delivered. The next `send` reports the
  // error.
  socket.on("error", (error) => {
    failure = error;
  });
  const connected = new Promise<void>((resolve, reject) => {
    socket.once("error", reject);
    socket.connect(port, host, () => resolve());
  });
  try {
    await within(connected, CONNECT_TIMEOUT_MS, { clock, what: host });
  } catch (error) {
    socket.close();
    throw error;
  }
  return {
    send(message) {
      if (failure !== null) return Promise.reject(failure);
      return new Promise((resolve, reject) =>
        socket.send(message, (error) => (error == null ? resolve() : reject(error))),
      );
    },
    close() {
      failure ??= new Error("the connection to it is closed");
      if (isOpen) socket.close();
      isOpen = false;
    },
  };
}

interface Stream {
  write(bytes: Uint8Array): number;
  end(): void;
  terminate(): void;
}

/**
 * Connects over TCP or TLS. Over TLS, the daemon's certificate must be signed by the CA, and be issued for
 * the daemon's host name.
 */
async function openStream(
  { kind, host, port }: RemoteTarget,
  caFile: string | null,
  clock: Clock,
): Promise<SyslogConnection> {
  const ready = Promise.withResolvers<void>();
  const state: { failure: Error | null; onDrain: () => void } = { failure: null, onDrain: () => {} };
  const fail = (error: Error) => {
    state.failure ??= error;
    ready.reject(state.failure);
    state.onDrain();
  };
  ready.promise.catch(() => {
    // Nobody may be awaiting this promise when the connection fails. The next `send` reports the failure.
  });
  const tls = kind === "tls" ? { serverName: host, ...caOptionsOf(caFile) } : null;
  const connecting = Bun.connect({
    hostname: host,
    port,
    ...(tls === null ? {} : { tls }),
    socket: {
      data: () => undefined,
      open: () => {
        if (tls === null) ready.resolve();
      },
      handshake(_socket, isAuthorized, error) {
        if (isAuthorized) ready.resolve();
        else fail(new Error(`its certificate is not trusted: ${error?.message ?? "no reason is given"}`));
      },
      drain: () => state.onDrain(),
      end: () => fail(new Error("it closed the connection")),
      close: () => fail(new Error("the connection is closed")),
      error: (_socket, error) => fail(error),
    },
  });
  const socket: Stream = await within(connecting, CONNECT_TIMEOUT_MS, { clock, what: host }).catch(
    (error: unknown) => {
      connecting.then(
        (lateSocket) => lateSocket.terminate(),
        () => undefined,
      );
      throw error;
    },
  );
  try {
    await within(ready.promise, CONNECT_TIMEOUT_MS, { clock, what: host });
  } catch (error) {
    socket.terminate();
    throw error;
  }
  return {
    async send(message) {
      await within(writeAll(socket, Buffer.from(withLengthPrefix(message)), state), SEND_TIMEOUT_MS, {
        clock,
        what: host,
      });
    },
    close: () => {
      fail(new Error("the connection to it is closed"));
      socket.end();
    },
  };
}

async function writeAll(
  socket: Stream,
  bytes: Uint8Array,
  state: { readonly failure: Error | null; onDrain: () => void },
): Promise<void> {
  for (let written = 0; written < bytes.byteLength;) {
    if (state.failure !== null) throw state.failure;
    const drained = new Promise<void>((resolve) => {
      state.onDrain = resolve;
    });
    const acceptedBytes = socket.write(bytes.subarray(written));
    if (acceptedBytes < 0) throw new Error("the connection is closed");
    written += acceptedBytes;
    if (written < bytes.byteLength) await drained;
  }
}

/**
 * Returns the TLS options with the CA certificates from the file.
 * @throws if the file is missing or contains no certificate.
 */
function caOptionsOf(caFile: string | null): { readonly ca?: string } {
  if (caFile === null) return {};
  const text = readTextFile(caFile);
  if (!text.ok) throw new Error(text.error);
  const certificates = certificatesIn(text.value);
  if (!certificates.ok) throw new Error(`${caFile} ${certificates.error}`);
  return { ca: certificates.value.join("") };
}
