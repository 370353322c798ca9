/** What an endpoint gets from its kind. */
import { expect, test } from "bun:test";
import type { Endpoint } from "../../../../src/api/http/endpoint.ts";
import { endpointsOf, type Services } from "../../../../src/api/server/endpoints.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import { type Fake, living, request } from "../fixture.ts";

const KEY = { "idempotency-key": "once" };

function kinds(fake: Fake): readonly string[] {
  return fake.commands.map(({ change }) => change.kind);
}

test("only these writes are actions, which see to a repeated request themselves", () => {
  const all: readonly Endpoint[] = endpointsOf({ auditor: {} } as Services);
  expect(all.filter(({ kind }) => kind === "action").map(({ route }) => route)).toEqual([
    // Their answers have a secret.
    "POST /v1/site/link",
    "POST /v1/site/introduction",
    // Repeating it is harmless: a report is never taken back.
    "POST /v1/site/exchange",
    // Its answer has a secret.
    "POST /v1/members",
    // Two commands.
    "PATCH /v1/members/:name",
    // Repeating them is harmless.
    "POST /v1/notifications/test",
    "POST /v1/members/:name/reload",
    "POST /v1/pooler/reconnect",
    "POST /v1/access/roles/:name/disconnect",
    "POST /v1/backups/expiry",
    // Their answers have a secret, or a certificate that is not stored.
    "POST /v1/access/roles/:name/certificate",
    "POST /v1/access/break-glass",
    "POST /v1/tokens",
    "POST /v1/console/links",
    "POST /v1/console/links/redeem",
    "POST /v1/console/sessions",
    "DELETE /v1/console/session",
    // They make or join the cluster that would record them.
    "POST /v1/form",
    "POST /v1/join",
    "POST /v1/members/join",
    "POST /v1/recover",
  ]);
});

test.each([
  ["DELETE", "/v1/access/roles/app", 200],
  ["DELETE", "/v1/replication/slots/nightly", 200],
  ["DELETE", "/v1/members/m3", 202],
  ["POST", "/v1/members/m3/reinitialize", 202],
])("%s %s gets its first answer again, when a new request would be refused", async (method, path, status) => {
  const fake = living();
  await request(fake, "PUT", "/v1/access/roles/app", {});
  await request(fake, "PUT", "/v1/replication/slots/nightly", {});
  expect((await request(fake, method, path, {}, KEY)).status).toBe(status);
  if (fake.state !== null) fake.state = { ...fake.state, members: fake.state.members.slice(0, 2) };
  const committed = kinds(fake);
  expect((await request(fake, method, path, {}, KEY)).status).toBe(status);
  expect((await request(fake, method, path, {})).ok).toBe(false);
  expect(kinds(fake)).toEqual(committed);
});

test.each(["slots", "publications", "subscriptions", "consumers"])(
  "the list of %s has the ETag that their changes take",
  async (list) => {
    const fake = living();
    const etag = (await request(fake, "GET", `/v1/replication/${list}`)).headers.get("etag") ?? "none";
    const add = (name: string) =>
      request(fake, "PUT", `/v1/replication/slots/${name}`, {}, { "if-match": etag });
    expect([(await add("first")).status, (await add("second")).status]).toEqual([200, 412]);
  },
);

test("a read of something else than the spec has no ETag", async () => {
  expect((await request(living(), "GET", "/v1/cluster")).headers.get("etag")).toBeNull();
});

test("a dry run commits nothing", async () => {
  const fake = living();
  expect((await request(fake, "DELETE", "/v1/access/hba?dryRun=true")).status).toBe(200);
  expect(kinds(fake)).toEqual([]);
});

test("an action that commits nothing is in the audit trail, and needs no leader", async () => {
  const fake = living();
  expect((await request(fake, "POST", "/v1/members/m2/reload", {})).status).toBe(200);
  const events = fake.commands.flatMap((command) => apply(fake.state, command).events);
  expect(events).toMatchObject([
    { fields: { by: "admin-1" }, audit: { request: "POST /v1/members/m2/reload" } },
  ]);
  fake.answer = { kind: "unknown", reason: "no answer in time" };
  expect((await request(fake, "POST", "/v1/members/m2/reload", {})).status).toBe(200);
  expect(fake.logged).toContain("audit.not-recorded");
});

test.each([
  ["PUT", "/v1/access/roles/app"],
  ["POST", "/v1/members/m3/reinitialize"],
])("%s %s has no dry run, and refuses one instead of making the change", async (method, path) => {
  const fake = living();
  const refused = await request(fake, method, `${path}?dryRun=true`, {});
  expect(await refused.json()).toMatchObject({ status: 422, errors: [{ field: "dryRun" }] });
  expect(kinds(fake)).toEqual([]);
  expect((await request(fake, method, `${path}?dryRun=false`, {})).ok).toBe(true);
});
