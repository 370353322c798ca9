/** Bodies that are deep, or wide and wrong, and the room that right ones leave below the limit. */

import { describe, expect, spyOn, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { NESTING_DEPTH_MAX } from "../../../../src/base/nesting.ts";
import type { OpenApi, Schema } from "../../../support/openapi-requests.ts";
import { wording } from "../../../support/wording/wording.ts";
import { living, read, request } from "../fixture.ts";

const fake = living();
const inLists = (levels: number): string => `${"[".repeat(levels)}${"]".repeat(levels)}`;

describe("a body", () => {
  test.each([
    ["POST", "/v1/members/join", "x"],
    ["POST", "/v1/members/join", "hosts"],
    ["PUT", "/v1/spec", "declared"],
  ])("that is too deep is refused: %s %s, in %s", async (method, path, field) => {
    const ask = async (levels: number) =>
      read<ProblemDocument>(await request(fake, method, path, `{"${field}":${inLists(levels - 1)}}`));
    expect(await ask(NESTING_DEPTH_MAX)).toMatchObject({ status: 422, code: "invalid-request" });
    for (const levels of [NESTING_DEPTH_MAX + 1, 16_000])
      expect(await ask(levels)).toMatchObject({
        status: 400,
        code: "body-too-deep",
        detail: wording("body-nothing-was-done", wording("is-nested-deeper-than-levels", "64")),
      });
  });

  test("that is wrong is never written out, not even for an error that nobody sees", async () => {
    const body = `{"reason":[${Array.from({ length: 200 }, () => inLists(NESTING_DEPTH_MAX - 2))}]}`;
    const stringify = spyOn(JSON, "stringify");
    try {
      expect((await request(fake, "POST", "/v1/pause", body)).status).toBe(422);
      const lengths = stringify.mock.results.map(({ value }) => String(value).length);
      expect(Math.max(...lengths)).toBeLessThan(body.length);
    } finally {
      stringify.mockRestore();
    }
  });

  test.each(["\n", "\r", "\u2028"])("has no free value under a key with %j", async (lineBreak) => {
    const name = `a${lineBreak}b`;
    const body = { declared: { roles: { [name]: { settings: { work_mem: [[[]]] } } } } };
    const problem = await read<ProblemDocument>(await request(fake, "PUT", "/v1/spec", body));
    expect(problem.errors?.map(({ field }) => field)).toEqual([`declared.roles.${name}.settings.work_mem`]);
  });

  test("of millions of empty lists is refused before they are built", async () => {
    const answer = await request(fake, "PUT", "/v1/spec", `{"declared":[${"[],".repeat(2_000_000)}1]}`);
    expect(await read<ProblemDocument>(answer)).toMatchObject({ status: 413, code: "body-too-large" });
  });

  test("with very many wrong fields has the first thousand named", async () => {
    const roles = Object.fromEntries(Array.from({ length: 20_000 }, (_, index) => [`r${index}`, 1]));
    const problem = await read<ProblemDocument>(
      await request(fake, "PUT", "/v1/spec", { declared: { roles } }),
    );
    expect(problem.errors).toHaveLength(1_000);
    expect(problem.detail).toEndWith(wording("invalid-request-and-more", wording("at-least"), "999"));
  });
});

/** What is accepted is stored inside log entries, the history and snapshots, and all members must be able to read those. */
test("no route accepts a body of more than a quarter of the limit's depth", async () => {
  const { paths, components } = await read<OpenApi>(await request(fake, "GET", "/openapi.json"));
  const depthOf = (schema: Schema | boolean | undefined): number => {
    if (schema === false) return 0;
    if (schema === true || schema === undefined) return Number.POSITIVE_INFINITY;
    if (schema.$ref !== undefined) return depthOf(components.schemas[schema.$ref.split("/").at(-1) ?? ""]);
    if (schema.allOf !== undefined) return depthOf(schema.allOf[0]);
    const types = schema["x-guacamole-types"];
    if (types !== undefined) return Math.max(...types.map((type) => depthOf({ type })));
    if (schema.type === "array") return 1 + depthOf(schema.items);
    if (schema.type !== "object") return (schema.type ?? schema.enum) === undefined ? depthOf(true) : 0;
    return (
      1 + Math.max(...[schema.additionalProperties, ...Object.values(schema.properties ?? {})].map(depthOf))
    );
  };
  const bodies = Object.entries(paths).flatMap(([path, operations]) =>
    Object.values(operations).flatMap(({ requestBody }) =>
      Object.values(requestBody?.content ?? {}).map(({ schema }) => ({ path, depth: depthOf(schema) })),
    ),
  );
  expect(bodies.length).toBeGreaterThan(30);
  expect(bodies.filter(({ depth }) => depth > NESTING_DEPTH_MAX / 4)).toEqual([]);
});
