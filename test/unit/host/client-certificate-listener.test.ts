/** The port that asks for a certificate, over real TLS, with what clients do to it. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import type { PresentedCertificate } from "../../../src/api/identity/presented-certificate.ts";
import type { Api } from "../../../src/api/server/create-api.ts";
import type { TlsMaterial } from "../../../src/api/server/listen-api.ts";
import type { Log } from "../../../src/base/log.ts";
import { ClientCertificateListener } from "../../../src/host/identity/client-certificate-listener.ts";
import { ClientAuthority, type Issued } from "../../support/identity/client-authority.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { wording } from "../../support/wording/wording.ts";
import { selfSigned } from "../api/certificates.ts";

const authority = await ClientAuthority.create([{ CN: ["Corp CA"] }]);
const stranger = await ClientAuthority.create([{ CN: ["Corp CA"] }]);
const own: TlsMaterial = await selfSigned("m1");
const ann = await authority.issue({ subject: [{ CN: ["ann"] }] });
const bob = await authority.issue({ subject: [{ CN: ["bob"] }] });

const OK: Api = {
  handle: async () => new Response("ok"),
  recordRejectedConnection() {},
  getAsViewer: async () => new Response("ok"),
  health: () => ({ view: null, body: {} }),
};

interface Seen {
  readonly who: string | undefined;
  readonly address: string | null;
  readonly body: string;
}

let place: string;
let directory: string;
let seen: Seen[];
let told: string[];
let listener: ClientCertificateListener;
let answer: (request: Request) => Response;

beforeEach(() => {
  place = mkdtempSync(join(tmpdir(), "door-"));
  directory = join(place, "door");
  seen = [];
  told = [];
  answer = () => new Response("ok");
  const api: Api = {
    async handle(request, _origin, addressOf = () => null, shown: PresentedCertificate | null = null) {
      seen.push({ who: shown?.attributes.cn[0], address: addressOf(), body: await request.text() });
      return answer(request);
    },
    health: () => ({ view: null, body: {} }),
    getAsViewer: OK.getAsViewer,
    recordRejectedConnection: (address, why) => void told.push(`${address} ${why()}`),
  };
  const note = (event: string, fields?: object) => void told.push(`${event} ${JSON.stringify(fields)}`);
  const log: Log = { error: note, warn: note, info: () => undefined, debug: () => undefined };
  listener = new ClientCertificateListener({
    api,
    listen: { host: "127.0.0.1", port: 0 },
    directory,
    clock: realClock,
    log,
  });
});
afterEach(() => {
  listener.stop();
  rmSync(place, { recursive: true });
});

function open(): void {
  listener.setServerCertificate(own.cert, own.key);
  listener.trust(authority.pem);
}

const url = (path = "/") => `https://127.0.0.1:${listener.port}${path}`;
const tlsOf = (issued: Issued | null, ca = own.cert) => ({
  ca,
  ...(issued === null ? {} : { cert: issued.cert, key: issued.key }),
});
const get = (issued: Issued | null, init: RequestInit & { ca?: string } = {}): Promise<Response> =>
  fetch(url(), { keepalive: false, ...init, tls: tlsOf(issued, init.ca) } as RequestInit);
/** A connection that stands: each request is sent once the one before is answered. */
function standing(issued: Issued) {
  const { port } = listener;
  if (port === null) throw new Error("the door is shut");
  const socket = connect({ host: "127.0.0.1", port, ...tlsOf(issued) });
  let text = "";
  let wake: (() => void) | null = null;
  const more = () =>
    new Promise<void>((resolve) => {
      wake = resolve;
    });
  const ended = new Promise<void>((resolve) => socket.once("close", () => resolve()));
  socket.on("error", () => undefined);
  socket.on("data", (chunk: Buffer) => {
    text += chunk.toString("latin1");
    wake?.();
  });
  return {
    socket,
    ended,
    async ask(path: string, wanted = "ok"): Promise<void> {
      text = "";
      socket.write(`GET ${path} HTTP/1.1\r\nhost: m1\r\n\r\n`);
      while (!text.endsWith(wanted)) await more();
    },
  };
}

describe("a client with a certificate", () => {
  test("of a trusted CA is let in, and distinguished from others", async () => {
    open();
    const all = Array.from({ length: 40 }, (_, index) => get(index % 2 === 0 ? ann : bob));
    expect(new Set((await Promise.all(all)).map(({ status }) => status))).toEqual(new Set([200]));
    const names = seen.map(({ who }) => who).sort();
    expect(names).toEqual([...Array<string>(20).fill("ann"), ...Array<string>(20).fill("bob")]);
    expect(new Set(seen.map(({ address }) => address))).toEqual(new Set(["127.0.0.1"]));
  });

  test("of an intermediate CA is let in", async () => {
    open();
    const below = await authority.below([{ CN: ["Team CA"] }]);
    const carol = await below.issue({ subject: [{ CN: ["carol"] }] });
    expect((await get(carol)).status).toBe(200);
    expect(seen).toMatchObject([{ who: "carol" }]);
  });

  test("can use one connection for any number of requests", async () => {
    open();
    const client = standing(ann);
    for (let turn = 0; turn < 20; turn += 1) await client.ask(`/${turn}`);
    expect(seen.map(({ who }) => who)).toEqual(Array<string>(20).fill("ann"));
    client.socket.destroy();
  });

  test("can send much, and read much slowly", async () => {
    open();
    const sent = "x".repeat(900_000);
    expect((await get(ann, { method: "POST", body: sent })).status).toBe(200);
    expect(seen[0]?.body).toBe(sent);
    const bytes = 64 * 1024 * 1024;
    answer = () => new Response(new Uint8Array(bytes).fill(7));
    const reader = (await get(ann)).body?.getReader();
    if (reader === undefined) throw new Error("no body");
    await Bun.sleep(50);
    let count = 0;
    for (let part = await reader.read(); !part.done; part = await reader.read())
      count += part.value.byteLength;
    expect(count).toBe(bytes);
  });

  test("can read an endless stream", async () => {
    open();
    answer = () =>
      new Response(
        new ReadableStream({
          async start(controller) {
            for (const each of ["one", "two"]) {
              controller.enqueue(new TextEncoder().encode(each));
              await Bun.sleep(5);
            }
            controller.close();
          },
        }),
        { headers: { "content-type": "text/event-stream" } },
      );
    expect(await (await get(ann, { headers: { accept: "text/event-stream" } })).text()).toBe("onetwo");
  });

  /** With what whoever keeps the cluster is told; null: nothing came as far as here. */
  const ofAnn = (why: string) => `127.0.0.1 ${wording("issued-by-sha", why, "CN=ann", "CN=Corp CA")}`;
  const refused: readonly (readonly [string, string | null, () => Promise<Issued | null>])[] = [
    [
      "no certificate",
      `api.certificate-refused {"reason":"${wording("client-sent-no-certificate")}"`,
      async () => null,
    ],
    [
      "one of an authority with the same name",
      ofAnn(wording("no-trusted-authority-has-signed")),
      async () => stranger.issue({ subject: [{ CN: ["ann"] }] }),
    ],
    [
      "one that has ended",
      ofAnn("certificate has expired"),
      async () => authority.issue({ subject: [{ CN: ["ann"] }], notAfter: new Date("2021-01-01") }),
    ],
    ["another's, without the key", null, async () => ({ ...ann, key: bob.key })],
  ];
  test.each(refused)("never speaks HTTP with %s", async (_what, expected, make) => {
    open();
    const shown = await make();
    expect(
      await get(shown).then(
        () => "answered",
        () => "refused",
      ),
    ).toBe("refused");
    expect(seen).toEqual([]);
    expect(told).toEqual(expected === null ? [] : [expect.stringContaining(expected)]);
    expect((await get(ann)).status).toBe(200);
  });
});

describe("the port for client certificates", () => {
  test("is open only while a CA is trusted", async () => {
    listener.setServerCertificate(own.cert, own.key);
    expect(listener.port).toBeNull();
    listener.trust(authority.pem);
    const { port } = listener;
    const client = standing(ann);
    await client.ask("/");
    listener.trust(null);
    expect(listener.port).toBeNull();
    await client.ended;
    expect(fetch(`https://127.0.0.1:${port}/`, { keepalive: false, tls: tlsOf(ann) })).rejects.toThrow();
  });

  test("ends its connections when other CAs are trusted", async () => {
    open();
    const client = standing(ann);
    await client.ask("/");
    listener.trust(stranger.pem);
    await client.ended;
    expect(
      await get(ann).then(
        () => "answered",
        () => "refused",
      ),
    ).toBe("refused");
    expect((await get(await stranger.issue({ subject: [{ CN: ["dan"] }] }))).status).toBe(200);
  });

  test("uses a new certificate of its own without ending connections", async () => {
    open();
    const client = standing(ann);
    await client.ask("/");
    const next = await selfSigned("m1-next");
    listener.setServerCertificate(next.cert, next.key);
    await client.ask("/again");
    expect((await get(ann, { ca: next.cert })).status).toBe(200);
    expect(
      await get(ann).then(
        () => "answered",
        () => "refused",
      ),
    ).toBe("refused");
    client.socket.destroy();
  });

  test("says why it is closed if another program uses the port", async () => {
    const other = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: () => undefined } });
    const { port } = other;
    const log: Log = { error: (event) => void told.push(event), warn() {}, info() {}, debug() {} };
    let nowMs = 0;
    const shut = new ClientCertificateListener({
      api: OK,
      listen: { host: "127.0.0.1", port },
      directory,
      clock: { ...realClock, nowMs: () => nowMs },
      log,
    });
    shut.setServerCertificate(own.cert, own.key);
    shut.trust(authority.pem);
    shut.trust(authority.pem);
    expect([shut.port, shut.problem]).toEqual([
      null,
      expect.stringContaining(
        `127.0.0.1:${port} ([api] certificate-listen): ${wording("port-is-in-use-by-another-program")}`,
      ),
    ]);
    other.stop(true);
    nowMs = 10_000;
    shut.trust(authority.pem);
    expect([shut.port, shut.problem, told]).toEqual([port, null, ["api.certificates-not-taken"]]);
    shut.stop();
  });

  test("disconnects a client that sends nothing, or half a request", async () => {
    const log: Log = { error() {}, warn() {}, info() {}, debug() {} };
    const listen = { host: "127.0.0.1", port: 0 };
    listener.stop();
    listener = new ClientCertificateListener({
      api: OK,
      listen,
      directory,
      firstAnswerMs: 200,
      clock: realClock,
      log,
    });
    open();
    const [silent, halting, asking] = [standing(ann), standing(ann), standing(bob)];
    await asking.ask("/");
    halting.socket.write("GET / HT");
    await Promise.all([silent.ended, halting.ended]);
    await asking.ask("/again");
    asking.socket.destroy();
  });

  test("leaves no files behind, and its inner sockets let nobody in", async () => {
    open();
    const client = standing(ann);
    await client.ask("/");
    expect(statSync(directory).mode & 0o777).toBe(0o700);
    expect(readdirSync(directory)).toEqual([]);
    listener.stop();
    await client.ended;
    expect(existsSync(directory)).toBe(false);
  });
});
