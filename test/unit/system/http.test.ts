import { afterAll, describe, expect, jest, test } from "bun:test";
import { type HttpRequest, http } from "../../../src/system/http.ts";

const encoder = new TextEncoder();
let endless: ReadableStreamDefaultController<Uint8Array>;
const seen: string[] = [];

const server = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch(request) {
    const { pathname } = new URL(request.url);
    seen.push(pathname);
    if (pathname === "/silent") return new Promise<Response>(() => undefined);
    if (pathname === "/moved") return Response.redirect("/elsewhere");
    if (pathname !== "/endless") return new Response("0123456789");
    return new Response(
      new ReadableStream<Uint8Array>({
        start(controller) {
          endless = controller;
          controller.enqueue(encoder.encode("first"));
        },
      }),
    );
  },
});
/** Refuses all that it is asked for. */
const proxy = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("", { status: 403 }) });
afterAll(() => Promise.all([server.stop(true), proxy.stop(true)]));

const ask = (path: string, more: Partial<HttpRequest> = {}) =>
  http({ url: `${server.url.origin}${path}`, route: "direct", deadlineMs: 60_000, ...more });

describe("limits", () => {
  test.each(["/silent", "/endless"])("the deadline ends %s", async (path) => {
    expect(await ask(path, { deadlineMs: 50 })).toMatchObject({ error: { kind: "timeout" } });
  });

  test("a stream that never begins has a deadline, and one that has begun outlives it", async () => {
    expect(await ask("/silent", { deadlineMs: 50, reads: "stream" })).toMatchObject({ ok: false });
    jest.useFakeTimers();
    const answer = await ask("/endless", { reads: "stream" })
      .finally(() => jest.runAllTimers())
      .finally(() => jest.useRealTimers());
    endless.enqueue(encoder.encode(", last"));
    endless.close();
    expect(await new Response(answer.ok ? answer.value.stream : null).text()).toBe("first, last");
  });

  test("the first chunk is enough where only the status counts", async () => {
    expect(await ask("/endless", { reads: "first-chunk" })).toMatchObject({ value: { text: "first" } });
  });

  test("an answer may have so many bytes, and no more", async () => {
    expect(await ask("/", { reads: 10 })).toMatchObject({ value: { text: "0123456789" } });
    expect(await ask("/", { reads: 9 })).toMatchObject({ error: { kind: "too-large" } });
  });

  test("a caller can cancel", async () => {
    const signal = AbortSignal.timeout(20);
    expect(await ask("/silent", { signal })).toMatchObject({ error: { kind: "cancelled" } });
  });

  test("a redirect is not followed", async () => {
    expect(await ask("/moved")).toMatchObject({ value: { status: 302, isOk: false } });
    expect(seen).not.toContain("/elsewhere");
  });
});

describe("with a proxy in the environment", () => {
  /** In a process of its own, since the runtime reads the variables as it starts. */
  async function askWith(proxyUrl: string, route: string) {
    const request = { url: server.url.href, route, deadlineMs: 60_000 };
    const script = `import { http } from ${JSON.stringify(import.meta.resolve("../../../src/system/http.ts"))};
      console.log(JSON.stringify(await http(${JSON.stringify(request)})));`;
    const child = Bun.spawn([process.execPath, "-e", script], { env: { HTTP_PROXY: proxyUrl } });
    return JSON.parse(await child.stdout.text());
  }

  test("only the route `environment` takes it", async () => {
    expect(await askWith(proxy.url.origin, "direct")).toMatchObject({ value: { status: 200 } });
    expect(await askWith(proxy.url.origin, "environment")).toMatchObject({ value: { status: 403 } });
  });

  test("a failure names the variable, and not the proxy's password", async () => {
    const closed = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: () => undefined } });
    const { port } = closed;
    closed.stop();
    const { error } = await askWith(`http://ann:hunter2@127.0.0.1:${port}`, "environment");
    expect(error).toMatchObject({ kind: "unreached", why: expect.stringContaining("HTTP_PROXY") });
    expect(JSON.stringify(error)).not.toContain("hunter2");
  });
});
