/**
 * The whole OpenAPI document keeps to what generators of all languages can express. `test/e2e/server/other-languages.test.ts` tries real ones, but
 * only in the long tests.
 */
import { describe, expect, test } from "bun:test";
import { type TSchema, t } from "elysia";
import { withOpenEnums } from "../../../../src/api/server/openapi-enums.ts";
import { SchemaComponents } from "../../../../src/api/server/openapi-schema.ts";
import { operationsOf, type Schema } from "../../../support/openapi-requests.ts";
import { DOCUMENT } from "../fixture.ts";

interface Place {
  readonly path: string;
  readonly schema: Schema;
}

/** Returns the schema and all inside it. References are followed, and begin a new path. */
function placesIn(path: string, schema: Schema | boolean | undefined): readonly Place[] {
  if (typeof schema !== "object") return [];
  const title = schema.$ref?.split("/").at(-1);
  if (title !== undefined) return placesIn(title, DOCUMENT.components.schemas[title]);
  return [
    { path, schema },
    ...Object.entries(schema.properties ?? {}).flatMap(([name, each]) => placesIn(`${path}.${name}`, each)),
    ...placesIn(`${path}[]`, schema.items),
    ...placesIn(`${path}[]`, schema.additionalProperties),
    ...placesIn(path, schema.allOf?.[0]),
  ];
}

const OPERATIONS = operationsOf(DOCUMENT);
const IN_REQUESTS = OPERATIONS.flatMap(({ name, parameters, requestBody }) =>
  [...parameters, ...Object.values(requestBody?.content ?? {})].flatMap(({ schema }) =>
    placesIn(name, schema),
  ),
);
const IN_ANSWERS = OPERATIONS.flatMap(({ name, responses }) =>
  Object.values(responses)
    .flatMap(({ content }) => Object.values(content))
    .flatMap(({ schema }) => placesIn(name, schema)),
);

const pathsOf = (places: readonly Place[]) => [...new Set(places.map(({ path }) => path))].toSorted();
const isEnumerable = ({ type }: Schema, value: unknown) =>
  type === "string" ? typeof value === "string" : type === "integer" && Number.isInteger(value);

describe("the OpenAPI document", () => {
  test.each<[string, (place: Place) => boolean]>([
    [
      "union",
      ({ schema }) =>
        ["anyOf", "oneOf", "not", "const"].some((key) => key in schema) || Array.isArray(schema.type),
    ],
    [
      "intersection, but for a nullable reference",
      ({ schema: { allOf, nullable } }) =>
        allOf !== undefined && !(nullable && allOf.length === 1 && allOf[0].$ref !== undefined),
    ],
    [
      "enumeration of anything but texts or integers, such as null",
      ({ schema }) =>
        (schema.enum ?? schema["x-extensible-enum"] ?? []).some((each) => !isEnumerable(schema, each)),
    ],
    [
      "required field without a type, whose null a client would reject",
      ({ schema: { required = [], properties = {} } }) =>
        required.some((name) => (properties[name]?.type ?? properties[name]?.$ref) === undefined),
    ],
    ["enumeration in an array or a map", ({ path, schema }) => path.endsWith("[]") && "enum" in schema],
    [
      "number that a generator would give 32 bits",
      ({ schema: { type, format, enum: values } }) =>
        (type === "number" && format !== "double") ||
        (type === "integer" && format !== "int64" && values === undefined),
    ],
  ])("has no %s", (_, isFault) => {
    const places = [...IN_REQUESTS, ...IN_ANSWERS];
    expect(pathsOf(places).length).toBeGreaterThan(2_000);
    expect(pathsOf(places.filter(isFault))).toEqual([]);
  });

  test("describes an answer that is neither JSON nor plain text as a file", () => {
    const files = OPERATIONS.map(({ responses }) => responses[200]?.content ?? {})
      .filter((content) => !("application/json" in content || "text/plain" in content))
      .flatMap((content) => Object.values(content));
    expect(new Set(files.map(({ schema }) => schema.format))).toEqual(new Set(["binary"]));
  });

  test("closes a list in an answer only if requests take it, or if it never grows", () => {
    const listOf = ({ schema }: Place) => schema.enum?.toSorted().join();
    const taken = new Set(IN_REQUESTS.map(listOf));
    const closed = IN_ANSWERS.filter(
      (each) => (each.schema.enum?.length ?? 0) > 1 && !taken.has(listOf(each)),
    );
    // These are marked with `COMPLETE_LIST`.
    expect(pathsOf(closed)).toEqual(["Logins.previous.state", "Price.pause.basis", "Price.pooled.fate"]);
  });
});

describe("a union", () => {
  const [a, b] = [t.Literal("a"), t.Literal("b")];

  test.each<[string, TSchema[], object]>([
    ["texts and null", [a, b, t.Null()], { type: "string", nullable: true, enum: ["a", "b"] }],
    ["whole numbers", [t.Literal(1), t.Literal(3)], { type: "integer", enum: [1, 3] }],
    ["fractions", [t.Literal(0.5), t.Literal(1)], { type: "number", format: "double" }],
    ["a pattern and a constant", [t.String({ pattern: "^x$" }), t.Literal("")], { type: "string" }],
    [
      "a named object and null",
      [t.Object({}, { title: "A" }), t.Null()],
      { type: "object", nullable: true, allOf: [{ $ref: "#/components/schemas/A" }] },
    ],
    [
      "several types",
      [t.Union([t.String(), t.Number()]), t.Boolean(), t.Null()],
      { "x-guacamole-types": ["string", "number", "boolean"], description: expect.any(String) },
    ],
    ["arrays", [t.Array(a), t.Array(b)], { type: "array", items: { type: "string", enum: ["a", "b"] } }],
    [
      "objects",
      [t.Object({ kind: a, x: t.String() }), t.Object({ kind: b, y: t.Boolean() })],
      {
        type: "object",
        description: expect.stringContaining("`kind`, `y`"),
        required: ["kind"],
        properties: {
          kind: { type: "string", enum: ["a", "b"] },
          x: { type: "string" },
          y: { type: "boolean" },
        },
      },
    ],
  ])("of %s becomes one schema", (_, options, expected) => {
    expect<object>(new SchemaComponents().translate(t.Union(options))).toEqual(expected);
  });

  test("of states is open, and its description names them", () => {
    const state = new SchemaComponents().translate(t.Union([a, b], { description: "The state" }));
    expect(withOpenEnums({ state }, [])).toEqual({
      state: {
        type: "string",
        "x-extensible-enum": ["a", "b"],
        description: expect.stringMatching(/^The state\n.*`a`, `b`$/s),
      },
    });
  });
});
