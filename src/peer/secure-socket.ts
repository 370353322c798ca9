/**
 * A TLS connection between members over Bun's own sockets. Those of `node:tls` need three times the CPU for the small messages of
 * members.
 *
 * Both sides have a certificate. A socket is returned only after the other side's certificate was verified with the CA. The caller
 * checks whom it names. The host's name proves nothing and is not checked.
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
  /** All bytes that `write` had kept were sent. */
  onDrain(): void;
  /** Called once, but not if this side closed the connection. */
  onClose(reason: string): void;
}

type Raw = Bun.Socket<SecureSocket>;

export const CLOSED_BY_OTHER = "closed by the other side";

export class SecureSocket {
  readonly #raw: Raw;
  /** The other side's address. Stored, because a closed socket cannot return it. */
  readonly remoteAddress: string;
  #events: SecureEvents | null = null;
  #unsent: Uint8Array[] = [];
  #isClosed = false;

  constructor(raw: Raw) {
    this.#raw = raw;
    this.remoteAddress = raw.remoteAddress;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether written bytes still wait for the other side. */
  get hasUnsent(): boolean {
    return this.#unsent.length > 0;
  }

  /** The contents of the verified certificate. */
  get certificate(): PeerCertificate {
    return this.#raw.getPeerCertificate();
  }

  /** Sets the receiver of all later events. */
  take(events: SecureEvents): void {
    this.#events = events;
  }

  /** @returns false if the other side is slow. The bytes are kept, and `onDrain` says when to send more. */
  write(bytes: Uint8Array): boolean {
    if (this.#isClosed) return false;
    if (this.#unsent.length === 0) {
      const sent = Math.max(0, this.#raw.write(bytes));
      if (sent === bytes.byteLength) return true;
      this.#unsent.push(bytes.subarray(sent));
    } else {
      this.#unsent.push(bytes);
    }
    return false;
  }

  /** Written bytes are still sent, unless the other side does not read them. */
  destroy(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#unsent.length > 0) this.#raw.terminate();
    else this.#raw.close();
    this.#unsent = [];
  }

  received(chunk: Uint8Array): void {
    if (!this.#isClosed) this.#events?.onData(chunk);
  }

  drained(): void {
    while (!this.#isClosed) {
      const [first] = this.#unsent;
      if (first === undefined) break;
      const sent = Math.max(0, this.#raw.write(first));
      if (sent < first.byteLength) {
        this.#unsent[0] = first.subarray(sent);
        return;
      }
      this.#unsent.shift();
    }
    if (!this.#isClosed) this.#events?.onDrain();
  }

  ended(error: Error | undefined): void {
    if (this.#isClosed) return;
    this.destroy();
    this.#events?.onClose(error?.message ?? CLOSED_BY_OTHER);
  }
}

/** The handlers of every `SecureSocket`, whichever side opened it. */
const LIVE = {
  data: (raw: Raw, chunk: Uint8Array) => loudly(() => raw.data.received(chunk)),
  drain: (raw: Raw) => loudly(() => raw.data.drained()),
  end: (raw: Raw) => loudly(() => raw.data.ended(undefined)),
  error: (raw: Raw, error: Error) => loudly(() => raw.data.ended(error)),
  close: (raw: Raw, error?: Error) => loudly(() => raw.data.ended(error)),
};

/**
 * Bun passes exceptions of a handler to the socket's error handler. They are bugs of guacamole, not errors of the socket, so they are
 * thrown outside.
 */
function loudly(step: () => void): void {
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
  /** Accepts no new connections. Existing ones continue. */
  stop(): void;
}

/** Limits for clients without a verified certificate. */
export interface HandshakeLimits {
  readonly deadlineMs: number;
  /** Handshakes at a time. More clients are disconnected at once. */
  readonly countMax: number;
}

export interface ListenEvents {
  onSecure(socket: SecureSocket): void;
  /** @param shown a refused certificate (DER) whose owner has proved to have its key. Null: there was none. */
  onRefused(reason: string, address: string, shown: Uint8Array | null): void;
}

/** @throws if the address cannot be used. */
export function listenSecurely(
  { host, port }: Address,
  credentials: Credentials,
  handshakes: HandshakeLimits,
  events: ListenEvents,
): SecureListener {
  const timers = new Map<SecureSocket, ReturnType<typeof setTimeout>>();
  const shake = (socket: SecureSocket): void => {
    clearTimeout(timers.get(socket));
    timers.delete(socket);
  };
  const listener = Bun.listen<SecureSocket>({
    hostname: host,
    port,
    tls: { ...credentials, requestCert: true, rejectUnauthorized: true },
    socket: {
      ...LIVE,
      open(raw) {
        const socket = new SecureSocket(raw);
        raw.data = socket;
        if (timers.size >= handshakes.countMax) {
          events.onRefused(`${timers.size} other TLS handshakes are still pending`, raw.remoteAddress, null);
          socket.destroy();
          return;
        }
        raw.setNoDelay(true);
        const timer = setTimeout(() => {
          timers.delete(socket);
          events.onRefused(`no handshake in ${handshakes.deadlineMs / 1_000} s`, socket.remoteAddress, null);
          socket.destroy();
        }, handshakes.deadlineMs);
        timers.set(socket, timer);
      },
      handshake(raw, isThrough, error) {
        shake(raw.data);
        if (raw.data.isClosed) return;
        loudly(() => {
          if (error === null && raw.authorized) {
            events.onSecure(raw.data);
            return;
          }
          // The handshake also completes with a refused certificate. Then the client has proved to have its key.
          const shown = isThrough ? (raw.getPeerCertificate().raw ?? null) : null;
          raw.data.destroy();
          const reason = error?.message ?? "its certificate was not verified";
          events.onRefused(reason, raw.data.remoteAddress, shown);
        });
      },
      close(raw, error) {
        shake(raw.data);
        LIVE.close(raw, error);
      },
    },
  });
  return {
    port: listener.port,
    stop: () => {
      listener.stop(false);
      for (const [socket, timer] of timers) {
        clearTimeout(timer);
        socket.destroy();
      }
      timers.clear();
    },
  };
}

export interface DialEvents {
  /** Called once, unless the connection failed or was given up. */
  onSecure(socket: SecureSocket): void;
  /** Called once, unless the connection was secure or was given up. */
  onFailed(reason: string): void;
}

const OTHER_AUTHORITY = /self.signed certificate|unable to (get|verify)/;

/** OpenSSL's message, with an explanation for a member that was away while the cluster's CA was replaced. */
function explainUnverified(error: Error | null): string {
  const said = error?.message ?? "its certificate was not verified";
  return OTHER_AUTHORITY.test(said)
    ? `${said}: it presents a certificate from a CA that this member does not trust. If the cluster's CA was replaced while this member was down, this member was removed: empty guacamole's own data-dir (not PostgreSQL's), and join as a new member`
    : said;
}

/** The kernel repeats an unanswered SYN only after a second or more. */
const KNOCK_EVERY_MS = 400;

/**
 * While the host does not answer, further connections are begun, and the first that stands is used. A frozen process gets only one: its
 * kernel answers. The known addresses of a name take turns, and the attempt fails when each of them has.
 *
 * @returns a function that gives up the attempt. After it no callback is called. It has no effect once the connection is secure.
 */
export function dialSecurely(
  { host, port }: Address,
  credentials: Credentials,
  events: DialEvents,
): () => void {
  let raw: Raw | null = null;
  let isOver = false;
  const fail = (reason: string): void => {
    if (isOver) return;
    giveUp();
    loudly(() => events.onFailed(reason));
  };
  const giveUp = (): void => {
    if (isOver) return;
    isOver = true;
    clearInterval(knocking);
    raw?.data.destroy();
  };
  const candidates = [...hostsToDial(host)];
  const failToConnect = (hostname: string, error: unknown): void => {
    if (raw !== null || isOver || !candidates.includes(hostname)) return;
    candidates.splice(candidates.indexOf(hostname), 1);
    if (candidates.length === 0) fail(messageOf(error));
    else knock();
  };
  const optionsFor = (hostname: string): Bun.TCPSocketConnectOptions<SecureSocket> => ({
    hostname,
    port,
    tls: { ...credentials, rejectUnauthorized: true, ...(hostname === host ? {} : { serverName: host }) },
    socket: {
      ...LIVE,
      open(opened) {
        const socket = new SecureSocket(opened);
        opened.data = socket;
        opened.setNoDelay(true);
        clearInterval(knocking);
        if (isOver || raw !== null) socket.destroy();
        else raw = opened;
      },
      handshake(opened, _, error) {
        if (isOver || opened !== raw) return;
        if (error !== null || !opened.authorized) {
          fail(explainUnverified(error));
          return;
        }
        isOver = true;
        loudly(() => events.onSecure(opened.data));
      },
      error(opened, error) {
        if (opened === raw) fail(error.message);
        LIVE.error(opened, error);
      },
      close(opened, error) {
        if (opened === raw) fail(error?.message ?? "closed during the TLS handshake");
        LIVE.close(opened, error);
      },
      // Without a route to the host Bun calls this before `connect` returns.
      connectError: (_, error) => void setImmediate(() => failToConnect(hostname, error)),
    },
  });
  // No callback is called before this function returns, whatever is wrong.
  const knock = (): void => {
    const hostname = candidates.shift() ?? host;
    candidates.push(hostname);
    Promise.try(() => Bun.connect(optionsFor(hostname))).catch((error: unknown) =>
      failToConnect(hostname, error),
    );
  };
  const knocking = setInterval(knock, KNOCK_EVERY_MS);
  knock();
  return giveUp;
}
