/**
 * TLS connections between members. They use Bun's native sockets, because the sockets of `node:tls` need
 * three times the CPU for the members' small messages.
 *
 * Both sides present a certificate. The caller gets a socket only after the peer's certificate was verified
 * against the CA, and must itself check which member the certificate names. The host name proves nothing, and
 * is not checked.
 */

import type { PeerCertificate } from "node:tls";
import { messageOf } from "../base/message-of.ts";
import type { Address } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

export interface Credentials {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface SecureEvents {
  onData(chunk: Uint8Array): void;
  /** Called when all bytes that `write` had buffered have been sent. */
  onDrain(): void;
  /** Called once when the connection closes, unless this side closed it. */
  onClose(reason: string): void;
}

type RawSocket = Bun.Socket<SecureSocket>;

export const CLOSED_BY_PEER = "closed by the other side";

export class SecureSocket {
  readonly #raw: RawSocket;
  /** The peer's IP address. It is stored because a closed socket cannot return it. */
  readonly remoteAddress: string;
  #events: SecureEvents | null = null;
  #unsentChunks: Uint8Array[] = [];
  #isClosed = false;
  #wasClosedByPeer = false;

  constructor(raw: RawSocket) {
    this.#raw = raw;
    this.remoteAddress = raw.remoteAddress;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** True if the connection was closed or reset, and not by this side. */
  get wasClosedByPeer(): boolean {
    return this.#wasClosedByPeer;
  }

  /** True if written bytes are still buffered, because the peer has not read enough. */
  get hasUnsent(): boolean {
    return this.#unsentChunks.length > 0;
  }

  /** The peer's verified certificate. */
  get certificate(): PeerCertificate {
    return this.#raw.getPeerCertificate();
  }

  /** Sets the callbacks for all later events of the socket. */
  setEvents(events: SecureEvents): void {
    this.#events = events;
  }

  /**
   * @returns false if the socket is closed or the peer is slow. For a slow peer the bytes are buffered, and
   * `onDrain` signals when more may be written.
   */
  write(bytes: Uint8Array): boolean {
    if (this.#isClosed) return false;
    if (this.#unsentChunks.length === 0) {
      const sent = Math.max(0, this.#raw.write(bytes));
      if (sent === bytes.byteLength) return true;
      this.#unsentChunks.push(bytes.subarray(sent));
    } else {
      this.#unsentChunks.push(bytes);
    }
    return false;
  }

  /**
   * Closes the socket. Written bytes are still delivered, unless some are buffered because the peer does not
   * read: then the connection is reset.
   */
  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#unsentChunks.length > 0) this.#raw.terminate();
    else this.#raw.close();
    this.#unsentChunks = [];
  }

  handleData(chunk: Uint8Array): void {
    if (!this.#isClosed) this.#events?.onData(chunk);
  }

  handleDrain(): void {
    while (!this.#isClosed) {
      const [first] = this.#unsentChunks;
      if (first === undefined) break;
      const sent = Math.max(0, this.#raw.write(first));
      if (sent < first.byteLength) {
        this.#unsentChunks[0] = first.subarray(sent);
        return;
      }
      this.#unsentChunks.shift();
    }
    if (!this.#isClosed) this.#events?.onDrain();
  }

  handleClose(error: Error | undefined): void {
    if (this.#isClosed) return;
    this.#wasClosedByPeer = true;
    this.destroy();
    this.#events?.onClose(error?.message ?? CLOSED_BY_PEER);
  }
}

/** The socket handlers that every `SecureSocket` uses, whichever side opened the connection. */
const SOCKET_HANDLERS = {
  data: (raw: RawSocket, chunk: Uint8Array) => rethrowOutsideHandler(() => raw.data.handleData(chunk)),
  drain: (raw: RawSocket) => rethrowOutsideHandler(() => raw.data.handleDrain()),
  end: (raw: RawSocket) => rethrowOutsideHandler(() => raw.data.handleClose(undefined)),
  error: (raw: RawSocket, error: Error) => rethrowOutsideHandler(() => raw.data.handleClose(error)),
  close: (raw: RawSocket, error?: Error) => rethrowOutsideHandler(() => raw.data.handleClose(error)),
};

/**
 * Runs `step`, and rethrows its exception outside the socket handler. Bun would pass the exception to the
 * socket's error handler, but it is a bug in guacamole, not an error of the socket.
 */
function rethrowOutsideHandler(step: () => void): void {
  try {
    step();
  } catch (error) {
    setImmediate(() => {
      throw error;
    });
  }
}

export interface SecureListener {
  readonly port: number;
  /** Stops accepting connections. Established connections continue. */
  stop(): void;
}

/** Limits for clients whose certificate is not verified yet. */
export interface HandshakeLimits {
  readonly deadlineMs: number;
  /** The largest number of concurrent handshakes. Further clients are disconnected immediately. */
  readonly countMax: number;
}

export interface ListenEvents {
  onSecure(socket: SecureSocket): void;
  /**
   * @param presentedCertificate the refused certificate (DER), if the client has proved that it holds the
   * certificate's key. Otherwise null.
   */
  onRefused(reason: string, address: string, presentedCertificate: Uint8Array | null): void;
}

/**
 * Listens for TLS connections that present a client certificate of the CA.
 * @throws if the address cannot be used.
 */
export function listenSecurely(
  { host, port }: Address,
  credentials: Credentials,
  handshakeLimits: HandshakeLimits,
  events: ListenEvents,
): SecureListener {
  const handshakeTimers = new Map<SecureSocket, ReturnType<typeof setTimeout>>();
  const clearHandshakeTimer = (socket: SecureSocket): void => {
    clearTimeout(handshakeTimers.get(socket));
    handshakeTimers.delete(socket);
  };
  const listener = Bun.listen<SecureSocket>({
    hostname: host,
    port,
    tls: { ...credentials, requestCert: true, rejectUnauthorized: true },
    socket: {
      ...SOCKET_HANDLERS,
      open(raw) {
        const socket = new SecureSocket(raw);
        raw.data = socket;
        if (handshakeTimers.size >= handshakeLimits.countMax) {
          events.onRefused(
            `${handshakeTimers.size} other TLS handshakes are still pending`,
            raw.remoteAddress,
            null,
          );
          socket.destroy();
          return;
        }
        raw.setNoDelay(true);
        const timer = setTimeout(() => {
          handshakeTimers.delete(socket);
          events.onRefused(
            `no handshake in ${handshakeLimits.deadlineMs / 1_000} s`,
            socket.remoteAddress,
            null,
          );
          socket.destroy();
        }, handshakeLimits.deadlineMs);
        handshakeTimers.set(socket, timer);
      },
      handshake(raw, isCompleted, error) {
        clearHandshakeTimer(raw.data);
        if (raw.data.isClosed) return;
        rethrowOutsideHandler(() => {
          if (error === null && raw.authorized) {
            events.onSecure(raw.data);
            return;
          }
          // The handshake can complete although the certificate is refused. The client has then proved that
          // it holds the certificate's key.
          const presentedCertificate = isCompleted ? (raw.getPeerCertificate().raw ?? null) : null;
          raw.data.destroy();
          const reason = error?.message ?? "its certificate was not verified";
          events.onRefused(reason, raw.data.remoteAddress, presentedCertificate);
        });
      },
      close(raw, error) {
        clearHandshakeTimer(raw.data);
        SOCKET_HANDLERS.close(raw, error);
      },
    },
  });
  return {
    port: listener.port,
    stop: () => {
      listener.stop(false);
      for (const [socket, timer] of handshakeTimers) {
        clearTimeout(timer);
        socket.destroy();
      }
      handshakeTimers.clear();
    },
  };
}

export interface DialEvents {
  /** Called once after the handshake, unless the attempt has failed or was cancelled. */
  onSecure(socket: SecureSocket): void;
  /** Called once if the attempt fails, but not after `onSecure` or a cancellation. */
  onFailed(reason: string): void;
}

const UNKNOWN_CA_PATTERN = /self.signed certificate|unable to (get|verify)/;

/**
 * Returns OpenSSL's error message. For an unknown CA it adds the remedy for a member that was down while the
 * cluster's CA was replaced.
 */
function explainUnverified(error: Error | null): string {
  const message = error?.message ?? "its certificate was not verified";
  return UNKNOWN_CA_PATTERN.test(message)
    ? `${message}: it presents a certificate from a CA that this member does not trust. If the cluster's CA was replaced while this member was down, this member was removed: empty guacamole's own data-dir (not PostgreSQL's), and join as a new member`
    : message;
}

/** Adds the error's code, because Bun says only "Failed to connect", whatever the cause. */
function explainFailedConnect(error: unknown): string {
  const message = messageOf(error);
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  if (code === "ECONNREFUSED") return "connection refused";
  return message.includes(code) ? message : `${message} (${code})`;
}

/**
 * The interval between additional TCP connection attempts. The kernel retransmits an unanswered SYN only
 * after a second or more.
 */
const CONNECT_RETRY_INTERVAL_MS = 400;

/**
 * Opens a TLS connection. While the host does not answer, further TCP connections are started, and the first
 * one that is established is used. A frozen process gets only one connection, because its kernel answers. The
 * known IP addresses of a host name are tried in rotation, and the attempt fails when all of them have
 * failed.
 *
 * @returns a function that cancels the attempt, after which no callback is called. The function has no effect
 * once the handshake has succeeded.
 */
export function dialSecurely(
  { host, port }: Address,
  credentials: Credentials,
  events: DialEvents,
): () => void {
  let raw: RawSocket | null = null;
  let isSettled = false;
  const fail = (reason: string): void => {
    if (isSettled) return;
    cancel();
    rethrowOutsideHandler(() => events.onFailed(reason));
  };
  const cancel = (): void => {
    if (isSettled) return;
    isSettled = true;
    clearInterval(retryTimer);
    raw?.data.destroy();
  };
  const candidates = [...hostsToDial(host)];
  const failToConnect = (hostname: string, error: unknown): void => {
    if (raw !== null || isSettled || !candidates.includes(hostname)) return;
    candidates.splice(candidates.indexOf(hostname), 1);
    if (candidates.length === 0) fail(explainFailedConnect(error));
    else startConnection();
  };
  const optionsFor = (hostname: string): Bun.TCPSocketConnectOptions<SecureSocket> => ({
    hostname,
    port,
    tls: { ...credentials, rejectUnauthorized: true, ...(hostname === host ? {} : { serverName: host }) },
    socket: {
      ...SOCKET_HANDLERS,
      open(opened) {
        const socket = new SecureSocket(opened);
        opened.data = socket;
        opened.setNoDelay(true);
        clearInterval(retryTimer);
        if (isSettled || raw !== null) socket.destroy();
        else raw = opened;
      },
      handshake(opened, _, error) {
        if (isSettled || opened !== raw) return;
        if (error !== null || !opened.authorized) {
          fail(explainUnverified(error));
          return;
        }
        isSettled = true;
        rethrowOutsideHandler(() => events.onSecure(opened.data));
      },
      error(opened, error) {
        if (opened === raw) fail(error.message);
        SOCKET_HANDLERS.error(opened, error);
      },
      close(opened, error) {
        if (opened === raw) fail(error?.message ?? "closed during the TLS handshake");
        SOCKET_HANDLERS.close(opened, error);
      },
      // The failure is deferred, because Bun calls this handler before `connect` returns if there is no route
      // to the host.
      connectError: (_, error) => void setImmediate(() => failToConnect(hostname, error)),
    },
  });
  // Starts one TCP connection. Failures are handled asynchronously, because no callback may be called before
  // `dialSecurely` returns.
  const startConnection = (): void => {
    const hostname = candidates.shift() ?? host;
    candidates.push(hostname);
    Promise.try(() => Bun.connect(optionsFor(hostname))).catch((error: unknown) =>
      failToConnect(hostname, error),
    );
  };
  const retryTimer = setInterval(startConnection, CONNECT_RETRY_INTERVAL_MS);
  startConnection();
  return cancel;
}
