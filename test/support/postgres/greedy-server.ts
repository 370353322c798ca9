/** A server on loopback that begins a SCRAM login as PostgreSQL does, and then behaves as a test says. */
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

export interface GreedyServer extends Disposable {
  readonly port: number;
  /** How many clients have sent their first SCRAM message. */
  readonly logins: () => number;
}

/** Every certificate of a member names 127.0.0.1, so a test of a wrong name needs another address. */
export const GREEDY_HOST = "127.0.0.2";
const SSL_REQUEST_CODE = 80_877_103;

export function serverMessage(type: string, body: Buffer): Buffer {
  const head = Buffer.from(`${type}\0\0\0\0`);
  head.writeUInt32BE(4 + body.length, 1);
  return Buffer.concat([head, body]);
}

const authentication = (code: number, text: string) =>
  serverMessage("R", Buffer.concat([Buffer.from([0, 0, 0, code]), Buffer.from(text)]));

/**
 * @param demand is called when the client expects the salt and the iterations. `challenge` builds that
 * message from its last attributes, such as `i=4096`.
 * @param tls the server's certificate and key. Without them it declines TLS.
 */
export async function startGreedyServer(
  demand: (socket: Socket, challenge: (attributes: string) => Buffer) => void,
  tls?: { readonly cert: string; readonly key: string },
): Promise<GreedyServer> {
  const sockets: Socket[] = [];
  let logins = 0;
  const serve = (socket: Socket) => {
    sockets.push(socket);
    // Clients are expected to hang up on this server.
    socket.on("error", () => socket.destroy());
    socket.on("data", (bytes: Buffer) => {
      if (bytes.length === 8 && bytes.readUInt32BE(4) === SSL_REQUEST_CODE) {
        if (secure === null) return void socket.write("N");
        socket.removeAllListeners("data");
        socket.write("S");
        return void secure.emit("connection", socket);
      }
      if (bytes[0] === 0) return void socket.write(authentication(10, "SCRAM-SHA-256\0\0"));
      const nonce = /n=[^,]*,r=(.+)$/.exec(bytes.toString())?.[1];
      if (nonce === undefined) return;
      logins += 1;
      demand(socket, (attributes) => authentication(11, `r=${nonce}more,s=c2FsdA==,${attributes}`));
    });
  };
  const secure = tls === undefined ? null : createTlsServer(tls, serve);
  const server = createServer(serve).listen(0, GREEDY_HOST);
  await once(server, "listening");
  return {
    port: (server.address() as AddressInfo).port,
    logins: () => logins,
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
