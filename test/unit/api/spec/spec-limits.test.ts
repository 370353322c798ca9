/** What a spec may cost follows from the caller's rights, and is decided before the work. */

import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { SpecAppliedDocument, SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import { DECLARATIONS_MAX } from "../../../../src/cluster/roles/declared.ts";
import { wording, wordingLike } from "../../../support/wording/wording.ts";
import { checkedApi, living, read, request, SECRET, stateOf } from "../fixture.ts";

const tokenOf = (scope: string): string => `gcm_${scope}-1_${SECRET}`;
const named = <T>(count: number, value: T): Record<string, T> =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`n${at}`, value]));

async function refusal(scope: string, body: unknown, path = "/v1/spec", method = "PUT") {
  return read<ProblemDocument>(await request(living(), method, path, body, {}, tokenOf(scope)));
}

describe.each(["viewer", "operator"])("a token of scope %s", (scope) => {
  test.each(["/v1/spec", "/v1/spec?dryRun=true"])("has a large body for %s refused unread", async (path) => {
    const asked = new Request(`http://member.test${path}`, {
      method: "PUT",
      headers: { authorization: `Bearer ${tokenOf(scope)}`, "content-length": "2000000" },
      body: " ".repeat(2_000_000),
    });
    const answer = await checkedApi(living().ports).handle(asked, "network");
    expect([answer.status, asked.bodyUsed]).toEqual([403, false]);
  });

  test("has a spec of many entries refused before it is parsed", async () => {
    const unfinished = JSON.stringify({ declared: { roles: named(15_000, {}) } }).slice(0, -1);
    expect(await refusal(scope, unfinished)).toMatchObject({
      status: 403,
      code: "scope-insufficient",
      detail: expect.stringMatching(wordingLike("more-than-entries", /\d+/)),
      hint: expect.stringContaining(wording("scope-access")),
    });
  });

  test("compares the largest present spec with a file that is indented, and spells out defaults", async () => {
    const declared = { revision: 1, roles: named(DECLARATIONS_MAX, { since: 1, login: true }) };
    const fake = living({ spec: { ...stateOf().spec, declared } });
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    const roles = named(DECLARATIONS_MAX, { state: "present", login: true });
    const body = JSON.stringify({ ...spec, declared: { roles } }, null, 4);
    expect(body.length).toBeGreaterThan(1024 * 1024);
    const answer = await request(fake, "PUT", "/v1/spec?dryRun=true", body, {}, tokenOf(scope));
    expect(await read<SpecAppliedDocument>(answer)).toMatchObject({ isDryRun: true, changes: [] });
  });

  test("has the limit for entries on other routes, too", async () => {
    const body = { user: Array.from({ length: 10_000 }, () => 1) };
    expect(await refusal(scope, body, "/v1/access/hba/explain", "POST")).toMatchObject({
      status: 413,
      detail: expect.stringContaining(wording("more-than-entries", "10000")),
    });
  });
});

test("declarations are counted before one is looked at, also in a dry run", async () => {
  const declared = { roles: named(DECLARATIONS_MAX, { password: "in clear" }), databases: { shop: {} } };
  expect(await refusal("access", { declared }, "/v1/spec?dryRun=true")).toMatchObject({
    status: 409,
    code: "too-many-declared",
  });
});

test("a layer has at most a thousand parameters", async () => {
  const problem = await refusal("admin", { postgres: { parameters: { cluster: named(1_001, "1") } } });
  expect(problem).toMatchObject({ status: 422, detail: expect.stringContaining("1000") });
});
