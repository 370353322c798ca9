/** Checks whether a remote PostgreSQL is responsive, without logging in. */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Address, parseAddress } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

/** @see https://www.postgresql.org/docs/current/protocol-message-formats.html */
const SSL_REQUEST = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);

/**
 * Checks whether the PostgreSQL at host:port answers an `SSLRequest`, which needs no login, no catalog and no
 * free connection slot. An accepted TCP connection is no evidence, because the kernel also accepts one for a
 * frozen server, and a proxy for a dead server. Never rejects.
 */
export function pingPostgres(address: string, deadlineMs: number): Promise<boolean> {
  const parsedAddress = parseAddress(address);
  if (!parsedAddress.ok) return Promise.resolve(false);
  const { host, port } = parsedAddress.value;
  const pings = hostsToDial(host).map((each) => pingAddress({ host: each, port }, deadlineMs));
  // The first answer decides immediately, because another IP address of the host may never answer.
  return Promise.any(pings.map(async (ping) => (await ping) || Promise.reject(ping))).catch(() => false);
}

function pingAddress(target: Address, deadlineMs: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect(target, () => socket.write(SSL_REQUEST));
  const giveUp = (): void => {
    clearTimeout(timer);
    socket.destroy();
    resolve(false);
  };
  const timer = setTimeout(giveUp, deadlineMs).unref();
  socket.on("error", giveUp).on("close", giveUp);
  socket.once("data", (answer: Buffer) => {
    const letter = answer.toString("latin1", 0, 1);
    resolve(letter === "S" || letter === "N");
    if (letter !== "S") return void socket.end();
    // The TLS handshake is completed, because the server would log an aborted one. The server's certificate
    // need not be verified, because nothing is sent after the handshake.
    const tlsSocket = connectTls({ socket, rejectUnauthorized: false }, () => tlsSocket.end());
    tlsSocket.on("error", giveUp).on("close", giveUp).resume();
  });
  return promise;
}
