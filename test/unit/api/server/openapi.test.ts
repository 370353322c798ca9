import { describe, expect, test } from "bun:test";
import { createConfig, lintFromString } from "@redocly/openapi-core";
import { Ajv } from "ajv";
import { t } from "elysia";
import { EVENT_SENTENCES } from "../../../../src/api/history/event-sentences.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { SchemaComponents } from "../../../../src/api/server/openapi-schema.ts";
import { OPERATION_RULES } from "../../../../src/cluster/history/operation-table.ts";
import { AnswerCheck } from "../../../support/openapi-answers.ts";
import { examplePath, operationsOf } from "../../../support/openapi-requests.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import {
  checkedApi,
  createFake,
  DOCUMENT,
  living,
  pollingClock,
  read,
  request,
  stateOf,
} from "../fixture.ts";

const OPERATIONS = operationsOf(DOCUMENT);

async function get(path: string): Promise<Response> {
  return checkedApi(createFake().ports).handle(new Request(`http://localhost${path}`), "network");
}

describe("the OpenAPI document", () => {
  test("is 3.0.3, and passes Redocly's recommended rules", async () => {
    expect(DOCUMENT.openapi).toBe("3.0.3");
    const config = await createConfig({ extends: ["recommended"] });
    const found = await lintFromString({ source: JSON.stringify(DOCUMENT), config });
    // Without a token there is no 401 or 403, and no other status from 400 to 499 is usual.
    const open = OPERATIONS.filter(({ responses }) => !(403 in responses || 404 in responses));
    expect(
      found.map(({ severity, ruleId, location }) => `${severity} ${ruleId} ${location[0]?.pointer}`),
    ).toEqual(
      open.map(
        ({ method, path }) =>
          `warn operation-4xx-response #/paths/${path.replaceAll("/", "~1")}/${method.toLowerCase()}/responses`,
      ),
    );
  });

  test("has each operation in a group, and no empty group", () => {
    expect(new Set(OPERATIONS.flatMap(({ tags }) => tags))).toEqual(
      new Set(DOCUMENT.tags.map(({ name }) => name)),
    );
  });

  test("has examples for each body, and the API accepts them unchanged", async () => {
    // Of no cluster yet: what is well-formed is answered at once, and nothing is begun.
    const fake = createFake({ consensus: () => null });
    const api = checkedApi(fake.ports);
    let sent = 0;
    for (const operation of OPERATIONS) {
      const { name, method, requestBody } = operation;
      const { schema, examples } = requestBody?.content["application/json"] ?? {};
      // To join takes a real token, for which an example has a placeholder.
      if (schema === undefined || name.endsWith("/join")) continue;
      const single = { value: DOCUMENT.components.schemas[schema.$ref?.split("/").at(-1) ?? ""]?.example };
      for (const { value } of Object.values(examples ?? { single })) {
        const init = { method, headers: { "content-type": "application/json" }, body: JSON.stringify(value) };
        const answer = await api.handle(
          new Request(`http://localhost${examplePath(operation)}`, init),
          "local",
        );
        expect([400, 415, 422], `${name}: ${await answer.text()}`).not.toContain(answer.status);
        sent += 1;
      }
    }
    expect(sent).toBeGreaterThan(50);
  });

  test.each([undefined, "null"])("requires a body exactly where %p is refused", async (body) => {
    const wrong: string[] = [];
    const fake = createFake({ clock: pollingClock() });
    fake.state = stateOf();
    // So nothing changes, and no request waits for its effect.
    fake.answer = { kind: "applied", outcome: { ok: false, code: "stale-epoch" } };
    const api = checkedApi(fake.ports);
    const writes = OPERATIONS.filter(({ method }) => method !== "GET");
    for (const operation of writes) {
      const { name, method, requestBody } = operation;
      const answer = await api.handle(
        new Request(`http://localhost${examplePath(operation)}`, {
          method,
          ...(body && { body, headers: { "content-type": "application/json" } }),
        }),
        "local",
      );
      // A PUT of `null` would replace a declaration with an empty one.
      const mustRefuse = (requestBody?.required ?? false) || (method === "PUT" && body === "null");
      if ((answer.status === 422) !== mustRefuse) wrong.push(`${name}: ${await answer.text()}`);
    }
    expect(writes.length).toBeGreaterThan(50);
    expect(wrong).toEqual([]);
  });

  test("has the limits of each number in a query, and an error names the parameter", async () => {
    const fake = living();
    const limited = OPERATIONS.flatMap((operation) =>
      operation.parameters
        .filter((each) => each.in === "query" && each.schema.minimum !== undefined)
        .map((each) => ({ operation, ...each })),
    );
    expect(limited.length).toBeGreaterThan(7);
    for (const { operation, name, schema } of limited) {
      const url = new URL(examplePath(operation), "http://localhost");
      for (const value of [
        "-1",
        "1.5",
        "x",
        ...(schema.maximum === undefined ? [] : [`${schema.maximum + 1}`]),
      ]) {
        url.searchParams.set(name, value);
        const { detail } = await read<ProblemDocument>(await request(fake, "GET", url.pathname + url.search));
        expect(detail).toMatch(
          regex`^${name} \(query\): (${wording("must-be-of-shape")}|${wording("must-be-at-least")}|${wording("must-be-at-most")})`,
        );
      }
    }
  });

  test.each([
    [
      "GET",
      "/v1/spec/history/0",
      undefined,
      `generation (params): ${wording("invalid-request-must-be-at-least").replace("$1", "1")}`,
    ],
    ["POST", "/v1/tokens", { scope: "viewer", expiresIn: "-1" }, `expiresIn: ${wording("must-be-at-least")}`],
  ])(
    "has limits for numbers elsewhere, too, also if they arrive as text: %s %s",
    async (method, path, body, detail) => {
      expect((await read<ProblemDocument>(await request(living(), method, path, body))).detail).toStartWith(
        detail,
      );
    },
  );

  test("gives no two schemas one name", () => {
    const schemas = new SchemaComponents();
    schemas.translate(t.Object({}, { title: "A" }));
    expect(() => schemas.translate(t.String({ title: "A" }))).toThrow(
      wording("two-different-schemas-have-title", "A"),
    );
  });

  test.each([
    ["a missing field", "/v1/events", 200, { events: [] }, {}, "required"],
    ["an unknown field", "/v1/events", 200, { events: [], next: 0, more: 1 }, {}, "additionalProperties"],
    ["another status", "/v1/events", 201, { events: [], next: 0 }, {}, "no such answer"],
    ["an unknown header", "/v1/events", 200, { events: [], next: 0 }, { etag: "1" }, "ETag"],
    ["an unknown path", "/v1/other", 200, {}, {}, "no such answer"],
  ])(
    "is held against the answers in all tests: %s is found",
    async (_, path, status, body, headers, fault) => {
      const answer = Response.json(body, { status, headers });
      await expect(new AnswerCheck(DOCUMENT).check("GET", path, answer)).rejects.toThrow(fault);
    },
  );
});

describe("a client that is generated from the OpenAPI document", () => {
  const ajv = new Ajv({ strict: false, validateFormats: false }).addSchema(
    { components: DOCUMENT.components },
    "api",
  );
  const accepts = (schema: string, field: string, value: unknown) =>
    ajv.validate({ $ref: `api#/components/schemas/${schema}/properties/${field}` }, value);

  test.each([
    ["Operation", "kind", Object.keys(OPERATION_RULES)],
    ["Operation", "phase", ["promoting", "relinking", "succeeded"]],
    ["Event", "name", Object.keys(EVENT_SENTENCES)],
    ["Role", "state", ["in-force", "pending", "impossible"]],
    ["Token", "scope", ["viewer", "admin"]],
    ["Problem", "code", ["stale-generation", "feature-level-low"]],
  ])("learns the values of %s.%s", (schema, field, values) => {
    expect(DOCUMENT.components.schemas[schema]?.properties?.[field]).toHaveProperty(
      "x-extensible-enum",
      expect.arrayContaining(values),
    );
  });

  test.each([
    ["Operation", "kind"],
    ["Operation", "status"],
    ["Event", "name"],
    ["Warning", "code"],
    ["Role", "state"],
    ["Token", "scope"],
    ["Failover", "basis"],
  ])("accepts a later release's value of %s.%s", (schema, field) => {
    expect(accepts(schema, field, "of-a-later-release")).toBe(true);
    expect(accepts(schema, field, 1)).toBe(false);
  });

  test("refuses an unknown value in a request, and in the part of an answer that is sent back", () => {
    expect(accepts("RoleRequest", "state", "gone")).toBe(false);
    expect(accepts("Role", "wish", { state: "gone" })).toBe(false);
    expect(accepts("Role", "wish", { state: "absent" })).toBe(true);
  });

  test("gets a list that never grows as a plain enum", () => {
    expect(DOCUMENT.components.schemas["Logins"]?.properties?.["previous"]?.properties?.["state"]).toEqual({
      type: "string",
      enum: ["overlapping", "ended"],
    });
  });

  test("can give a reason for each change, and for no read", () => {
    const withReason = OPERATIONS.filter(({ parameters }) =>
      parameters.some(({ name }) => name === "X-Reason"),
    );
    expect(withReason.filter(({ method }) => method === "GET")).toEqual([]);
    expect(withReason).toEqual(
      expect.arrayContaining(OPERATIONS.filter(({ method }) => ["PUT", "PATCH", "DELETE"].includes(method))),
    );
    expect(withReason.map(({ name }) => name)).toContain("POST /v1/switchover");
  });
});

describe("Swagger UI", () => {
  test("loads only files from this member, with a strict content policy", async () => {
    const page = await get("/swagger");
    expect(page.headers.get("content-security-policy")).toContain("default-src 'none'");
    const html = await page.text();
    expect(html).not.toMatch(/https?:\/\//);
    for (const [, path] of html.matchAll(/(?:src|href)="([^"]+)"/g)) {
      expect((await get(path ?? "")).status, path).toBe(200);
    }
  });

  test("opens for a browser at a member's address; programs get no page, and the same status", async () => {
    const api = checkedApi(createFake().ports);
    const ask = (accept: string, origin: "network" | "in-clear") =>
      api.handle(new Request("http://localhost/", { headers: { accept } }), origin);
    const program = await ask("*/*", "network");
    expect(program.headers.get("content-type")).toStartWith("application/json");
    const browser = "text/html,application/xhtml+xml,*/*;q=0.8";
    const shown = await ask(browser, "network");
    expect(shown.status).toBe(program.status);
    expect(await shown.text()).toContain('href="/swagger"');
    // The port for health checks has nothing that a page could lead to.
    expect((await ask(browser, "in-clear")).headers.get("content-type")).toStartWith("application/json");
  });
});
