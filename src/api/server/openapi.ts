import { ApiProblem } from "../http/problem.ts";

/**
 * Turns the document of the router's plugin into valid OpenAPI 3.0.3.
 *
 * The plugin copies JSON Schema unchanged: responses without a description, `const`, `anyOf` with null. Each of these
 * is replaced here; a test checks the result against the standard.
 */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };
type JsonObject = { readonly [key: string]: Json };

const METHODS = new Set(["get", "put", "post", "delete", "options", "head", "patch", "trace"]);

/** Longer summaries do not fit into Swagger UI's list. */
const SUMMARY_LENGTH_MAX = 100;

const PROBLEM_SCHEMA: JsonObject = {
  type: "object",
  title: "Problem",
  required: ["type", "title", "status", "code", "detail"],
  properties: {
    type: { type: "string" },
    title: { type: "string" },
    status: { type: "integer" },
    code: { type: "string", description: "For programs. It never changes" },
    detail: { type: "string" },
    hint: { type: "string" },
    errors: {
      type: "array",
      items: { type: "object", properties: { field: { type: "string" }, message: { type: "string" } } },
    },
    lossOffer: { $ref: "#/components/schemas/LossOffer" },
    isPartlyDone: {
      type: "boolean",
      description: "An earlier step of the request was carried out, and stays",
    },
  },
  example: {
    ...new ApiProblem({
      status: 409,
      code: "member-unknown",
      detail: "No member has this name.",
      hint: "Members are: m1, m2, m3.",
    }).toDocument(),
  } as JsonObject,
};

const PROBLEM_RESPONSE: JsonObject = {
  description: "An error: what was wrong, and what to do",
  content: { "application/problem+json": { schema: { $ref: "#/components/schemas/Problem" } } },
};

export function normalizeOpenApi(raw: Json): JsonObject {
  const document = asObject(raw);
  const schemas = new Map<string, Json>([["Problem", PROBLEM_SCHEMA]]);
  const paths = mapObject(asObject(document["paths"]), (item) =>
    mapObject(asObject(item), (operation, method) =>
      METHODS.has(method) ? normalizeOperation(asObject(operation), schemas) : operation,
    ),
  );
  const components = asObject(document["components"]);
  return {
    ...document,
    openapi: "3.0.3",
    paths,
    components: {
      ...components,
      schemas: Object.fromEntries([...schemas].toSorted(([a], [b]) => (a < b ? -1 : 1))),
    },
  };
}

function normalizeOperation(operation: JsonObject, schemas: Map<string, Json>): JsonObject {
  const responses = mapObject(asObject(operation["responses"]), (response, status) => {
    const { items: _items, $ref: _ref, type: _type, content, description, headers } = asObject(response);
    const schema = asObject(asObject(content)["application/json"])["schema"];
    return {
      description: typeof description === "string" ? description : describeStatus(status),
      ...(headers === undefined ? {} : { headers }),
      ...(schema === undefined
        ? {}
        : { content: { "application/json": { schema: normalizeSchema(schema, schemas) } } }),
    };
  });
  const { requestBody, parameters } = operation;
  const bodySchema = asObject(asObject(asObject(requestBody)["content"])["application/json"])["schema"];
  return {
    ...operation,
    ...(Array.isArray(parameters)
      ? {
          parameters: parameters.map((parameter: Json) => {
            const { schema = {}, name = "", examples, ...rest } = asObject(parameter);
            const shown = rest["in"] === "header" ? headerName(String(name)) : name;
            const [example] = Array.isArray(examples) ? (examples as readonly Json[]) : [];
            const shownExample = example === undefined ? {} : { example };
            return { name: shown, ...rest, ...shownExample, schema: normalizeSchema(schema, schemas) };
          }),
        }
      : {}),
    ...(bodySchema === undefined
      ? {}
      : {
          requestBody: {
            content: {
              "application/json": {
                schema: normalizeSchema(bodySchema, schemas),
                ...severalExamples(asObject(bodySchema)["examples"]),
              },
            },
          },
        }),
    responses: {
      ...(Object.keys(responses).length === 0 ? { "200": { description: "Done" } } : responses),
      default: PROBLEM_RESPONSE,
    },
  };
}

/** Several examples to choose from, each under its own text. A single one is part of the schema. */
function severalExamples(examples: Json | undefined): JsonObject {
  if (!Array.isArray(examples) || examples.length < 2) return {};
  const named = examples.map((value: Json, at): [string, Json] => {
    const text = JSON.stringify(value);
    const summary = text.length <= SUMMARY_LENGTH_MAX ? text : `${text.slice(0, SUMMARY_LENGTH_MAX)}…`;
    return [`example-${at + 1}`, { summary, value }];
  });
  return { examples: Object.fromEntries(named) };
}

/** In the usual spelling: the router has header names in lower case. */
function headerName(name: string): string {
  return name.replaceAll(/\b[a-z]/g, (letter) => letter.toUpperCase());
}

function describeStatus(status: string): string {
  if (status === "201") return "Made";
  if (status === "202") return "Started: the operation shows the progress";
  return "Done";
}

/** Gives schemas with a title a name in the document, and replaces what 3.0 does not know. */
function normalizeSchema(schema: Json, schemas: Map<string, Json>): Json {
  if (Array.isArray(schema)) return schema.map((each: Json) => normalizeSchema(each, schemas));
  if (typeof schema !== "object" || schema === null) return schema;
  const plain = normalizePlain(asObject(schema), schemas);
  const title = plain["title"];
  if (typeof title !== "string") return plain;
  schemas.set(title, plain);
  return { $ref: `#/components/schemas/${title}` };
}

function normalizePlain(schema: JsonObject, schemas: Map<string, Json>): JsonObject {
  const { $id: _id, anyOf, const: constant, patternProperties, examples, ...rest } = schema;
  const out: Record<string, Json> = mapObject(rest, (value, key) =>
    key === "properties"
      ? mapObject(asObject(value), (each) => normalizeSchema(each, schemas))
      : key === "items" || key === "allOf" || key === "oneOf" || key === "additionalProperties"
        ? normalizeSchema(value, schemas)
        : value,
  );
  if (Array.isArray(examples) && examples[0] !== undefined) out["example"] = examples[0];
  if (constant !== undefined) out["enum"] = [constant];
  if (patternProperties !== undefined) {
    const values = Object.values(asObject(patternProperties));
    out["additionalProperties"] = normalizeSchema(values[0] ?? true, schemas);
  }
  if (!Array.isArray(anyOf)) return out;
  const options: readonly JsonObject[] = anyOf.map((each: Json) => asObject(each));
  const nullable = options.some((option) => option["type"] === "null") ? { nullable: true } : {};
  // A number in a query may also arrive as text. Readers need not know that.
  const some = options.filter(
    (option) => option["type"] !== "null" && !(option["type"] === "string" && option["format"] === "integer"),
  );
  const [only, ...others] = some;
  if (only !== undefined && others.length === 0) {
    const normal = asObject(normalizeSchema(only, schemas));
    // 3.0 ignores everything beside a $ref, so `nullable` needs a wrapper.
    return "$ref" in normal ? { ...out, allOf: [normal], ...nullable } : { ...normal, ...out, ...nullable };
  }
  if (some.every((option) => option["const"] !== undefined)) {
    return { ...out, type: "string", enum: some.map((option) => option["const"] ?? null), ...nullable };
  }
  return { ...out, anyOf: some.map((option) => normalizeSchema(option, schemas)), ...nullable };
}

function asObject(value: Json | undefined): JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? (value as JsonObject) : {};
}

function mapObject(object: JsonObject, change: (value: Json, key: string) => Json): Record<string, Json> {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, change(value, key)]));
}
