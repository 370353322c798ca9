/**
 * Opens the API's listeners: a Unix socket, an HTTPS port, and an optional port for health checks without
 * TLS. The TCP ports are opened with `SO_REUSEPORT`, so that the supervisor can answer health checks on them
 * while the member is not running.
 */
import { chmod, mkdtemp, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { HealthEndpoints, PortCertificate } from "../../cluster/status/health-notice.ts";
import type { Origin } from "../http/access.ts";
import { CLUSTER_SERVER_NAME } from "../http/credential.ts";
import type { PresentedCertificate } from "../identity/presented-certificate.ts";
import { SPEC_BYTES_MAX } from "../spec/spec-size.ts";
import { AwaitedPort, type PortClaim } from "./awaited-port.ts";
import type { Api } from "./create-api.ts";

export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /**
   * The certificate for clients that request the server name `CLUSTER_SERVER_NAME`. It is needed if `cert`
   * was not signed by the cluster's CA.
   */
  readonly ofCluster?: { readonly cert: string; readonly key: string };
}

export interface ListenOptions {
  /** The HTTPS listener. If null, the API is served only on the Unix socket. */
  readonly tcp: { readonly hostname: string; readonly port: number; readonly tls: TlsMaterial } | null;
  /** The listener for health checks without TLS. If null or absent, there is no such port. */
  readonly health?: { readonly hostname: string; readonly port: number } | null;
  /**
   * Set if another program may still own the health check port. If absent, the port is opened immediately.
   */
  readonly healthClaim?: PortClaim;
  readonly unixPath: string;
  /**
   * The ports on which the supervisor answers while this member is not running. If absent, no port is shared.
   */
  readonly shared?: SharedPorts;
}

export interface SharedPorts {
  readonly ports: readonly number[];
  /** Calls `open` in such a way that the supervisor can share the port of the new listener. */
  readonly open: <Opened>(open: () => Opened) => Opened;
  /** Makes the supervisor close its listeners. This is needed if their ports cannot be shared. */
  readonly free: () => Promise<void>;
}

export interface ApiListener {
  /**
   * The HTTPS port that was actually bound, which matters if 0 was configured. Null if there is no HTTPS
   * listener.
   */
  readonly port: number | null;
  /**
   * Changes the certificate on the same port. Open connections keep the old certificate. If the new
   * certificate cannot be used, the old one stays in use.
   */
  renewTls(tls: TlsMaterial): Promise<Result<void, string>>;
  /** The addresses on which health checks are answered, with the certificates of the HTTPS port. */
  readonly place: Pick<HealthEndpoints, "secure" | "plain">;
  /** Closes all listeners. Running HTTPS requests get a short grace period to finish. */
  stop(): Promise<void>;
}

type Server = ReturnType<typeof Bun.serve>;

/** An HTTPS listener, whose certificates are fixed. */
interface SecureServer {
  readonly port: number | null;
  /** Makes every later response close its connection. */
  sendAway(): void;
  stop(isAbrupt: boolean): Promise<void>;
}

/** The number of seconds without traffic after which a TCP connection without a request is closed. */
const IDLE_SECONDS_MAX = 60;
/** How long a response may take. This is longer than any command waits for one. */
const RESPONSE_SECONDS_MAX = 210;
/** How long a listener continues to answer after it has been replaced or told to stop. */
const CLOSE_GRACE_MS = 100;
/** This limit is higher than that of `readJsonBody`, so that the client gets that function's explanation. */
const TRANSPORT_BODY_BYTES_MAX = 2 * SPEC_BYTES_MAX;
/** The options for all listeners. `development` is off, because it would show source code in error pages. */
const COMMON_SERVE_OPTIONS = {
  maxRequestBodySize: TRANSPORT_BODY_BYTES_MAX,
  development: false,
} as const;
const TCP_SERVE_OPTIONS = { ...COMMON_SERVE_OPTIONS, idleTimeout: IDLE_SECONDS_MAX } as const;
/**
 * Bun's types allow `idleTimeout` only for TCP. But it is also the only setting that has an effect on a Unix
 * socket, where `server.timeout()` does nothing and the default is ten seconds.
 */
const UNIX_SERVE_OPTIONS: object = { ...COMMON_SERVE_OPTIONS, idleTimeout: RESPONSE_SECONDS_MAX };

const NOT_SHARED: SharedPorts = { ports: [], open: (open) => open(), free: async () => undefined };

/**
 * Opens the API on HTTPS and on a Unix socket. The socket has mode 0600, and requests over it need no token.
 *
 * @returns the listener, or the reason why the API cannot listen. If a port is in use, the reason names the
 * configuration key.
 */
export async function listenApi(api: Api, options: ListenOptions): Promise<Result<ApiListener, string>> {
  const unixListener = await listenUnix(api, options.unixPath);
  if (!unixListener.ok) return unixListener;
  const { tcp, health = null, healthClaim, shared = NOT_SHARED } = options;
  const openHealth = ({ hostname, port }: NonNullable<HealthEndpoints["plain"]>) =>
    listenIfPortFree({ hostname, port, key: "health-listen" }, shared, () =>
      shared.open(() => listenWithoutTls(api, hostname, port)),
    );
  const awaitedHealthPort =
    health === null || healthClaim === undefined
      ? null
      : new AwaitedPort(healthClaim, () => openHealth(health));
  const plainHealthAddress = () =>
    awaitedHealthPort === null || awaitedHealthPort.isPermanentlyOpen ? health : null;
  const plainHealthServer =
    health === null || awaitedHealthPort !== null ? ok(null) : await openHealth(health);
  if (!plainHealthServer.ok) {
    await unixListener.value.stop();
    return plainHealthServer;
  }
  const otherListeners: Stoppable = {
    async stop() {
      await awaitedHealthPort?.stop();
      await plainHealthServer.value?.stop(true);
      await unixListener.value.stop();
    },
  };
  if (tcp === null) return ok(createListener(api, null, otherListeners, null, plainHealthAddress, shared));
  const server = await listenIfPortFree({ ...tcp, key: "listen" }, shared, () =>
    shared.open(() => listenTcp(api, tcp.hostname, tcp.port, tcp.tls)),
  );
  if (!server.ok) {
    await otherListeners.stop();
    return server;
  }
  return ok(createListener(api, server.value, otherListeners, tcp, plainHealthAddress, shared));
}

function createListener(
  api: Api,
  initialServer: SecureServer | null,
  otherListeners: Stoppable,
  tcp: ListenOptions["tcp"],
  plainHealthAddress: () => HealthEndpoints["plain"],
  shared: SharedPorts,
): ApiListener {
  const hostname = tcp?.hostname ?? null;
  let server = initialServer;
  let currentTls = tcp?.tls ?? null;
  let isStopped = false;
  const port = initialServer?.port ?? null;
  /** The replaced listeners, which may still have open connections. */
  const retired: SecureServer[] = [];
  return {
    port,
    get place() {
      if (hostname === null || port === null || currentTls === null)
        return { secure: null, plain: plainHealthAddress() };
      return {
        secure: { hostname, port, certificates: certificatesOf(currentTls) },
        plain: plainHealthAddress(),
      };
    },
    async renewTls(tls) {
      if (hostname === null || port === null || isStopped) return ok(undefined);
      // Bun's `reload()` keeps the old certificate, so a second listener is opened, and shares the port with
      // the old one for a moment.
      const next = shared.open(() => listenTcp(api, hostname, port, tls));
      if (!next.ok) return next;
      const former = server;
      server = next.value;
      if (former !== null) {
        retired.push(former);
        former.sendAway();
        // A client that sends a request during the grace period gets a response. Idle connections are closed
        // afterwards.
        await setTimeout(CLOSE_GRACE_MS);
        // The promise is not awaited, because it waits for the last connection, which may be an endless
        // stream.
        void former.stop(false);
      }
      // The supervisor reopens its own listener when it learns of the new certificate, so the certificate is
      // published last. If the supervisor reopened earlier, the kernel would give it the connections of the
      // listener that is closing.
      currentTls = tls;
      return ok(undefined);
    },
    async stop() {
      isStopped = true;
      const all = server === null ? retired : [...retired, server];
      server = null;
      // Once the listeners stop accepting, the supervisor answers on their ports. Running requests get a
      // short grace period to finish.
      for (const each of all) void each.stop(false);
      if (all.length > 0) await setTimeout(CLOSE_GRACE_MS);
      await Promise.all(all.splice(0).map((each) => each.stop(true)));
      await otherListeners.stop();
    },
  };
}

/**
 * Opens the first listener on a port, and makes sure that only the supervisor shares that port. Listeners
 * with `SO_REUSEPORT` do not notice each other, so a test bind without that option checks for other programs.
 */
async function listenIfPortFree<Listening>(
  { hostname, port, key }: { readonly hostname: string; readonly port: number; readonly key: ListenKey },
  { ports, free }: SharedPorts,
  listen: () => Result<Listening, string>,
): Promise<Result<Listening, string>> {
  if (ports.includes(port)) {
    const sharedListener = listen();
    if (sharedListener.ok) return sharedListener;
    await free();
  }
  try {
    void Bun.serve({ hostname, port, reusePort: false, fetch: () => new Response() }).stop(true);
  } catch (error) {
    return err(explainListenError(error, hostname, port, key));
  }
  return listen();
}

function certificatesOf(tls: TlsMaterial): readonly PortCertificate[] {
  const mainCertificate = { cert: tls.cert, key: tls.key };
  return tls.ofCluster === undefined
    ? [mainCertificate]
    : [mainCertificate, { ...tls.ofCluster, serverName: CLUSTER_SERVER_NAME }];
}

function listenTcp(api: Api, hostname: string, port: number, tls: TlsMaterial): Result<SecureServer, string> {
  let isDraining = false;
  try {
    const server = Bun.serve({
      hostname,
      port,
      tls: [...certificatesOf(tls)],
      ...TCP_SERVE_OPTIONS,
      reusePort: true,
      async fetch(request, self) {
        const response = await serve(api, request, self, "network");
        if (isDraining) response.headers.set("connection", "close");
        return response;
      },
    });
    return ok({
      port: server.port ?? null,
      sendAway() {
        isDraining = true;
      },
      stop: (isAbrupt) => server.stop(isAbrupt),
    });
  } catch (error) {
    return err(explainListenError(error, hostname, port, "listen"));
  }
}

function listenWithoutTls(api: Api, hostname: string, port: number): Result<Server, string> {
  try {
    return ok(
      Bun.serve({
        hostname,
        port,
        ...TCP_SERVE_OPTIONS,
        reusePort: true,
        fetch: (request, server) => serve(api, request, server, "in-clear"),
      }),
    );
  } catch (error) {
    return err(explainListenError(error, hostname, port, "health-listen"));
  }
}

function serve(api: Api, request: Request, server: Server, origin: Origin): Promise<Response> {
  const isStream = (request.headers.get("accept") ?? "").includes("text/event-stream");
  server.timeout(request, isStream ? 0 : RESPONSE_SECONDS_MAX);
  const addressOf = () => (origin === "local" ? null : (server.requestIP(request)?.address ?? null));
  return api
    .handle(request, origin, addressOf)
    .finally(() => server.timeout(request, isStream ? 0 : IDLE_SECONDS_MAX));
}

/** The client of a connection whose TLS is terminated elsewhere in this process. */
export interface ProxiedClient {
  readonly address: string;
  readonly shown: PresentedCertificate;
}

/**
 * Serves the API without TLS for a single connection, whose TLS is terminated elsewhere in this process. Bun
 * does not tell a handler which connection a request uses, so each such connection gets its own server.
 *
 * @param path the path of a Unix socket, in a directory that only this user can enter.
 * @returns a function that closes the connection and aborts its running requests.
 */
export function serveProxiedConnection(
  api: Api,
  path: string,
  { address, shown }: ProxiedClient,
): () => Promise<void> {
  const server = Bun.serve({
    unix: path,
    ...UNIX_SERVE_OPTIONS,
    fetch: (request) => api.handle(request, "network", () => address, shown),
  });
  return () => server.stop(true);
}

/** The advice for a conflict on port 8008, which is also Patroni's default port. */
export const PATRONI_PORT_HINT =
  'If it is Patroni, let it run: give [api] listen and advertise the port 8018, and set health-listen = "0.0.0.0:8008" (docs/guide/migrating.md)';

type ListenKey = "listen" | "health-listen";

function explainListenError(error: unknown, hostname: string, port: number, key: ListenKey): string {
  const variable = `GUACAMOLE_API_${key.replace("-", "_").toUpperCase()}`;
  const code = codeOf(error);
  if (code === "EADDRINUSE") {
    return `port ${port} on ${hostname} is in use by another program: stop it, or give [api] ${key} in guacamole.toml (${variable}) another port${key === "listen" && port === 8008 ? `. ${PATRONI_PORT_HINT}` : ""}`;
  }
  if (code === "EACCES") {
    return `port ${port} needs root: give [api] ${key} in guacamole.toml (${variable}) a port above 1023`;
  }
  if (code === "EADDRNOTAVAIL") {
    return `${hostname} is not an address of this host: correct [api] ${key} in guacamole.toml (${variable})`;
  }
  return `cannot listen on ${hostname}:${port} ([api] ${key} in guacamole.toml): ${messageOf(error)}`;
}

interface Stoppable {
  stop(): Promise<void>;
}

/** The kernel's limit for the path of a Unix socket, minus the length of the temporary directory's name. */
const UNIX_PATH_BYTES_MAX = 107 - "/.api-XXXXXX".length;

/**
 * Creates the socket in a private directory, and then moves it into place. Nobody can therefore open the
 * socket before it has the right mode, and it atomically replaces the socket of a killed process.
 */
async function listenUnix(api: Api, path: string): Promise<Result<Stoppable, string>> {
  if (Buffer.byteLength(path) > UNIX_PATH_BYTES_MAX) {
    return err(
      `the path of the Unix socket ${path} is too long: at most ${UNIX_PATH_BYTES_MAX} bytes; use a shorter data-dir`,
    );
  }
  const existingFile = await stat(path).catch(() => null);
  if (existingFile !== null && !existingFile.isSocket()) {
    return err(`${path} exists and is not a socket: remove it, or use another data-dir`);
  }
  if (existingFile !== null && (await hasListener(path))) {
    return err(`another guacamole answers on ${path}: two members cannot share a data-dir`);
  }
  let privateDirectory: string;
  try {
    privateDirectory = await mkdtemp(join(dirname(path), ".api-"));
  } catch (error) {
    return err(`cannot make the Unix socket ${path}: ${messageOf(error)}`);
  }
  try {
    const temporary = join(privateDirectory, "s");
    const server = Bun.serve({
      unix: temporary,
      ...UNIX_SERVE_OPTIONS,
      fetch: (request, self) => serve(api, request, self, "local"),
    });
    await chmod(temporary, 0o600);
    await rename(temporary, path);
    return ok({
      async stop() {
        await server.stop(true);
        await rm(path, { force: true });
      },
    });
  } catch (error) {
    return err(`cannot make the Unix socket ${path}: ${messageOf(error)}`);
  } finally {
    await rm(privateDirectory, { recursive: true, force: true });
  }
}

/**
 * Checks whether a process listens on the Unix socket. The socket of a killed process refuses connections.
 */
async function hasListener(path: string): Promise<boolean> {
  try {
    const socket = await Bun.connect({ unix: path, socket: { data: () => undefined } });
    socket.end();
    return true;
  } catch {
    return false;
  }
}

function codeOf(error: unknown): string | null {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : null;
}
