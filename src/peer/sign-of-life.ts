import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Address, parseAddress } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

/** @see https://www.postgresql.org/docs/current/protocol-message-formats.html */
const SSL_REQUEST = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);

/**
 * Whether the PostgreSQL at host:port answers an `SSLRequest`. That needs no login, no catalog and no free connection. A connection that is
 * only accepted is no sign: the kernel does that for a stopped server, and a proxy for a dead one. Never rejects.
 */
export function askForSign(address: string, deadlineMs: number): Promise<boolean> {
  const place = parseAddress(address);
  if (!place.ok) return Promise.resolve(false);
  const { host, port } = place.value;
  const asked = hostsToDial(host).map((each) => askAt({ host: each, port }, deadlineMs));
  // The first sign counts at once, while another address may be silent.
  return Promise.any(asked.map(async (sign) => (await sign) || Promise.reject(sign))).catch(() => false);
}

function askAt(place: Address, deadlineMs: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect(place, () => socket.write(SSL_REQUEST));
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
    // The server logs a handshake that is broken off. Nothing is sent after it, so it does not matter whose certificate it shows.
    const secure = connectTls({ socket, rejectUnauthorized: false }, () => secure.end());
    secure.on("error", giveUp).on("close", giveUp).resume();
  });
  return promise;
}
