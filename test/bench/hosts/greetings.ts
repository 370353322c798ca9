/**
 * Listens to how the real HAProxy opens a check. The file does not say which key exchange it offers, because that depends on the host's
 * OpenSSL, and the key exchange is much of what a check costs.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { LocalHaproxy } from "../../support/applications/local-haproxy.ts";
import { untilTrue } from "../../support/until.ts";
import type { PrintedCheck } from "./printed-checks.ts";

export interface Greetings {
  /** The groups of the key exchange, in HAProxy's order. */
  readonly groups: readonly string[];
  /** The bytes of `ssl-hello-chk`, in hexadecimal. Empty if the file has no such check. */
  readonly helloHex: string;
}

/** The light client offers only these, and leaves out the others. */
const GROUP_NAMES: Readonly<Record<number, string>> = {
  23: "P-256",
  24: "P-384",
  25: "P-521",
  29: "X25519",
  4588: "X25519MLKEM768",
};
const SUPPORTED_GROUPS_EXTENSION = 10;
const SSL_3 = 0x0300;
/** The headers of the record and of the message, the version and the random bytes come before the session's id. */
const SESSION_ID_AT = 43;

/** Runs the file with a listener of this process in the place of every server. */
export async function hearGreetings(
  file: string,
  checks: readonly PrintedCheck[],
  directory: string,
): Promise<Greetings> {
  const heard: { tls?: Buffer; hello?: Buffer } = {};
  const listener = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    socket: {
      data(socket, bytes) {
        heard[bytes.readUInt16BE(1) === SSL_3 ? "hello" : "tls"] = Buffer.from(bytes);
        socket.terminate();
      },
    },
  });
  const path = join(directory, "overheard.cfg");
  writeFileSync(path, file.replaceAll(/^( +server \S+) \S+( port \d+)?/gm, `$1 127.0.0.1:${listener.port}`));
  const haproxy = new LocalHaproxy(path);
  try {
    const hasHello = checks.some(({ kind }) => kind === "hello");
    await untilTrue("HAProxy checks", () => "tls" in heard && (!hasHello || "hello" in heard));
  } finally {
    await haproxy.remove();
    listener.stop(true);
  }
  return { groups: groupsOf(heard.tls ?? Buffer.of()), helloHex: heard.hello?.toString("hex") ?? "" };
}

function groupsOf(clientHello: Buffer): readonly string[] {
  const ciphersAt = SESSION_ID_AT + 1 + clientHello.readUInt8(SESSION_ID_AT);
  const compressionsAt = ciphersAt + 2 + clientHello.readUInt16BE(ciphersAt);
  let at = compressionsAt + 1 + clientHello.readUInt8(compressionsAt) + 2;
  while (clientHello.readUInt16BE(at) !== SUPPORTED_GROUPS_EXTENSION)
    at += 4 + clientHello.readUInt16BE(at + 2);
  const ids = Array.from({ length: clientHello.readUInt16BE(at + 4) / 2 }, (_, index) =>
    clientHello.readUInt16BE(at + 6 + 2 * index),
  );
  if (GROUP_NAMES[ids[0] ?? 0] === undefined)
    throw new Error(`the light client does not have the group ${ids[0]}, which HAProxy prefers`);
  return ids.flatMap((id) => GROUP_NAMES[id] ?? []);
}
