import { afterAll, beforeEach, expect, expectTypeOf, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { RoleDocument } from "../../../../src/api/roles/role-documents.ts";
import type { Contracts } from "../../../../src/api/server/endpoints.ts";
import { ApiClient } from "../../../../src/cli/client/client.ts";
import { Client } from "../../../../src/cli/client/typed-client.ts";

const directory = await mkdtemp(join(tmpdir(), "typed-"));
const path = join(directory, "api.sock");
let received: (string | null)[][] = [];
const server = Bun.serve({
  unix: path,
  async fetch(request) {
    const { method, url, headers } = request;
    const line = `${method} ${url.replace("http://localhost", "")}`;
    received.push([line, await request.text(), headers.get("idempotency-key"), headers.get("if-match")]);
    return Response.json({});
  },
});
let keys = 0;
const client = new Client(
  new ApiClient({ targets: [{ kind: "unix", path }], token: null }),
  () => `k${++keys}`,
);

beforeEach(() => {
  [received, keys] = [[], 0];
});

afterAll(async () => {
  await server.stop();
  await rm(directory, { recursive: true });
});

test("parameters and the query are encoded, and undefined fields are left out", async () => {
  await client.get("/v1/access/roles/:name", { params: { name: "a/b :name?" } });
  await client.get("/v1/explain", { query: { lost: undefined, zone: "a&b c" } });
  expect(received.map(([line]) => line)).toEqual([
    "GET /v1/access/roles/a%2Fb%20%3Aname%3F",
    "GET /v1/explain?zone=a%26b%20c",
  ]);
});

test("each write has a new key, unless its endpoint takes none", async () => {
  await client.post("/v1/restart", { body: { members: ["m2"] as const, allowStall: undefined } });
  await client.put("/v1/spec", { query: { dryRun: true }, ifMatch: 7 });
  await client.post("/v1/members", { takesKey: false });
  expect(received).toEqual([
    ["POST /v1/restart", '{"members":["m2"]}', "k1", null],
    ["PUT /v1/spec?dryRun=true", "{}", "k2", '"7"'],
    ["POST /v1/members", "{}", null, null],
  ]);
});

type NamesIn<Path> = Path extends `${string}/:${infer Name}/${infer Rest}`
  ? Name | NamesIn<`/${Rest}`>
  : Path extends `${string}/:${infer Name}`
    ? Name
    : never;

/** Routes without a type for their answer, or whose parameters are not those of the path. */
type Inexact = {
  [R in keyof Contracts]: unknown extends Contracts[R]["answer"]
    ? R
    : [NamesIn<R>, keyof Contracts[R]["params"]] extends [keyof Contracts[R]["params"], NamesIn<R>]
      ? never
      : R;
}[keyof Contracts];

test("the compiler checks requests and answers", () => {
  const params = { name: "m2" };
  expectTypeOf<Inexact>().toBeNever();
  expectTypeOf(() =>
    client.get("/v1/access/roles/:name", { params }),
  ).returns.resolves.toEqualTypeOf<RoleDocument>();
  expectTypeOf(() => client.post("/v1/restart")).returns.resolves.toEqualTypeOf<OperationDocument>();
  expectTypeOf(() => [
    // @ts-expect-error: no such path.
    client.get("/v1/memberz"),
    // @ts-expect-error: the path has no such method.
    client.put("/v1/restart"),
    // @ts-expect-error: the parameter is missing.
    client.get("/v1/members/:name"),
    // @ts-expect-error: the body is missing.
    client.post("/v1/pause"),
    // @ts-expect-error: a required field cannot be undefined.
    client.post("/v1/pause", { body: { reason: undefined } }),
    // @ts-expect-error: an unknown field.
    client.post("/v1/members/:name/stop", { params, body: { reason: "disk", why: "disk" } }),
    // @ts-expect-error: a field of another type, in an endpoint that a function makes.
    client.patch("/v1/access/roles/:name", { params, body: { login: "yes" } }),
    // @ts-expect-error: the same.
    client.patch("/v1/access/hba/rules/:rule", { params: { rule: "1" }, body: { at: "first" } }),
    // @ts-expect-error: an unknown field of the query.
    client.get("/v1/events", { query: { limit: 1, before: 1 } }),
    // @ts-expect-error: a field of the query of another type.
    client.get("/v1/events", { query: { limit: "1" } }),
    // @ts-expect-error: a repetition would make a second token.
    client.post("/v1/tokens", { body: { name: "ann", scope: "viewer" } }),
    // @ts-expect-error: this endpoint takes a key.
    client.post("/v1/restart", { takesKey: false }),
  ]).toBeFunction();
});
