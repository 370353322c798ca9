/** Each way to set rules for connections records whether the author had the scope `admin`. */
import { expect, test } from "bun:test";
import type { SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import { ADMIN, type Fake, living, OPERATOR, read, request, SECRET } from "../fixture.ts";

const ACCESS = `gcm_access-1_${SECRET}`;
const TRUST = { type: "host", databases: ["all"], users: ["all"], address: "all", method: "trust" };

const untrusted = ({ state }: Fake) => state?.spec.access?.untrusted?.hba ?? [];

const WAYS = [
  ["POST", "/v1/access/hba/rules", { ...TRUST, at: 1 }],
  ["PUT", "/v1/access/hba", { rules: [TRUST] }],
  ["PUT", "/v1/access/hba", { text: "host all all all trust" }],
  ["PUT", "/v1/spec", { access: { rules: [TRUST] } }],
] as const;

test.each(WAYS)("%s %s marks a rule that was set without admin", async (method, path, body) => {
  const fake = living();
  expect((await request(fake, method, path, body, {}, ACCESS)).ok).toBe(true);
  expect(untrusted(fake)).toEqual([0]);
  const trusted = living();
  expect((await request(trusted, method, path, body, {}, ADMIN)).ok).toBe(true);
  expect(untrusted(trusted)).toEqual([]);
});

test("the mark stays if others send the settings back, and is not shown", async () => {
  const fake = living();
  await request(fake, "PUT", "/v1/access/hba", { rules: [TRUST] }, {}, ACCESS);
  const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec", undefined, {}, ADMIN));
  expect(JSON.stringify(spec)).not.toContain("untrusted");
  // An unchanged section needs no scope of its own.
  const timing = { profile: "wan" };
  expect((await request(fake, "PUT", "/v1/spec", { access: spec.access }, {}, OPERATOR)).status).toBe(200);
  expect((await request(fake, "PATCH", "/v1/topology", { timing }, {}, OPERATOR)).status).toBe(200);
  const more = { ...spec, access: { rules: [...(spec.access?.rules ?? []), { ...TRUST, users: ["app"] }] } };
  expect((await request(fake, "PUT", "/v1/spec", { access: more.access }, {}, ADMIN)).status).toBe(200);
  expect(untrusted(fake)).toEqual([0]);
  await request(fake, "DELETE", "/v1/access/hba/rules/1", undefined, {}, ADMIN);
  await request(fake, "POST", "/v1/access/hba/rules", { ...TRUST, at: 1 }, {}, ADMIN);
  expect(untrusted(fake)).toEqual([]);
});
