/**
 * A name server for a host of a `NamespaceNetwork`, run as `name-server.ts ADDRESS FILE`. At each question it reads the file, which has
 * the IPv4 and IPv6 addresses of each name as JSON. While the file says `null`, it answers nothing.
 */
import { readFileSync } from "node:fs";
import { parseIpAddress } from "../../../src/base/ip-network.ts";

export type Zone = Readonly<Record<string, readonly string[]>> | null;

const [hostname = "", file = ""] = process.argv.slice(2);
const HEADER_BYTES = 12;
const NO_SUCH_NAME = 3;
const ADDRESS_BYTES_OF_TYPE: Readonly<Record<number, number>> = { 1: 4, 28: 16 };

/** @see https://www.rfc-editor.org/rfc/rfc1035#section-4.1 */
function answerTo(query: Buffer, zone: NonNullable<Zone>): Uint8Array {
  const labels: string[] = [];
  let at = HEADER_BYTES;
  for (let length = query.readUint8(at); length > 0; length = query.readUint8(at)) {
    labels.push(query.toString("latin1", at + 1, at + 1 + length));
    at += 1 + length;
  }
  const type = query.readUint16BE(at + 1);
  const addresses = zone[labels.join(".").toLowerCase()];
  const records = (addresses ?? [])
    .map((address) => parseIpAddress(address) ?? [])
    .filter(({ length }) => length === ADDRESS_BYTES_OF_TYPE[type])
    .map((bytes) => [0xc0, HEADER_BYTES, 0, type, 0, 1, 0, 0, 0, 0, 0, bytes.length, ...bytes]);
  const flags = [0x85, 0x80 | (addresses === undefined ? NO_SUCH_NAME : 0)];
  const header = [...query.subarray(0, 2), ...flags, 0, 1, 0, records.length, 0, 0, 0, 0];
  return Uint8Array.from([...header, ...query.subarray(HEADER_BYTES, at + 5), ...records.flat()]);
}

await Bun.udpSocket({
  hostname,
  port: 53,
  socket: {
    data(socket, query, port, address) {
      const zone = JSON.parse(readFileSync(file, "utf8")) as Zone;
      if (zone !== null) socket.send(answerTo(query, zone), port, address);
    },
    // An answer to a program that has ended comes back as an error of the socket.
    error: (_, error) => void process.stderr.write(`${error}\n`),
  },
});
process.stdout.write("ready\n");
