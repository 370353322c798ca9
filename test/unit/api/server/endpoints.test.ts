/** What an endpoint gets from its kind. */
import { expect, test } from "bun:test";
import type { Endpoint } from "../../../../src/api/http/endpoint.ts";
import { endpointsOf, type Services } from "../../../../src/api/server/endpoints.ts";
import { ok } from "../../../../src/base/result.ts";
import { type Fake, living, request } from "../fixture.ts";

const KEY = { "idempotency-key": "once" };

function kinds(fake: Fake): readonly string[] {
  return fake.commands.map(({ change }) => change.kind);
}

test("only these writes are actions, which see to their audit entry and their repetition themselves", () => {
  const all: readonly Endpoint[] = endpointsOf({ watch: {} } as Services);
  expect(all.filter(({ kind }) => kind === "action").map(({ route }) => route)).toEqual([
    // Its answer has a secret.
    "POST /v1/members",
    // Two commands.
    "PATCH /v1/members/:name",
    // Their answers have a secret, or a certificate that is not stored.
    "POST /v1/access/roles/:name/certificate",
    "POST /v1/access/break-glass",
    "POST /v1/tokens",
    // They make or join the cluster that would record them.
    "POST /v1/form",
    "POST /v1/join",
    "POST /v1/members/join",
  ]);
});

test.each([
  ["DELETE", "/v1/access/roles/app", 200],
  ["DELETE", "/v1/replication/slots/nightly", 200],
  ["DELETE", "/v1/members/m3", 202],
  ["POST", "/v1/members/m3/reinitialize", 202],
])("%s %s gets its first answer again, when a new request would be refused", async (method, path, status) => {
  const fake = living({ featureLevel: 6 });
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
    const fake = living({ featureLevel: 6 });
    const etag = (await request(fake, "GET", `/v1/replication/${list}`)).headers.get("etag") ?? "none";
    const add = (name: string) =>
      request(fake, "PUT", `/v1/replication/slots/${name}`, {}, { "if-match": etag });
    expect([(await add("first")).status, (await add("second")).status]).toEqual([200, 412]);
  },
);

test("a read of something else than the spec has no ETag", async () => {
  expect((await request(living(), "GET", "/v1/cluster")).headers.get("etag")).toBeNull();
});

test("a dry run commits nothing, and only an endpoint that declares one has one", async () => {
  const fake = living({ featureLevel: 6 });
  expect((await request(fake, "DELETE", "/v1/access/hba?dryRun=true")).status).toBe(200);
  expect(kinds(fake)).toEqual([]);
  await request(fake, "PUT", "/v1/replication/slots/nightly?dryRun=true", {});
  expect(kinds(fake)).toEqual(["change-spec"]);
});

test("work on a host is recorded with its author, and runs once for a key", async () => {
  const fake = living({ featureLevel: 6 });
  let reloads = 0;
  fake.hosts.reload = () => {
    reloads += 1;
    return ok({});
  };
  for (const _ of [1, 2])
    expect((await request(fake, "POST", "/v1/members/m2/reload", {}, KEY)).status).toBe(200);
  expect(reloads).toBe(1);
  expect(fake.state?.operations).toMatchObject([{ kind: "reload", by: "admin-1", status: "succeeded" }]);
  expect(fake.commands[0]?.asked?.request).toBe("POST /v1/members/m2/reload");
});

test("frequent reloads push no other operation out", async () => {
  const fake = living({ featureLevel: 6 });
  await request(fake, "POST", "/v1/members/m3/reinitialize", {});
  for (let count = 0; count < 60; count += 1) await request(fake, "POST", "/v1/members/m2/reload", {});
  expect(fake.state?.operations[0]?.kind).toBe("reinitialize");
});
