/** The webhook against a real server, the hook as a real program, and their keys. */
import { afterAll, expect, test } from "bun:test";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { notificationOf } from "../../../../src/api/monitoring/notification.ts";
import { parseMemberConfig } from "../../../../src/config/config.ts";
import { examineFiles } from "../../../../src/doctor/files.ts";
import { eventHook } from "../../../../src/host/monitoring/event-hook.ts";
import { webhook } from "../../../../src/host/monitoring/webhook.ts";
import { systemClock } from "../../../../src/system/system-clock.ts";
import { SECRET, SECRET_PATH, WebhookReceiver } from "../../../support/monitoring/webhook-receiver.ts";
import { clusterState, id } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { regex, wording, wordingLike } from "../../../support/wording/wording.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-webhook-"));
chmodSync(root, 0o755);
afterAll(() => rmSync(root, { recursive: true }));

const EVENT = {
  name: "failover.paused",
  atMs: 0,
  fields: { by: "ann", reason: "<!channel> größer\0 $(id)" },
};
const NOTIFICATION = notificationOf("id-1", { state: clusterState(), selfId: id("m1") }, EVENT);
const textWith = (reason: string) =>
  `[test] warning: ${wording("event-sentences-paused-automatic-failover", "ann", reason)}`;
const OTHER_SECRET = Buffer.alloc(64, 7).toString("base64");
const { signal } = new AbortController();

function file(name: string, text: string): string {
  writeFileSync(join(root, name), text, { mode: 0o755 });
  return join(root, name);
}

function send(url: string, secrets = SECRET, caFile: string | null = null) {
  return webhook({ url, secretFile: file("secret", `${secrets}\n`), caFile }, systemClock).send(
    NOTIFICATION,
    signal,
  );
}

test("the library of Standard Webhooks verifies a request, with either of two secrets and with no other", async () => {
  using receiver = new WebhookReceiver();
  expect(await send(receiver.url)).toEqual({ isOk: true, detail: "HTTP 204" });
  expect(await send(receiver.url, `${OTHER_SECRET}\n${SECRET}`)).toMatchObject({ isOk: true });
  expect(await send(receiver.url, OTHER_SECRET)).toMatchObject({ isOk: false, detail: "HTTP 401" });
  expect(receiver.accepted[0]).toEqual({
    ...NOTIFICATION,
    text: textWith("&lt;!channel&gt; größer  $(id)"),
  });
});

test("a login in the URL becomes a header", async () => {
  using receiver = new WebhookReceiver();
  await send(receiver.url.replace("//", "//ann:p%40ss@"));
  expect(receiver.headers[0]?.get("authorization")).toBe(`Basic ${btoa("ann:p@ss")}`);
});

test("a redirect is not followed", async () => {
  using receiver = new WebhookReceiver();
  using other = new WebhookReceiver();
  receiver.answer = () => Response.redirect(other.url, 307);
  expect(await send(receiver.url)).toEqual({
    isOk: false,
    detail: recorded("http-and-redirects-are-not"),
  });
  expect(other.headers).toEqual([]);
});

test("a busy or absent server is told from one that may object to the notification", async () => {
  using receiver = new WebhookReceiver();
  const unavailable: number[] = [];
  for (const status of [400, 403, 408, 413, 429, 500, 502, 503, 504]) {
    receiver.answer = () => new Response(null, { status });
    if ((await send(receiver.url)).isUnavailable) unavailable.push(status);
  }
  expect(unavailable).toEqual([408, 429, 503, 504]);
});

test("a body without an end holds up nothing", async () => {
  using receiver = new WebhookReceiver();
  receiver.answer = () =>
    new Response(new ReadableStream({ start: (body) => body.enqueue(Buffer.from("ok")) }));
  expect(await send(receiver.url)).toEqual({ isOk: true, detail: "HTTP 200", body: "ok" });
});

test("no failure quotes the URL or the secret", async () => {
  using receiver = new WebhookReceiver();
  receiver.answer = ({ url }) => new Response(`Cannot POST ${new URL(url).pathname}`, { status: 404 });
  const attempts = [await send(receiver.url), await send(receiver.url, `${SECRET}!`)];
  receiver[Symbol.dispose]();
  attempts.push(await send(receiver.url));
  expect(attempts).toEqual([
    { isOk: false, detail: "HTTP 404", body: "Cannot POST /…" },
    { isOk: false, isUnavailable: true, detail: expect.stringContaining(wording("to-bytes-in-base")) },
    {
      isOk: false,
      isUnavailable: true,
      detail: expect.stringMatching(regex`^${wordingLike("request-failed", /\w+/)}$`),
    },
  ]);
  for (const secret of [SECRET, SECRET_PATH]) expect(JSON.stringify(attempts)).not.toContain(secret);
});

test("a certificate counts only below the named CA", async () => {
  const [key, cert] = [join(root, "key"), join(root, "cert")];
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=x -addext subjectAltName=IP:127.0.0.1";
  expect(Bun.spawnSync(["openssl", ...request.split(" "), "-keyout", key, "-out", cert]).success).toBe(true);
  const tls = { key: Bun.file(key), cert: Bun.file(cert) };
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, tls, fetch: () => new Response("ok") });
  expect(await send(server.url.href, SECRET, cert)).toMatchObject({ isOk: true });
  expect(await send(server.url.href)).toMatchObject({ isOk: false, detail: expect.stringContaining("CERT") });
});

test.each([
  [
    'echo "$@ $GUACAMOLE_EVENT_TEXT"',
    true,
    `on_event warning test failover.paused ${textWith("<!channel> größer  $(id)")}`,
  ],
  ["echo no mail >&2; exit 3", false, wording("ended-with-exit-code", "3", "no mail")],
  ["sleep 600", false, wording("took-longer-than-and-was-stopped")],
])("the hook '%s'", async (script, isOk, detail) => {
  const config = {
    program: file("hook", `#!/bin/sh\n${script}\n`),
    timeoutMs: script.startsWith("sleep") ? 100 : 60_000,
  };
  expect(await eventHook(config, "nobody", "m1").send(NOTIFICATION, signal)).toEqual({
    isOk,
    detail: expect.stringContaining(detail),
  });
});

const parse = (keys: string) =>
  parseMemberConfig(
    `data-dir = "${root}"\n[tags]\nwitness = true\n${keys}`,
    {},
    { hostName: "m1", firstAddress: "10.0.0.1" },
  );

test.each([
  [`webhook-url = "ftp://127.0.0.1/${SECRET_PATH}"`, wording("must-be-url-that-begins")],
  ['webhook-secret-file = "/secret"', wording("is-needed-with-webhook-files")],
  ['webhook-url = "http://127.0.0.1/"\nwebhook-ca-file = "/ca"', wording("is-for-https-only")],
  ['events = ["warning.began"]', wording("notify-config-did-you-mean", "warning.begun")],
  ['min-severity = "high"', wording("must-be-one-of", "critical, warning, info")],
])("%s is refused", (keys, why) => {
  const parsed = parse(`[notify]\n${keys}`);
  expect(parsed).toEqual({ ok: false, error: [expect.stringContaining(why)] });
  expect(JSON.stringify(parsed)).not.toContain(SECRET_PATH);
});

test("doctor finds a program and a secret that are missing", () => {
  const parsed = parse(
    `[hooks]\non-event = "${root}/none"\n[notify]\nwebhook-url = "http://127.0.0.1/"\nwebhook-secret-file = "${root}/none"`,
  );
  expect(parsed.ok && examineFiles(parsed.value, 0)).toMatchObject([
    { subject: "hook", state: "doubtful" },
    { subject: "webhook", state: "doubtful" },
  ]);
});
