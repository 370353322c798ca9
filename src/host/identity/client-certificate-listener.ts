/**
 * The API's port for client certificates (`roadmap/0014-identity.md`). Bun does not show an HTTP handler
 * which certificate the client has presented, so this listener terminates TLS itself. Each connection with a
 * valid certificate is proxied to a separate HTTP server behind a private Unix socket, and that server knows
 * its client. Clients without a valid certificate never reach HTTP.
 */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ShownCertificate } from "../../api/identity/shown-certificate.ts";
import type { Api } from "../../api/server/create-api.ts";
import { plainAddress } from "../../api/server/failed-authentication.ts";
import { serveBehind } from "../../api/server/listen-api.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { formatHostPort, type HostPort } from "../../config/host-port.ts";
import { LogLimiter } from "../../peer/log-limiter.ts";
import { listenSecurely, type SecureListener, type SecureSocket } from "../../peer/secure-socket.ts";
import { readShownCertificate } from "../../peer/shown-certificate.ts";

export interface ClientCertificateListenerOptions {
  readonly api: Api;
  readonly listen: HostPort;
  /**
   * The directory for the private Unix sockets. The listener creates it, and removes it with its contents.
   */
  readonly directory: string;
  /** How long a new connection may exist before the first answer starts. If absent, one minute. */
  readonly firstAnswerMs?: number;
  readonly clock: Clock;
  readonly log: Log;
}

const HANDSHAKES = { deadlineMs: 10_000, countMax: 128 };
const CONNECTIONS_MAX = 256;
/** BoringSSL's error message for a client that sent no certificate. */
const NO_CERTIFICATE = /PEER_DID_NOT_RETURN_A_CERTIFICATE/;
/**
 * How many socket file names are used in rotation. A name is free again as soon as its connection is
 * established.
 */
const NAMES = 100_000;
const RETRY_MS = 5_000;
/**
 * Within this time a client must have sent a request and received the start of the answer. Bun closes idle
 * connections only after their first request.
 */
const FIRST_ANSWER_MS = 60_000;
/**
 * The maximum of a client's data that is buffered until its server reads it. The limit is larger than any
 * request of the API.
 */
const WAITING_BYTES_MAX = 8 * 1024 * 1024;

export class ClientCertificateListener {
  readonly #options: ClientCertificateListenerOptions;
  readonly #complaints = new LogLimiter();
  readonly #connections = new Set<ProxiedConnection>();
  #shown: { readonly cert: string; readonly key: string } | null = null;
  #authorities: string | null = null;
  #listener: SecureListener | null = null;
  #problem: string | null = null;
  #triedAtMs = 0;
  #count = 0;
  #isStopped = false;

  constructor(options: ClientCertificateListenerOptions) {
    this.#options = options;
  }

  /** The port on which the listener accepts connections, or null if it is closed. */
  get port(): number | null {
    return this.#listener?.port ?? null;
  }

  /** Why the port is closed although it should be open. Null if there is no problem. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Presents this server certificate from now on. Existing connections continue. */
  show(cert: string, key: string): void {
    const isSame = this.#shown?.cert === cert && this.#shown.key === key;
    this.#shown = { cert, key };
    if (!isSame) this.#reopen();
  }

  /**
   * Accepts certificates of these CAs from now on, and closes the existing connections, which the previous
   * CAs admitted. If the port could not be opened, a later call tries again.
   *
   * @param authorities the CAs in PEM. With null no CA is trusted, and the port is closed.
   */
  trust(authorities: string | null): void {
    const isDue = this.#problem !== null && this.#options.clock.nowMs() - this.#triedAtMs >= RETRY_MS;
    if (authorities === this.#authorities && !isDue) return;
    this.#authorities = authorities;
    this.#endAll();
    this.#reopen();
  }

  stop(): void {
    this.#isStopped = true;
    this.#listener?.stop();
    this.#listener = null;
    this.#endAll();
    rmSync(this.#options.directory, { recursive: true, force: true });
  }

  /**
   * Replaces the listener, because the certificates of an open listener cannot be changed. Closing it frees
   * the port at once.
   */
  #reopen(): void {
    const { listen, directory, log } = this.#options;
    const port = this.port ?? listen.port;
    this.#listener?.stop();
    this.#listener = null;
    const before = this.#problem;
    this.#problem = null;
    this.#triedAtMs = this.#options.clock.nowMs();
    if (this.#isStopped || this.#shown === null || this.#authorities === null) return;
    const { cert, key } = this.#shown;
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      this.#listener = listenSecurely(
        { host: listen.host, port },
        { cert, key, ca: this.#authorities },
        HANDSHAKES,
        {
          onSecure: (socket) => void this.#admit(socket),
          onRefused: (reason, address, shown) => {
            if (shown === null)
              this.#complain(
                NO_CERTIFICATE.test(reason) ? "the client sent no certificate" : reason,
                address,
              );
            else this.#options.api.turnedAway(address, () => whyNotBelieved(reason, shown));
          },
        },
      );
      log.info("api.certificates-taken", { listen: formatHostPort({ host: listen.host, port }) });
    } catch (error) {
      this.#problem = `cannot listen on ${formatHostPort(listen)} ([api] certificate-listen): ${whyNot(error)}`;
      if (this.#problem !== before) log.error("api.certificates-not-taken", { problem: this.#problem });
    }
  }

  async #admit(socket: SecureSocket): Promise<void> {
    const address = plainAddress(socket.remoteAddress);
    if (this.#connections.size >= CONNECTIONS_MAX) {
      this.#complain(`${this.#connections.size} connections are open already`, address);
      socket.destroy();
      return;
    }
    let shown: ShownCertificate;
    try {
      shown = readShownCertificate(socket.certificate.raw);
    } catch (error) {
      this.#complain(`its certificate cannot be read: ${String(error)}`, address);
      socket.destroy();
      return;
    }
    this.#count += 1;
    const { directory, firstAnswerMs = FIRST_ANSWER_MS } = this.#options;
    const path = join(directory, String(this.#count % NAMES));
    const connection = new ProxiedConnection(socket, firstAnswerMs, () =>
      this.#connections.delete(connection),
    );
    this.#connections.add(connection);
    // A killed process may have left a socket file of this name.
    rmSync(path, { force: true });
    try {
      await connection.open(path, (at) => serveBehind(this.#options.api, at, { address, shown }));
    } catch (error) {
      // If the client has disconnected already, the failure is no error.
      if (connection.isEnded) return;
      connection.end();
      this.#options.log.error("api.certificate-passage-failed", { error: String(error) });
    }
  }

  #endAll(): void {
    for (const connection of [...this.#connections]) connection.end();
  }

  #complain(reason: string, address: string): void {
    const { clock, log } = this.#options;
    const from = plainAddress(address);
    if (this.#complaints.isNew(from, reason, clock.nowMs()))
      log.warn("api.certificate-refused", { reason, address: from });
  }
}

/** OpenSSL's error messages for a certificate that no trusted CA has signed. */
const OTHER_AUTHORITY = /unable to|self.signed|signature failure/i;
const NAME_CHARACTERS_MAX = 200;

/**
 * Explains to administrators why a certificate was refused. The names in a certificate from an unknown CA are
 * only claims.
 */
function whyNotBelieved(reason: string, der: Uint8Array): string {
  const why = OTHER_AUTHORITY.test(reason) ? "no trusted authority has signed the certificate" : reason;
  try {
    const { subject, issuer, attributes } = readShownCertificate(der);
    const [name, by] = [subject, issuer].map((each) => each.slice(0, NAME_CHARACTERS_MAX));
    return `${why}: ${name}, issued by ${by}, SHA-256 ${attributes.sha256.join()}`;
  } catch (error) {
    return `${why}; it cannot be read: ${whyNot(error)}`;
  }
}

function whyNot(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return "code" in error && error.code === "EADDRINUSE"
    ? "the port is in use by another program"
    : error.message;
}

type Inner = Bun.Socket<undefined>;

/** One client's TLS connection, whose decrypted data is relayed to the HTTP server for that client. */
class ProxiedConnection {
  readonly #outer: SecureSocket;
  readonly #onEnded: () => void;
  readonly #firstAnswer: ReturnType<typeof setTimeout>;
  #inner: Inner | null = null;
  #endServer: ReturnType<typeof serveBehind> | null = null;
  /** The client's data that has not been written to the server yet. */
  #waiting: Uint8Array[] = [];
  /**
   * True once the server has closed its side. Data that is still buffered is delivered to the client first.
   */
  #isLast = false;
  #isEnded = false;

  constructor(outer: SecureSocket, firstAnswerMs: number, onEnded: () => void) {
    this.#outer = outer;
    this.#onEnded = onEnded;
    this.#firstAnswer = setTimeout(() => this.end(), firstAnswerMs);
    outer.take({
      onData: (chunk) => this.#inward(new Uint8Array(chunk)),
      onDrain: () => {
        if (this.#isLast) this.end();
        else this.#inner?.resume();
      },
      onClose: () => this.end(),
    });
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  async open(path: string, serve: (path: string) => ReturnType<typeof serveBehind>): Promise<void> {
    this.#endServer = serve(path);
    try {
      const inner = await Bun.connect<undefined>({
        unix: path,
        socket: {
          data: (_, chunk) => this.#outward(new Uint8Array(chunk)),
          drain: () => this.#flush(),
          close: () => this.#said(),
          error: () => this.end(),
        },
      });
      this.#inner = inner;
    } finally {
      // Stopping the server's listener would close the connection after its first answer. So only the socket
      // file is removed, and without the file nobody else can connect.
      rmSync(path, { force: true });
    }
    if (this.#isEnded) this.#inner.end();
    else this.#flush();
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    clearTimeout(this.#firstAnswer);
    this.#waiting = [];
    this.#inner?.end();
    this.#outer.destroy();
    void this.#endServer?.();
    this.#onEnded();
  }

  #inward(chunk: Uint8Array): void {
    this.#waiting.push(chunk);
    const bytes = this.#waiting.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (bytes > WAITING_BYTES_MAX) this.end();
    else this.#flush();
  }

  #flush(): void {
    while (this.#inner !== null && !this.#isEnded) {
      const [first] = this.#waiting;
      if (first === undefined) return;
      const taken = Math.max(0, this.#inner.write(first));
      if (taken < first.byteLength) {
        this.#waiting[0] = first.subarray(taken);
        return;
      }
      this.#waiting.shift();
    }
  }

  #outward(chunk: Uint8Array): void {
    if (this.#isEnded) return;
    clearTimeout(this.#firstAnswer);
    // If the client reads slowly, reading from the server is paused.
    if (!this.#outer.write(chunk)) this.#inner?.pause();
  }

  #said(): void {
    this.#isLast = true;
    if (!this.#outer.hasUnsent) this.end();
  }
}
