/** docs/reference/spec.md is generated from the schemas of the sections. `test/manual/api.test.ts` applies its example. */
import { expect, test } from "bun:test";
import { parse } from "yaml";
import type { Schema } from "../../src/api/server/openapi-keywords.ts";
import { DOCUMENT_SECTIONS, describeSpec } from "../../src/api/spec/spec-body.ts";
import { NEW_CLUSTER_SPEC } from "../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../src/cluster/state.ts";
import { blocksIn, documentAt } from "../support/documents.ts";
import { expectGenerated, markdownTable } from "../support/generated.ts";

const PAGE = "docs/reference/spec.md";

const NEW_CLUSTER = { spec: NEW_CLUSTER_SPEC, members: [] } as unknown as ClusterState;
/** What a new cluster exports. */
const EXPORTED = describeSpec(NEW_CLUSTER, NEW_CLUSTER_SPEC, () => false);
/** Defaults that an export leaves out. */
const UNWRITTEN: Readonly<Record<string, unknown>> = {
  "durability.staleReads": "allow",
  "durability.acrossZones": false,
  "declared.drift": "correct",
};
/** At the end of a description. */
const DEFAULT = /[.;] default: (.+)$/i;

interface Field {
  readonly path: string;
  readonly schema: Schema;
  readonly isRequired: boolean;
}

/** An object with named fields, which gets a table. */
interface Shape {
  readonly path: string;
  readonly schema: Schema;
  readonly fields: readonly Field[];
}

test("each section and each field of the spec says what it means", () => {
  const fields = DOCUMENT_SECTIONS.flatMap(({ key, schema }) => shapesIn(schema, key)).flatMap(
    (shape) => shape.fields,
  );
  expect(fields.length).toBeGreaterThan(100);
  const all = [...DOCUMENT_SECTIONS.map(({ key, schema }) => ({ path: key, schema })), ...fields];
  expect(all.filter(({ schema }) => meaningOf(schema) === "").map(({ path }) => path)).toEqual([]);
});

test("the example has each section", () => {
  const [example = ""] = blocksIn(documentAt(PAGE), "yaml");
  expect(Object.keys(parse(example))).toEqual(DOCUMENT_SECTIONS.map(({ key }) => key));
});

test("the page has each section and each field", () => {
  const index = DOCUMENT_SECTIONS.map(({ key, scope, schema }) => [
    `[\`${key}\`](#${key.toLowerCase()})`,
    `\`${scope}\``,
    isNullable(schema) ? "yes" : "no",
    meaningOf(schema),
  ]);
  expectGenerated(
    PAGE,
    "sections",
    markdownTable(["section", "changed with the scope", "may be `null`", "about"], index),
  );
  const sections = DOCUMENT_SECTIONS.flatMap(({ key, schema }) => [
    `## \`${key}\``,
    ...shapesIn(schema, key).flatMap(describeShape),
  ]);
  expectGenerated(PAGE, "fields", sections.join("\n\n"));
});

/** Its paragraphs. */
function describeShape({ path, schema, fields }: Shape): readonly string[] {
  const rows = fields.map((field) => [
    `\`${field.path.slice(path.length + 1)}\``,
    typeOf(field.schema),
    field.isRequired ? "yes" : "",
    defaultOf(field),
    meaningOf(field.schema).replace(DEFAULT, ""),
  ]);
  const meaning = meaningOf(schema);
  return [
    ...(path.includes(".") ? [`### \`${path}\``] : []),
    ...(meaning === "" ? [] : [meaning.replace(/\.?$/, ".")]),
    markdownTable(["field", "type", "required", "default", "meaning"], rows),
  ];
}

function shapesIn(whole: Schema, path: string): readonly Shape[] {
  return choicesOf(whole).flatMap((schema) => {
    const [values] = Object.values(schema.patternProperties ?? {});
    if (values !== undefined) return shapesIn(values, `${path}.NAME`);
    if (schema.items !== undefined) return shapesIn(schema.items, `${path}[]`);
    if (schema.properties === undefined) return [];
    const required = (schema["required"] ?? []) as readonly string[];
    const fields = Object.entries(schema.properties).map(([name, each]) => ({
      path: `${path}.${name}`,
      // A constant tells the forms of a union apart.
      schema: each.const === undefined ? each : { description: "Chooses this form", ...each },
      isRequired: required.includes(name),
    }));
    return [{ path, schema, fields }, ...fields.flatMap((field) => shapesIn(field.schema, field.path))];
  });
}

/** Without null, and without the text that Elysia takes for an integer. */
function choicesOf(schema: Schema): readonly Schema[] {
  if (schema.anyOf === undefined) return [schema];
  return schema.anyOf
    .filter(({ type, format }) => type !== "null" && format !== "integer")
    .flatMap(choicesOf);
}

function isNullable({ anyOf = [] }: Schema): boolean {
  return anyOf.some(({ type }) => type === "null");
}

function typeOf(schema: Schema): string {
  const types = [...choicesOf(schema).map(oneTypeOf), ...(isNullable(schema) ? ["null"] : [])];
  return new Intl.ListFormat("en-GB", { type: "disjunction" }).format(types);
}

function oneTypeOf(schema: Schema): string {
  const { type = "", items, patternProperties = {}, minimum, maximum, maxItems, pattern } = schema;
  const [values] = Object.values(patternProperties);
  const inner = (each: Schema) => (each.anyOf === undefined ? typeOf(each) : `(${typeOf(each)})`);
  if (schema.const !== undefined) return `\`${schema.const}\``;
  if (values !== undefined) return `map of ${inner(values)}`;
  if (items !== undefined)
    return `list of ${inner(items)}${maxItems === undefined ? "" : `, at most ${maxItems}`}`;
  if (pattern !== undefined) return `string like \`${pattern}\``;
  if (minimum === undefined) return type;
  return maximum === Number.MAX_SAFE_INTEGER
    ? `${type} from ${minimum}`
    : `${type}, ${minimum} to ${maximum}`;
}

function defaultOf({ path, schema }: Field): string {
  const exported = path.split(".").reduce<unknown>((value, key) => Reflect.get(Object(value), key), EXPORTED);
  const value = UNWRITTEN[path] ?? exported ?? schema["default"];
  if (value === undefined) return DEFAULT.exec(meaningOf(schema))?.[1] ?? "";
  const isOtherForm = schema.const !== undefined && schema.const !== value;
  if (isOtherForm || schema.properties !== undefined) return "";
  return `\`${typeof value === "string" ? value : JSON.stringify(value)}\``;
}

function meaningOf(schema: Schema): string {
  const described = [schema, ...choicesOf(schema)].find((each) => each["description"] !== undefined);
  return String(described?.["description"] ?? "").replaceAll(/`[^`]*`|[\\*]/g, (found) =>
    found.length > 1 ? found : `\\${found}`,
  );
}
