import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtemp, readdir, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { connect } from "node:tls";
import type { AuditRecordDocument } from "../../../../src/api/history/event-documents.ts";
import {
  type ApiListener,
  type ListenOptions,
  listenApi,
  type ProxiedClient,
  serveProxiedConnection,
} from "../../../../src/api/server/listen-api.ts";
import { nextPort } from "../../../support/ports-in-turn.ts";
import { wording } from "../../../support/wording/wording.ts";
import { selfSigned } from "../certificates.ts";
import { ADMIN, checkedApi, createFake, type Fake, living } from "../fixture.ts";

const MODULE = resolve(import.meta.dir, "../../../../src/api/server/listen-api.ts");
let directory: string;
let unixPath: string;
const open: ApiListener[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "api-"));
  unixPath = join(directory, "api.sock");
});

afterEach(async () => {
  for (const listener of open.splice(0)) await listener.stop();
  await rm(directory, { recursive: true, force: true });
});

async function listen(tcp: ListenOptions["tcp"], fake: Fake = createFake()): Promise<ApiListener> {
  const listener = await listenApi(checkedApi(fake.ports), { tcp, unixPath });
  if (!listener.ok) throw new Error(listener.error);
  open.push(listener.value);
  return listener.value;
}

/** Any free port below those that the system hands out by itself. */
async function listenTls(): Promise<{ listener: ApiListener; ca: string; port: number }> {
  const tls = await selfSigned("m1");
  for (let port = 21_000 + (process.pid % 5_000); ; port += 1) {
    const api = checkedApi(createFake().ports);
    const listener = await listenApi(api, { tcp: { hostname: "127.0.0.1", port, tls }, unixPath });
    if (!listener.ok) continue;
    open.push(listener.value);
    return { listener: listener.value, ca: tls.cert, port };
  }
}

describe("a request", () => {
  async function raw(port: number, text: string): Promise<string> {
    const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
    socket.end(text);
    const chunks: Buffer[] = [];
    for await (const chunk of socket) chunks.push(chunk as Buffer);
    return Buffer.concat(chunks).toString();
  }

  // HAProxy's checks are the first, `curl --http1.0 -H Host:` the second.
  test.each([
    "OPTIONS /liveness HTTP/1.0\r\n\r\n",
    "GET /liveness HTTP/1.0\r\n\r\n",
    "HEAD /liveness HTTP/1.0\r\nHost: m1\r\n\r\n",
    "GET /liveness HTTP/1.1\r\nHost:\r\nConnection: close\r\n\r\n",
    "GET /liveness HTTP/1.1\r\nHost: no host\r\nConnection: close\r\n\r\n",
    "GET /liveness?lag=10MB HTTP/1.1\r\nHost: m1:99999\r\nConnection: close\r\n\r\n",
    "GET http://m1/liveness HTTP/1.1\r\nHost: m1\r\nConnection: close\r\n\r\n",
  ])("is answered with any Host header, or without: %j", async (text) => {
    const { port } = await listenTls();
    expect(await raw(port, text)).toStartWith("HTTP/1.1 200 ");
  });

  // As the plan of a takeover does on busy hosts. By itself the runtime ends such a connection after twelve seconds at most.
  test("that takes long is answered on a Unix socket, too", async () => {
    const api = {
      ...checkedApi(createFake().ports),
      handle: () => Bun.sleep(13_000).then(() => new Response("late")),
    };
    const listener = await listenApi(api, { tcp: null, unixPath });
    if (!listener.ok) throw new Error(listener.error);
    open.push(listener.value);
    const behind = join(directory, "behind.sock");
    open.push({ ...listener.value, stop: serveProxiedConnection(api, behind, {} as ProxiedClient) });
    const ask = async (unix: string) => (await fetch("http://localhost/", { unix })).text();
    expect(await Promise.all([unixPath, behind].map(ask))).toEqual(["late", "late"]);
  });

  // In a process of its own: this one's runner takes what nobody caught for a failed test.
  test("that causes an internal error gets no page with source code", async () => {
    const child = Bun.spawn(
      [
        process.execPath,
        "-e",
        `const { listenApi } = await import(${JSON.stringify(MODULE)});
         const api = { handle: () => Promise.reject(new Error("a fault of ours")) };
         await listenApi(api, { tcp: null, unixPath: ${JSON.stringify(unixPath)} });
         console.log("up");`,
      ],
      { stdout: "pipe", stderr: "ignore" },
    );
    try {
      for await (const _chunk of child.stdout) break;
      const response = await fetch("http://localhost/liveness", { unix: unixPath });
      expect(response.status).toBe(500);
      expect(await response.text()).not.toContain("a fault of ours");
    } finally {
      child.kill("SIGKILL");
      await child.exited;
    }
  });
});

describe("a port for health checks", () => {
  let opened: Fake | null = null;
  async function listenInClear(): Promise<number> {
    const health = { hostname: "127.0.0.1", port: nextPort() };
    opened = living();
    const listener = await listenApi(checkedApi(opened.ports), { tcp: null, health, unixPath });
    if (!listener.ok) throw new Error(listener.error);
    open.push(listener.value);
    return health.port;
  }
  const authorization = `Bearer ${ADMIN}`;

  test.each([
    ["GET", "/liveness", 200],
    ["OPTIONS", "/primary", 200],
    ["HEAD", "/replica?lag=10MB", 503],
    ["GET", "/cluster", 200],
    ["GET", "/v1/cluster", 403],
    ["GET", "/metrics", 200],
    ["GET", "/metrics/patroni", 200],
    ["GET", "/openapi.json", 403],
    ["POST", "/primary", 403],
    ["POST", "/v1/admission", 403],
  ])(
    "answers them without TLS, and nothing else, whatever token is sent: %s %s",
    async (method, path, status) => {
      const port = await listenInClear();
      const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, headers: { authorization } });
      expect(response.status).toBe(status);
      if (status === 403) expect(await response.json()).toMatchObject({ code: "tls-required" });
    },
  );

  test("records refusals like every other port", async () => {
    const port = await listenInClear();
    const fake = opened;
    if (fake === null) throw new Error("nothing listens");
    await fetch(`http://127.0.0.1:${port}/v1/pause`, { method: "POST", headers: { authorization } });
    expect(fake.logged.at(-1)).toBe("audit.refused");
  });

  test("that is in use is reported with its key, and nothing stays open", async () => {
    const port = await listenInClear();
    const health = { hostname: "127.0.0.1", port };
    const unixPath = join(directory, "other.sock");
    const result = await listenApi(checkedApi(createFake().ports), { tcp: null, health, unixPath });
    expect(result.ok ? "" : result.error).toContain(
      wording("listen-api-api-in-guacamole-toml", "health-listen", "GUACAMOLE_API_HEALTH_LISTEN"),
    );
    expect(await readdir(directory)).toEqual(["api.sock"]);
  });
});

describe("the Unix socket", () => {
  test("serves its owner without a token, and is closed to everybody else", async () => {
    await listen(null);
    const response = await fetch("http://localhost/v1/cluster", { unix: unixPath });
    expect(response.status).toBe(200);
    expect((await stat(unixPath)).mode & 0o777).toBe(0o600);
    expect(await readdir(directory)).toEqual(["api.sock"]);
  });

  test("replaces one that a killed process left", async () => {
    const child = Bun.spawn(
      [
        process.execPath,
        "-e",
        `Bun.serve({ unix: ${JSON.stringify(unixPath)}, fetch: () => new Response() }); console.log("up")`,
      ],
      { stdout: "pipe" },
    );
    for await (const _chunk of child.stdout) break;
    child.kill("SIGKILL");
    await child.exited;
    expect((await stat(unixPath)).isSocket()).toBe(true);
    await listen(null);
    expect((await fetch("http://localhost/liveness", { unix: unixPath })).status).toBe(200);
  });

  test("does not replace one that answers, nor a file", async () => {
    await listen(null);
    const api = checkedApi(createFake().ports);
    const second = await listenApi(api, { tcp: null, unixPath });
    expect(second.ok ? "" : second.error).toContain(wording("two-members-cannot-share-data"));
    const filePath = join(directory, "file");
    await writeFile(filePath, "precious");
    const third = await listenApi(api, { tcp: null, unixPath: filePath });
    expect(third.ok ? "" : third.error).toContain(wording("is-not-socket"));
    expect(await Bun.file(filePath).text()).toBe("precious");
  });

  test("is removed after stop", async () => {
    const listener = await listen(null);
    await listener.stop();
    expect(await readdir(directory)).toEqual([]);
  });
});

describe("the HTTPS port", () => {
  test("needs a token, and has a certificate", async () => {
    const { ca, port } = await listenTls();
    const url = `https://127.0.0.1:${port}/v1/cluster`;
    expect((await fetch(url, { tls: { ca } })).status).toBe(401);
    expect((await fetch(url, { tls: { ca }, headers: { authorization: `Bearer ${ADMIN}` } })).status).toBe(
      200,
    );
    expect(fetch(url)).rejects.toThrow();
  });

  test("records the address of refused callers, also with kept answers", async () => {
    const trail: AuditRecordDocument[] = [];
    const fake = createFake({ onAttempt: (record) => void trail.push(record) });
    const tls = await selfSigned("m1");
    const port = nextPort();
    await listen({ hostname: "127.0.0.1", port, tls }, fake);
    const signed = `${btoa('{"alg":"ES256"}')}.${btoa('{"iss":"https://nobody.test"}')}.AAAA`.replaceAll(
      "=",
      "",
    );
    const statuses: number[] = [];
    for (const token of [ADMIN, `${ADMIN}x`, signed]) {
      const headers = { authorization: `Bearer ${token}` };
      const url = `https://127.0.0.1:${port}/v1/cluster`;
      statuses.push((await fetch(url, { tls: { ca: tls.cert }, headers })).status);
    }
    expect(statuses).toEqual([200, 401, 401]);
    expect(trail.map(({ address }) => address)).toEqual(["127.0.0.1", "127.0.0.1"]);
  });

  test("uses a new certificate without closing", async () => {
    const { listener, ca, port } = await listenTls();
    const next = await selfSigned("m1-next");
    const headers = { authorization: `Bearer ${ADMIN}`, accept: "text/event-stream" };
    const stream = await fetch(`https://127.0.0.1:${port}/v1/events`, { tls: { ca }, headers });
    const reader = stream.body?.getReader();
    expect((await reader?.read())?.done).toBe(false);
    expect(await listener.renewTls(next)).toEqual({ ok: true, value: undefined });
    const url = `https://127.0.0.1:${port}/liveness`;
    expect((await fetch(url, { tls: { ca: next.cert }, keepalive: false })).status).toBe(200);
    expect(fetch(url, { tls: { ca }, keepalive: false })).rejects.toThrow();
    await reader?.cancel();
  });

  test("is never closed while certificates are renewed under load", async () => {
    const { listener, ca, port } = await listenTls();
    const next = await selfSigned("m1-next");
    const url = `https://127.0.0.1:${port}/liveness`;
    let isOver = false;
    const ask = async (keepalive: boolean) => {
      let answers = 0;
      while (!isOver) {
        // The kernel resets connections that the former listener has not taken yet; nobody finds the port closed.
        const reached = fetch(url, { tls: { ca: [ca, next.cert] }, keepalive });
        const outcome = await reached.then(({ status }) => status, codeOf);
        expect(["ECONNRESET", 200]).toContain(outcome);
        if (outcome === 200) answers++;
      }
      return answers;
    };
    const asked = Promise.all([ask(true), ask(false)]);
    for (let renewal = 0; renewal < 20; renewal++) expect((await listener.renewTls(next)).ok).toBe(true);
    isOver = true;
    for (const answers of await asked) expect(answers).toBeGreaterThan(20);
  });

  test("keeps the old certificate if the new one cannot be used", async () => {
    const { listener, ca, port } = await listenTls();
    const refused = await listener.renewTls({ cert: "no certificate", key: "no key" });
    expect(refused.ok).toBe(false);
    const url = `https://127.0.0.1:${port}/liveness`;
    expect((await fetch(url, { tls: { ca }, keepalive: false })).status).toBe(200);
  });

  test("that is in use is reported with its key, and nothing stays open", async () => {
    const { ca: _ca, port } = await listenTls();
    const other = join(directory, "other.sock");
    const tcp = { hostname: "127.0.0.1", port, tls: await selfSigned("m2") };
    const result = await listenApi(checkedApi(createFake().ports), { tcp, unixPath: other });
    expect(result.ok ? "" : result.error).toContain(
      wording("port-on-is-in-use-by-another", port, "127.0.0.1"),
    );
    expect(result.ok ? "" : result.error).toContain("[api] listen");
    expect(await readdir(directory)).toEqual(["api.sock"]);
  });
});

test("a body that is too large is refused with an explanation, also without a Content-Length", async () => {
  await listen(null);
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      for (let kib = 0; kib < 1100; kib += 1) controller.enqueue(new Uint8Array(1024).fill(32));
      controller.close();
    },
  });
  const response = await fetch("http://localhost/v1/switchover", { unix: unixPath, method: "POST", body });
  expect([response.status, response.headers.get("content-type")]).toEqual([413, "application/problem+json"]);
});

describe("the events route", () => {
  const event = (id: number) => ({
    id,
    name: "primary.appointed",
    atMs: id,
    message: `event ${id}`,
    fields: {},
  });

  test("streams events as they happen, and resumes where the reader stopped", async () => {
    const fake = createFake();
    fake.events.push(event(1), event(2));
    await listen(null, fake);
    const response = await fetch("http://localhost/v1/events", {
      unix: unixPath,
      headers: { accept: "text/event-stream", "last-event-id": "1" },
    });
    expect(response.headers.get("content-type")).toBe("text/event-stream");
    if (response.body === null) throw new Error("no body");
    let text = "";
    for await (const chunk of response.body) {
      text += new TextDecoder().decode(chunk);
      if (text.includes("id: 2\n") && fake.events.length === 2) {
        fake.events.push(event(3));
        fake.changed();
      }
      if (text.includes("id: 3\n")) break;
    }
    expect(text).not.toContain("id: 1\n");
    expect(text).toContain('id: 3\nevent: primary.appointed\ndata: {"id":3,');
  });

  test("leaves nothing behind when a reader disconnects", async () => {
    const fake = createFake();
    const api = checkedApi(fake.ports);
    const request = new Request("http://localhost/v1/events", { headers: { accept: "text/event-stream" } });
    const response = await api.handle(request, "local");
    const reader = response.body?.getReader();
    await reader?.read();
    await reader?.cancel();
    fake.changed();
    await Bun.sleep(0);
    expect(fake.listenerCount()).toBe(0);
  });

  test("returns pages: after an id, with a limit, and with the next id", async () => {
    const fake = createFake();
    fake.events.push(event(1), event(2), event(3));
    const api = checkedApi(fake.ports);
    const page = async (query: string) =>
      (await api.handle(new Request(`http://localhost/v1/events?${query}`), "local")).json();
    expect(await page("after=1&limit=1")).toMatchObject({ events: [{ id: 2 }], next: 2 });
    expect(await page("after=3")).toEqual({ events: [], next: 3 });
  });
});

function codeOf(error: Error & { readonly code?: string }): string {
  return error.code ?? error.message;
}
