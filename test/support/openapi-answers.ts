/** Judges real answers by the published OpenAPI document, with a public validator. */
import { Ajv } from "ajv";
import addFormats from "ajv-formats";
import { isRecord } from "../../src/base/records.ts";
import { type OpenApi, type Operation, operationsOf, type Schema } from "./openapi-requests.ts";

/** Pages, the document itself, and health checks without a body. */
const UNDOCUMENTED = /^(?:GET \/swagger|GET \/openapi\.json|HEAD |OPTIONS )/;
const PROBLEM = "application/problem+json";
/** For a path or method that does not exist. */
const ONLY_PROBLEMS: Operation["responses"] = {
  default: { content: { [PROBLEM]: { schema: { $ref: "api#/components/schemas/Problem" } } } },
};

export class AnswerCheck {
  /** The operations of which an answer was checked, like `GET /v1/members/{name}`. */
  readonly seen = new Set<string>();
  readonly #ajv = new Ajv({
    strict: true,
    formats: { binary: true },
    keywords: ["example", "components"],
    allowUnionTypes: true,
  });
  readonly #operations;

  constructor(published: OpenApi) {
    const { Operation, Event, Problem } = published.components.schemas;
    // Tests make up values for these, or get them from other releases.
    const free = [
      Operation?.properties?.["kind"],
      Operation?.properties?.["phase"],
      Event?.properties?.["name"],
      Problem?.properties?.["code"],
    ];
    const document: OpenApi = JSON.parse(
      JSON.stringify(published, (key, value) => {
        if (key === "$ref") return `api${value}`;
        if (free.includes(value) && value !== undefined) return { type: "string", nullable: value.nullable };
        return isRecord(value) ? strictFormOf(value) : value;
      }),
    );
    addFormats(this.#ajv).addSchema({ components: document.components }, "api");
    this.#operations = operationsOf(document)
      // Fixed paths first: /v1/members/meet is not a member called "meet".
      .toSorted((a, b) => Number(a.path.includes("{")) - Number(b.path.includes("{")))
      .map((each) => ({ ...each, pattern: new RegExp(`^${each.name.replaceAll(/\{\w+\}/g, "[^/]+")}$`) }));
  }

  /** Leaves the answer unread. @throws {Error} if the document does not describe its status, headers or body. */
  async check(method: string, url: string, answer: Response): Promise<void> {
    // Without the host, which some tests send broken.
    const asked = `${method} ${url.replaceAll(/^https?:\/\/[^/]*|[?#].*/g, "")}`;
    const operation = this.#operations.find(({ pattern }) => pattern.test(asked));
    if (operation === undefined && UNDOCUMENTED.test(asked)) return;
    const { status, headers } = answer;
    const type = headers.get("content-type")?.split(";")[0] ?? "";
    const fault = (text: string) => new Error(`${asked} answered ${status} ${type}: ${text}`);
    const responses = operation?.responses ?? ONLY_PROBLEMS;
    const described =
      status >= 400 && type === PROBLEM ? (responses[status] ?? responses["default"]) : responses[status];
    const schema = described?.content[type]?.schema;
    if (schema === undefined) throw fault("the document has no such answer");
    // The document says nothing of the `Location` of a 201.
    for (const name of status === 201 ? ["ETag"] : ["ETag", "Location"]) {
      if (headers.has(name) !== (described?.headers?.[name] !== undefined))
        throw fault(`only one of answer and document has the header ${name}`);
    }
    if (type.endsWith("json") && !this.#ajv.validate(schema, await answer.clone().json()))
      throw fault(JSON.stringify(this.#ajv.errors));
    if (operation !== undefined) this.seen.add(operation.name);
  }
}

/**
 * Returns a schema in the validator's dialect, and stricter than the document, which leaves room for later fields and values: one that it does not
 * name is a fault.
 */
function strictFormOf(schema: Schema): object {
  const { "x-extensible-enum": known, "x-guacamole-types": types, allOf, ...keywords } = schema;
  if (allOf !== undefined) return { anyOf: [...allOf, { type: "null" }] };
  if (types !== undefined) return { type: [...types, "null"] };
  const listed = known ?? schema.enum;
  if (listed !== undefined) return { ...keywords, enum: schema.nullable ? [...listed, null] : listed };
  return schema.type === "object" && schema.properties ? { additionalProperties: false, ...schema } : schema;
}
