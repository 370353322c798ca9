/**
 * Opens the driver's connection to a publisher, and limits what the publisher can demand during the login.
 * With SCRAM the server chooses the number of iterations. The driver accepts two billion, and nothing can
 * cancel their computation, so a few logins would occupy the threads that also read the member's files. Only
 * the owner of the socket sees that number, so TLS is negotiated here and not in the driver.
 */
import { connect, isIP, type Socket } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { SCRAM_ITERATIONS_MAX } from "../../base/scram.ts";

export interface PublisherAddress {
  /** A host name, an IP address, or the directory of a Unix socket. */
  readonly host: string;
  readonly port: number;
}

const SSL_REQUEST = Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]);
const SSL_ACCEPTED = "S".charCodeAt(0);
const AUTHENTICATION = "R".charCodeAt(0);
const SASL_CONTINUE = 11;
/** A server sends about 120 bytes before it needs the password. */
const LOGIN_BYTES_MAX = 16_384;
const CLOSED = "the publisher closed the connection";

/** One connection with one login. `open` and `password` serve the driver's options `socket` and `password`. */
export class PublisherConnection {
  readonly #address: PublisherAddress;
  readonly #tls: ConnectionOptions | null;
  readonly #sockets: Socket[] = [];
  #received = Buffer.alloc(0);
  #isSpent = false;
  #hasGivenPassword = false;

  /** @param tls the options of TLS, or null for a connection without it. */
  constructor(address: PublisherAddress, tls: ConnectionOptions | null) {
    this.#address = address;
    this.#tls = tls;
  }

  /**
   * Connects, but only once. If a server hangs up during the login, the driver connects again without any
   * pause, and each login would start another computation.
   */
  async open(): Promise<Socket> {
    if (this.#isSpent) throw new Error(CLOSED);
    this.#isSpent = true;
    const { host, port } = this.#address;
    let socket = this.#own(host.includes("/") ? connect(`${host}/.s.PGSQL.${port}`) : connect(port, host));
    await nextEvent(socket, "connect");
    if (this.#tls !== null) {
      socket.write(SSL_REQUEST);
      const answer = await nextEvent<Buffer>(socket, "data");
      if (answer[0] !== SSL_ACCEPTED) throw new Error("the publisher does not offer TLS");
      const serverName = isIP(host) === 0 ? { servername: host } : {};
      socket = this.#own(connectTls({ socket, host, ...serverName, ...this.#tls }));
      await nextEvent(socket, "secureConnect");
    }
    // This listener precedes the driver's, so it has seen each message on which the driver acts.
    socket.on("data", (bytes: Buffer) => {
      if (this.#received.length <= LOGIN_BYTES_MAX) this.#received = Buffer.concat([this.#received, bytes]);
    });
    return socket;
  }

  /**
   * Returns the password, which the driver needs before each computation.
   * @throws if the publisher demands too much. The driver then ends the login with that error.
   */
  password(password: string): string {
    if (this.#hasGivenPassword || this.#received.length > LOGIN_BYTES_MAX)
      throw new Error("the publisher does not follow PostgreSQL's protocol for a login");
    this.#hasGivenPassword = true;
    if (scramIterationsIn(this.#received).some((count) => count > SCRAM_ITERATIONS_MAX))
      throw new Error(
        `the publisher asks for more than ${SCRAM_ITERATIONS_MAX} SCRAM iterations. Lower scram_iterations there, and set the role's password again`,
      );
    return password;
  }

  /** Frees the socket. The driver closes only its own direction, and then waits for the server. */
  close(): void {
    this.#isSpent = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #own(socket: Socket): Socket {
    this.#sockets.push(socket);
    return socket;
  }
}

/**
 * Waits for an event of a socket. The listener for errors stays, because the socket below TLS has no other,
 * and an error without a listener would be an uncaught exception.
 */
function nextEvent<Value = void>(socket: Socket, event: string): Promise<Value> {
  return new Promise((resolve, reject) => {
    socket.once(event, resolve);
    socket.on("error", reject);
    socket.once("close", () => reject(new Error(CLOSED)));
  });
}

/** Returns the iteration counts in a server's messages. It reads them more leniently than the driver does. */
function scramIterationsIn(bytes: Buffer): readonly number[] {
  const counts: number[] = [];
  for (let rest = bytes; rest.length >= 9; rest = rest.subarray(1 + rest.readUInt32BE(1))) {
    if (rest[0] !== AUTHENTICATION || rest.readUInt32BE(5) !== SASL_CONTINUE) continue;
    for (const attribute of rest.toString("utf8", 9, 1 + rest.readUInt32BE(1)).split(",")) {
      // biome-ignore lint/correctness/useParseIntRadix: a count in hexadecimal is refused too.
      if (attribute.startsWith("i")) counts.push(Number.parseInt(attribute.slice(2)));
    }
  }
  return counts;
}
