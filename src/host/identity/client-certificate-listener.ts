/**
 * The API's port for client certificates (`roadmap/0014-identity.md`). Bun does not show an HTTP handler
 * which certificate the client has presented, so this listener terminates TLS itself. Each connection with a
 * valid certificate is proxied to a separate HTTP server behind a private Unix socket, and that server knows
 * its client. Clients without a valid certificate never reach HTTP.
 */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { PresentedCertificate } from "../../api/identity/presented-certificate.ts";
import type { Api } from "../../api/server/create-api.ts";
import { withoutIpv4MappedPrefix } from "../../api/server/failed-authentication.ts";
import { serveProxiedConnection } from "../../api/server/listen-api.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { formatHostPort, type HostPort } from "../../config/host-port.ts";
import { readClientCertificate } from "../../peer/client-certificate.ts";
import { LogLimiter } from "../../peer/log-limiter.ts";
import { listenSecurely, type SecureListener, type SecureSocket } from "../../peer/secure-socket.ts";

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

const HANDSHAKE_LIMITS = { deadlineMs: 10_000, countMax: 128 };
const CONNECTIONS_MAX = 256;
/** BoringSSL's error message for a client that sent no certificate. */
const NO_CERTIFICATE_PATTERN = /PEER_DID_NOT_RETURN_A_CERTIFICATE/;
/**
 * How many socket file names are used in rotation. A name is free again as soon as its connection is
 * established.
 */
const SOCKET_NAME_COUNT = 100_000;
const RETRY_MS = 5_000;
/**
 * Within this time a client must have sent a request and received the start of the answer. Bun closes idle
 * connections only after their first request.
 */
const FIRST_ANSWER_TIMEOUT_MS = 60_000;
/**
 * The maximum of a client's data that is buffered until its server reads it. The limit is larger than any
 * request of the API.
 */
const BUFFERED_BYTES_MAX = 8 * 1024 * 1024;

export class ClientCertificateListener {
  readonly #options: ClientCertificateListenerOptions;
  readonly #refusalLogLimiter = new LogLimiter();
  readonly #connections = new Set<ProxiedConnection>();
  #serverCertificate: { readonly cert: string; readonly key: string } | null = null;
  #authorities: string | null = null;
  #listener: SecureListener | null = null;
  #problem: string | null = null;
  #lastOpenAttemptAtMs = 0;
  #connectionCount = 0;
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
  setServerCertificate(cert: string, key: string): void {
    const isSame = this.#serverCertificate?.cert === cert && this.#serverCertificate.key === key;
    this.#serverCertificate = { cert, key };
    if (!isSame) this.#reopen();
  }

  /**
   * Accepts certificates of these CAs from now on, and closes the existing connections, which the previous
   * CAs admitted. If the port could not be opened, a later call tries again.
   *
   * @param authorities the CAs in PEM. With null no CA is trusted, and the port is closed.
   */
  trust(authorities: string | null): void {
    const isRetryDue =
      this.#problem !== null && this.#options.clock.nowMs() - this.#lastOpenAttemptAtMs >= RETRY_MS;
    if (authorities === this.#authorities && !isRetryDue) return;
    this.#authorities = authorities;
    this.#closeConnections();
    this.#reopen();
  }

  stop(): void {
    this.#isStopped = true;
    this.#listener?.stop();
    this.#listener = null;
    this.#closeConnections();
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
    this.#lastOpenAttemptAtMs = this.#options.clock.nowMs();
    if (this.#isStopped || this.#serverCertificate === null || this.#authorities === null) return;
    const { cert, key } = this.#serverCertificate;
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      this.#listener = listenSecurely(
        { host: listen.host, port },
        { cert, key, ca: this.#authorities },
        HANDSHAKE_LIMITS,
        {
          onSecure: (socket) => void this.#admit(socket),
          onRefused: (reason, address, clientCertificate) => {
            if (clientCertificate === null)
              this.#logRefusal(
                NO_CERTIFICATE_PATTERN.test(reason) ? "the client sent no certificate" : reason,
                address,
              );
            else
              this.#options.api.recordRejectedConnection(address, () =>
                describeRefusedCertificate(reason, clientCertificate),
              );
          },
        },
      );
      log.info("api.certificates-taken", { listen: formatHostPort({ host: listen.host, port }) });
    } catch (error) {
      this.#problem = `cannot listen on ${formatHostPort(listen)} ([api] certificate-listen): ${describeError(error)}`;
      if (this.#problem !== before) log.error("api.certificates-not-taken", { problem: this.#problem });
    }
  }

  async #admit(socket: SecureSocket): Promise<void> {
    const address = withoutIpv4MappedPrefix(socket.remoteAddress);
    if (this.#connections.size >= CONNECTIONS_MAX) {
      this.#logRefusal(`${this.#connections.size} connections are open already`, address);
      socket.destroy();
      return;
    }
    let clientCertificate: PresentedCertificate;
    try {
      clientCertificate = readClientCertificate(socket.certificate.raw);
    } catch (error) {
      this.#logRefusal(`its certificate cannot be read: ${String(error)}`, address);
      socket.destroy();
      return;
    }
    this.#connectionCount += 1;
    const { directory, firstAnswerMs = FIRST_ANSWER_TIMEOUT_MS } = this.#options;
    const path = join(directory, String(this.#connectionCount % SOCKET_NAME_COUNT));
    const connection = new ProxiedConnection(socket, firstAnswerMs, () =>
      this.#connections.delete(connection),
    );
    this.#connections.add(connection);
    // A killed process may have left a socket file of this name.
    rmSync(path, { force: true });
    try {
      await connection.open(path, (at) =>
        serveProxiedConnection(this.#options.api, at, { address, shown: clientCertificate }),
      );
    } catch (error) {
      // If the client has disconnected already, the failure is no error.
      if (connection.isEnded) return;
      connection.end();
      this.#options.log.error("api.certificate-passage-failed", { error: String(error) });
    }
  }

  #closeConnections(): void {
    for (const connection of [...this.#connections]) connection.end();
  }

  #logRefusal(reason: string, address: string): void {
    const { clock, log } = this.#options;
    const from = withoutIpv4MappedPrefix(address);
    if (this.#refusalLogLimiter.isNew(from, reason, clock.nowMs()))
      log.warn("api.certificate-refused", { reason, address: from });
  }
}

/** OpenSSL's error messages for a certificate that no trusted CA has signed. */
const UNKNOWN_CA_PATTERN = /unable to|self.signed|signature failure/i;
const NAME_CHARACTERS_MAX = 200;

/**
 * Explains to administrators why a certificate was refused. The names in a certificate from an unknown CA are
 * only claims.
 */
function describeRefusedCertificate(reason: string, der: Uint8Array): string {
  const why = UNKNOWN_CA_PATTERN.test(reason) ? "no trusted authority has signed the certificate" : reason;
  try {
    const { subject, issuer, attributes } = readClientCertificate(der);
    const [name, issuerName] = [subject, issuer].map((each) => each.slice(0, NAME_CHARACTERS_MAX));
    return `${why}: ${name}, issued by ${issuerName}, SHA-256 ${attributes.sha256.join()}`;
  } catch (error) {
    return `${why}; it cannot be read: ${describeError(error)}`;
  }
}

function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return "code" in error && error.code === "EADDRINUSE"
    ? "the port is in use by another program"
    : error.message;
}

type ServerSocket = Bun.Socket<undefined>;

/** One client's TLS connection, whose decrypted data is relayed to the HTTP server for that client. */
class ProxiedConnection {
  readonly #clientSocket: SecureSocket;
  readonly #onEnded: () => void;
  readonly #firstAnswerTimer: ReturnType<typeof setTimeout>;
  #serverSocket: ServerSocket | null = null;
  #stopServer: ReturnType<typeof serveProxiedConnection> | null = null;
  /** The client's data that has not been written to the server yet. */
  #buffered: Uint8Array[] = [];
  /**
   * True once the server has closed its side. Data that is still buffered is delivered to the client first.
   */
  #isServerClosed = false;
  #isEnded = false;

  constructor(clientSocket: SecureSocket, firstAnswerMs: number, onEnded: () => void) {
    this.#clientSocket = clientSocket;
    this.#onEnded = onEnded;
    this.#firstAnswerTimer = setTimeout(() => this.end(), firstAnswerMs);
    clientSocket.setEvents({
      onData: (chunk) => this.#forwardToServer(new Uint8Array(chunk)),
      onDrain: () => {
        if (this.#isServerClosed) this.end();
        else this.#serverSocket?.resume();
      },
      onClose: () => this.end(),
    });
  }

  get isEnded(): boolean {
    return this.#isEnded;
  }

  async open(
    path: string,
    serve: (path: string) => ReturnType<typeof serveProxiedConnection>,
  ): Promise<void> {
    this.#stopServer = serve(path);
    try {
      const serverSocket = await Bun.connect<undefined>({
        unix: path,
        socket: {
          data: (_, chunk) => this.#forwardToClient(new Uint8Array(chunk)),
          drain: () => this.#flush(),
          close: () => this.#onServerClosed(),
          error: () => this.end(),
        },
      });
      this.#serverSocket = serverSocket;
    } finally {
      // Stopping the server's listener would close the connection after its first answer. So only the socket
      // file is removed, and without the file nobody else can connect.
      rmSync(path, { force: true });
    }
    if (this.#isEnded) this.#serverSocket.end();
    else this.#flush();
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    clearTimeout(this.#firstAnswerTimer);
    this.#buffered = [];
    this.#serverSocket?.end();
    this.#clientSocket.destroy();
    void this.#stopServer?.();
    this.#onEnded();
  }

  #forwardToServer(chunk: Uint8Array): void {
    this.#buffered.push(chunk);
    const bytes = this.#buffered.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (bytes > BUFFERED_BYTES_MAX) this.end();
    else this.#flush();
  }

  #flush(): void {
    while (this.#serverSocket !== null && !this.#isEnded) {
      const [first] = this.#buffered;
      if (first === undefined) return;
      const writtenBytes = Math.max(0, this.#serverSocket.write(first));
      if (writtenBytes < first.byteLength) {
        this.#buffered[0] = first.subarray(writtenBytes);
        return;
      }
      this.#buffered.shift();
    }
  }

  #forwardToClient(chunk: Uint8Array): void {
    if (this.#isEnded) return;
    clearTimeout(this.#firstAnswerTimer);
    // If the client reads slowly, reading from the server is paused.
    if (!this.#clientSocket.write(chunk)) this.#serverSocket?.pause();
  }

  #onServerClosed(): void {
    this.#isServerClosed = true;
    if (!this.#clientSocket.hasUnsent) this.end();
  }
}
