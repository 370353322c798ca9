import { afterEach, expect, test } from "bun:test";
import { connect as connectPlainly } from "node:net";
import { join } from "node:path";
import { connect } from "node:tls";
import { createAuthority } from "../../../src/peer/certificates.ts";
import {
  type Credentials,
  dialSecurely,
  listenSecurely,
  type SecureListener,
  type SecureSocket,
} from "../../../src/peer/secure-socket.ts";
import { ROOT } from "../../support/source-tree.ts";
import { untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";
import { CLUSTER, M1, M2 } from "../store/sample.ts";
import { identityFor } from "./identities.ts";

const authority = await createAuthority(CLUSTER, Date.now());
const foreign = await createAuthority(CLUSTER, Date.now());
const host = "127.0.0.1";
const listeners: SecureListener[] = [];
afterEach(() => {
  for (const listener of listeners.splice(0)) listener.stop();
});

async function credentials(signer: typeof authority, member: typeof M1): Promise<Credentials> {
  const identity = await identityFor(signer, CLUSTER, member);
  return {
    cert: identity.certificatePem,
    key: identity.privateKeyPem,
    ca: identity.authorityPem,
  };
}

interface Server {
  readonly port: number;
  readonly secure: SecureSocket[];
  readonly heard: number[];
  readonly refused: string[];
}

async function serve(deadlineMs: number, countMax = 100): Promise<Server> {
  const secure: SecureSocket[] = [];
  const heard: number[] = [];
  const refused: string[] = [];
  const listener = listenSecurely(
    { host, port: 0 },
    await credentials(authority, M1),
    { deadlineMs, countMax },
    {
      onSecure: (socket) => {
        secure.push(socket);
        socket.setEvents({
          onData: (chunk) => heard.push(chunk.byteLength),
          onDrain: () => undefined,
          onClose: () => undefined,
        });
      },
      onRefused: (reason) => refused.push(reason),
    },
  );
  listeners.push(listener);
  return { port: listener.port, secure, heard, refused };
}

test("of many clients without a certificate of the CA, none is reported or heard", async () => {
  const server = await serve(5_000);
  const { cert, key } = await credentials(foreign, M2);
  const { ca } = await credentials(authority, M2);
  const attempts = Array.from({ length: 60 }, (_, at) => {
    const socket = connect({ host, port: server.port, ca, ...(at % 2 === 0 ? { cert, key } : {}) });
    socket.on("error", () => undefined);
    socket.on("data", () => undefined);
    // A client is done before the server has looked at its certificate: this is on its way already.
    socket.once("secureConnect", () => socket.write("let me in"));
    return new Promise<void>((resolve) => socket.once("close", () => resolve()));
  });
  await Promise.all(attempts);
  expect(server.refused).toHaveLength(60);
  expect([server.secure.length, server.heard.length]).toEqual([0, 0]);
});

test("a client that does not finish the handshake is disconnected", async () => {
  const server = await serve(20);
  const socket = connectPlainly({ host, port: server.port });
  socket.on("error", () => undefined);
  await new Promise<void>((resolve) => socket.once("close", () => resolve()));
  expect(server.refused).toEqual([wording("no-handshake-within-ms", "0.02")]);
});

test("too many handshakes at a time are refused", async () => {
  const server = await serve(200, 3);
  const closed = Array.from({ length: 5 }, () => {
    const socket = connectPlainly({ host, port: server.port });
    socket.on("error", () => undefined);
    return new Promise<void>((resolve) => socket.once("close", () => resolve()));
  });
  await Promise.all(closed);
  expect(server.refused.toSorted()).toEqual([
    ...Array.from({ length: 2 }, () => wording("others-have-not-shown-certificate", "3")),
    ...Array.from({ length: 3 }, () => wording("no-handshake-within-ms", "0.2")),
  ]);
});

test("data for a slow receiver is kept in order", async () => {
  const server = await serve(5_000);
  const total = 40 * 1024 * 1024;
  const own = await credentials(authority, M2);
  const sent = await new Promise<boolean[]>((resolve, reject) => {
    dialSecurely({ host, port: server.port }, own, {
      onFailed: (reason) => reject(new Error(reason)),
      onSecure: (socket) => {
        socket.setEvents({
          onData: () => undefined,
          onDrain: () => resolve(wrote),
          onClose: (reason) => reject(new Error(reason)),
        });
        const wrote = Array.from({ length: 40 }, () => socket.write(new Uint8Array(total / 40)));
      },
    });
  });
  expect(sent).toContain(false);
  await untilTrue(
    "all bytes have arrived",
    () => server.heard.reduce((sum, bytes) => sum + bytes, 0) >= total,
  );
});

const WITHOUT_NETWORK = ["unshare", "--user", "--map-root-user", "--net"];
const hasNamespaces = Bun.spawnSync([...WITHOUT_NETWORK, "true"]).success;

test.skipIf(!hasNamespaces)(
  "an attempt without a route fails after the call has returned (needs namespaces)",
  async () => {
    const script = `
    const { dialSecurely } = await import(${JSON.stringify(join(ROOT, "src/peer/secure-socket.ts"))});
    let order = [];
    const onFailed = () => { order.push("failed"); console.log(order.join(", ")); };
    dialSecurely({ host: "${host}", port: 1 }, JSON.parse(process.env.OWN), { onFailed, onSecure: () => {} });
    order.push("returned");`;
    const OWN = JSON.stringify(await credentials(authority, M2));
    const { stdout } = Bun.spawnSync([...WITHOUT_NETWORK, process.execPath, "-e", script], {
      env: { ...process.env, OWN },
    });
    expect(stdout.toString().trim()).toBe("returned, failed");
  },
);

test("an attempt that was given up reports nothing later", async () => {
  const server = await serve(5_000);
  const told: string[] = [];
  const own = await credentials(authority, M2);
  const giveUp = dialSecurely({ host, port: server.port }, own, {
    onFailed: (reason) => told.push(reason),
    onSecure: () => told.push("secure"),
  });
  giveUp();
  await new Promise<void>((resolve, reject) => {
    dialSecurely({ host, port: server.port }, own, {
      onFailed: (reason) => reject(new Error(reason)),
      onSecure: () => resolve(),
    });
  });
  expect(told).toEqual([]);
});
