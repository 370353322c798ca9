/** Checks whether a remote PostgreSQL is responsive, without logging in. */
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { type Address, parseAddress } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

/** @see https://www.postgresql.org/docs/current/protocol-message-formats.html */
const SSL_REQUEST = Uint8Array.of(0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f);
const PROTOCOL_3_0 = 0x0003_0000;
/** A message begins with a letter for its type, and four bytes for the length of all but that letter. */
const HEADER_BYTES = 5;
/** The padding exceeds a jumbo frame, and keeps the startup packet below PostgreSQL's limit of 10,000 bytes. */
const PADDING_BYTES = 9_500;
/** PostgreSQL sends this much of the padding at once, because it fills the send buffer. The rest may wait for the login. */
const SEND_BUFFER_BYTES = 8_192;
/** The field of an error that says `cannot_connect_now`: the server is starting, stopping or recovering. */
const CANNOT_CONNECT_NOW = "\0C57P03\0";

/**
 * Checks whether the PostgreSQL at host:port answers an `SSLRequest`, which needs no login, no catalog and no
 * free connection slot. An accepted TCP connection is no evidence, because the kernel also accepts one for a
 * frozen server, and a proxy for a dead server. Never rejects.
 */
export function pingPostgres(address: string, deadlineMs: number): Promise<boolean> {
  return pingEachAddress(address, (target) => pingAddress(target, deadlineMs));
}

/**
 * Checks whether packets of full size reach the PostgreSQL at host:port and come back, and that it is neither
 * starting nor stopping. The startup packet names a long protocol option, and PostgreSQL returns the names of
 * unknown options before it looks at connection limits or the login. So a refusal for those is a sign of life.
 * Never rejects.
 */
export function pingPostgresAtFullSize(address: string, deadlineMs: number): Promise<boolean> {
  return pingEachAddress(address, (target) => pingAddressAtFullSize(target, deadlineMs));
}

function pingEachAddress(address: string, pingOne: (target: Address) => Promise<boolean>): Promise<boolean> {
  const parsedAddress = parseAddress(address);
  if (!parsedAddress.ok) return Promise.resolve(false);
  const { host, port } = parsedAddress.value;
  const pings = hostsToDial(host).map((each) => pingOne({ host: each, port }));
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
  const timer = resetAfter(socket, deadlineMs, giveUp);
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

function pingAddressAtFullSize(target: Address, deadlineMs: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect(target, () => socket.write(paddedStartupPacket()));
  let received = Buffer.alloc(0);
  const finish = (): void => {
    clearTimeout(timer);
    socket.destroy();
    // The padding suffices without a reply to the login, which may be waiting for a lock on a catalog. A server
    // that is starting or stopping says so without waiting.
    resolve(received.length >= SEND_BUFFER_BYTES && !received.includes(CANNOT_CONNECT_NOW));
  };
  const timer = resetAfter(socket, deadlineMs, finish);
  socket.on("error", finish).on("close", finish);
  socket.on("data", (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    // The first message returns the padding, and the second one replies to the login.
    const hasReply = endOfMessage(received, endOfMessage(received, 0)) <= received.length;
    if (hasReply || received.length > 2 * PADDING_BYTES) finish();
  });
  return promise;
}

/**
 * Resets a connection that is still open at its deadline. An ordinary close would wait behind a large packet that
 * the network loses. The server would then keep a process for each ping for a minute, and refuse its clients.
 */
function resetAfter(socket: Socket, deadlineMs: number, onReset: () => void): NodeJS.Timeout {
  return setTimeout(() => {
    if (!socket.connecting) socket.resetAndDestroy();
    onReset();
  }, deadlineMs).unref();
}

/** Returns where the message at `offset` ends, or infinity if its header has not arrived. */
function endOfMessage(received: Buffer, offset: number): number {
  const hasHeader = offset + HEADER_BYTES <= received.length;
  return hasHeader ? offset + 1 + received.readUInt32BE(offset + 1) : Number.POSITIVE_INFINITY;
}

/**
 * Returns a startup packet that guacamole's own rules in `pg_hba.conf` reject, so the probe needs no secret,
 * gets no session, and reaches no login service of the user's. The database's name explains the server's log line.
 */
function paddedStartupPacket(): Buffer {
  const option = `_pq_.${"x".repeat(PADDING_BYTES)}`;
  const fields = Buffer.from(`user\0${REPLICATION_ROLE}\0database\0guacamole_packet_probe\0${option}\0\0\0`);
  const header = Buffer.alloc(8);
  header.writeUInt32BE(header.length + fields.length);
  header.writeUInt32BE(PROTOCOL_3_0, 4);
  return Buffer.concat([header, fields]);
}
