/** An event stream lasts only as long as its caller's access. */

import { afterAll, beforeEach, expect, test } from "bun:test";
import type { PresentedCertificate } from "../../../../src/api/identity/presented-certificate.ts";
import type { Api } from "../../../../src/api/server/create-api.ts";
import { readClientCertificate } from "../../../../src/peer/client-certificate.ts";
import { ClientAuthority } from "../../../support/identity/client-authority.ts";
import { LocalIssuer } from "../../../support/identity/local-issuer.ts";
import { applyCommands, checkedApi, createFake, type Fake, VIEWER } from "../fixture.ts";

const NOW_MS = Date.parse("2026-06-01");
const issuer = await LocalIssuer.start();
afterAll(() => issuer.stop());

let fake: Fake;
let api: Api;
let wallMs = NOW_MS;
beforeEach(() => {
  wallMs = NOW_MS;
  fake = createFake({ clock: { ...createFake().ports.clock, wallMs: () => wallMs } });
  applyCommands(fake);
  api = checkedApi(fake.ports);
});

async function change(method: string, path: string, body: object = {}): Promise<Response> {
  const init = { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const answer = await api.handle(new Request(`http://localhost${path}`, init), "local");
  expect(answer.ok).toBe(true);
  return answer;
}

function storeEvent(): void {
  fake.events.push({
    id: fake.events.length + 1,
    name: "primary.appointed",
    atMs: 1,
    message: "",
    fields: {},
  });
  fake.changed();
}

/** Opens a stream, and returns a function that stores an event and says whether the stream delivers it. */
async function follow(credential: string | PresentedCertificate): Promise<() => Promise<boolean>> {
  const isToken = typeof credential === "string";
  const headers = { accept: "text/event-stream", ...(isToken && { authorization: `Bearer ${credential}` }) };
  const request = new Request("http://localhost/v1/events", { headers });
  const answer = await api.handle(request, "network", () => "10.0.0.9", isToken ? null : credential);
  expect(answer.status).toBe(200);
  const reader = answer.body?.getReader();
  if (reader === undefined) throw new Error("the stream has no body");
  await reader.read();
  const deliversNext = async () => {
    storeEvent();
    return !(await reader.read()).done;
  };
  expect(await deliversNext()).toBe(true);
  return deliversNext;
}

test("a stream ends when its own token is revoked, and leaves nothing behind", async () => {
  const deliversNext = await follow(VIEWER);
  await change("DELETE", "/v1/tokens/operator-1");
  expect(await deliversNext()).toBe(true);
  await change("DELETE", "/v1/tokens/viewer-1");
  expect(await deliversNext()).toBe(false);
  expect(fake.listenerCount()).toBe(0);
});

test("a stream ends when its token expires", async () => {
  const created = await change("POST", "/v1/tokens", { scope: "viewer", expiresIn: 60 });
  const deliversNext = await follow(((await created.json()) as { token: string }).token);
  wallMs += 60_000;
  expect(await deliversNext()).toBe(false);
});

test("a stream ends when its identity provider's token expires, or loses its scope", async () => {
  const trust = (scope: string) =>
    change("PUT", "/v1/access/identity-providers", {
      providers: [
        {
          name: "corp",
          issuer: issuer.url,
          audiences: ["guacamole"],
          scopes: [{ claim: "groups", value: "dba", scope }],
        },
      ],
    });
  const sign = () => issuer.sign({ atSeconds: wallMs / 1_000, claims: { groups: ["dba"] } });
  await trust("viewer");
  const expiring = await follow(await sign());
  wallMs += 86_400_000;
  expect(await expiring()).toBe(false);
  fake.events.length = 0;
  const demoted = await follow(await sign());
  await trust("health");
  expect(await demoted()).toBe(false);
});

test("a stream ends when its client certificate is blocked", async () => {
  const authority = await ClientAuthority.create([{ CN: ["Corp CA"] }]);
  const certificate = readClientCertificate((await authority.issue({ subject: [{ CN: ["ann"] }] })).der);
  const rules = { authorities: authority.pem, scopes: [{ attribute: "cn", value: "ann", scope: "viewer" }] };
  await change("PUT", "/v1/access/client-certificates", rules);
  const deliversNext = await follow(certificate);
  await change("PUT", "/v1/access/client-certificates", { ...rules, blocked: certificate.attributes.sha256 });
  expect(await deliversNext()).toBe(false);
});
