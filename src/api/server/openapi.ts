/** Generates the OpenAPI 3.0.3 document. Each entry is derived from its endpoint's declaration. */

import type { TSchema } from "@sinclair/typebox";
import { Value } from "@sinclair/typebox/value";
import { t } from "elysia";
import { LossOfferSchema } from "../failover/failover-documents.ts";
import type { AccessRequirement } from "../http/access.ts";
import { conditionsOf, type Endpoint, plain } from "../http/endpoint.ts";
import { ENDPOINT_GROUPS } from "../http/groups.ts";
import { KEEP_PROTECTIONS_HEADER } from "../http/keep-protections.ts";
import { OperationSchema } from "../http/operation-document.ts";
import { conflict } from "../http/problem.ts";
import { PROBLEM_MEANINGS } from "../http/problem-codes.ts";
import { REFUSAL_SENTENCES } from "../http/refusal-sentences.ts";
import { growingText } from "../http/schema.ts";
import { withOpenEnums } from "./openapi-enums.ts";
import { INTRODUCTION } from "./openapi-introduction.ts";
import { SchemaComponents } from "./openapi-schema.ts";
import { splitRoute } from "./route-table.ts";
import { hasEtag } from "./router.ts";

const EXAMPLE_PROBLEM = conflict("member-unknown", "No member has this name.", "Members are: m1, m2, m3.");

/** The schema of `ProblemDocument`, for the OpenAPI document. */
const ProblemSchema = t.Object(
  {
    type: t.String(),
    title: t.String(),
    status: t.Integer(),
    code: growingText(
      Object.keys({ ...PROBLEM_MEANINGS, ...REFUSAL_SENTENCES }).toSorted(),
      "A stable error code for programs. The manual explains each one in docs/reference/api.md",
    ),
    detail: t.String(),
    hint: t.Optional(t.String()),
    errors: t.Optional(t.Array(t.Object({ field: t.String(), message: t.String() }))),
    lossOffer: t.Optional(LossOfferSchema),
    ends: t.Optional(t.Array(t.String(), { description: "Data protections that the change turns off" })),
    isPartlyDone: t.Optional(
      t.Boolean({ description: "An earlier step of the request was carried out, and stays" }),
    ),
  },
  { title: "Problem", examples: [EXAMPLE_PROBLEM.toDocument()] },
);

const TOKEN_HELP =
  "`guacamole form` printed the first token. `guacamole token create NAME --scope viewer` on a member's host creates another. This page forgets the token when you leave it.";
const LICENSE = { name: "Apache-2.0", url: "https://www.apache.org/licenses/LICENSE-2.0" };

/** Longer summaries do not fit into Swagger UI's list. */
const SUMMARY_LENGTH_MAX = 100;

const optionalText = (description: string) => t.Optional(t.String({ description }));
const IDEMPOTENCY_KEY_HEADER = {
  "idempotency-key": optionalText("Repeating a request with the same key takes effect once"),
};
const IF_MATCH_HEADER = {
  "if-match": optionalText(
    "The ETag of the version of the spec for which the request is meant, or `*` to change an item only if it exists",
  ),
};
const CREATE_ONLY_HEADER = {
  "if-none-match": optionalText(
    "With `*`, the item is created only if neither the spec nor PostgreSQL has it",
  ),
};
const REASON_HEADER = {
  "x-reason": optionalText(
    "Why you make this change, for the history and the audit trail, which keep 200 characters. Percent-encode it unless it is ASCII",
  ),
};
const SPEC_CHANGE_HEADERS = {
  [KEEP_PROTECTIONS_HEADER]: optionalText(
    "With `true`, a change is refused if it turns off archiving or another data protection, or locks a role out of the poolers",
  ),
};

const answerHeader = (description: string) => ({ description, required: true, schema: { type: "string" } });
const ETAG = {
  ETag: answerHeader(
    "The version of the whole spec, for If-Match. A change of any other resource changes it too, so writers of different resources do better without If-Match",
  ),
};
const LOCATION = { Location: answerHeader("The path of the operation, which shows the progress") };

const RECORDED =
  "Recorded in the spec, unless it is a dry run. The servers may not have applied it yet, so poll for the effect";
const STATUS_DESCRIPTIONS: Readonly<Record<string, string>> = {
  201: "Created",
  202: "Started",
  503: "The check failed",
};

/** Creates the endpoint that serves the OpenAPI document of the given endpoints. */
export function openApiRoute(endpoints: readonly Endpoint[]): Endpoint {
  let document: object | undefined;
  return plain("GET /openapi.json", {
    scope: "none",
    group: null,
    summary: "This API as an OpenAPI document",
    handle({ ports }) {
      document ??= describeApi(endpoints, ports.version);
      return Response.json(document);
    },
  });
}

/** Returns the OpenAPI document. `make release` publishes it as a file, too. */
export function describeApi(endpoints: readonly Endpoint[], version: string): object {
  const schemas = new SchemaComponents();
  const paths: Record<string, object> = {};
  for (const endpoint of endpoints.filter(({ group }) => group !== null)) {
    const { scope, group, summary, description, body } = endpoint;
    const { method, path } = splitRoute(endpoint.route);
    const template = path.replaceAll(/:(\w+)/g, "{$1}");
    const operation = {
      operationId: operationId(method, path),
      tags: [group],
      summary,
      description: [...(description === undefined ? [] : [description]), scopeSentence(scope)].join("\n\n"),
      "x-guacamole-scope": scope,
      ...(!needsToken(scope) && { security: [] }),
      parameters: parametersOf(endpoint, schemas),
      ...(body && { requestBody: requestBodyOf(body, endpoint, schemas) }),
      responses: { ...answersOf(endpoint, endpoints, schemas), ...problemsOf(endpoint, schemas) },
    };
    paths[template] = { ...paths[template], [method.toLowerCase()]: operation };
  }
  const document = {
    openapi: "3.0.3",
    info: { title: "guacamole", version, description: INTRODUCTION, license: LICENSE },
    servers: [{ url: "/", description: "The member that serves this document" }],
    tags: Object.entries(ENDPOINT_GROUPS).map(([name, description]) => ({ name, description })),
    security: [{ token: [] }],
    paths,
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer", description: TOKEN_HELP } },
      schemas: schemas.byName(),
    },
  };
  return withOpenEnums(document, requestSchemasOf(endpoints));
}

/** Returns the translated schemas of all requests, with the named schemas that they refer to. */
function requestSchemasOf(endpoints: readonly Endpoint[]): unknown {
  const schemas = new SchemaComponents();
  const requests = endpoints
    .filter(({ group }) => group !== null)
    .map((each) => [parametersOf(each, schemas), each.body && schemas.translate(each.body)]);
  return [requests, schemas.byName()];
}

/**
 * Returns an operation id such as `getV1MembersByName`. Generated clients name their functions after the id,
 * so this naming rule must never change.
 */
function operationId(method: string, path: string): string {
  const words = path === "/" ? ["index"] : path.replaceAll(":", "by/").split("/");
  return method.toLowerCase() + words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join("");
}

const needsToken = (scope: AccessRequirement): boolean => scope !== "none" && scope !== "local";

function scopeSentence(scope: AccessRequirement): string {
  if (scope === "none") return "*Needs no token.*";
  if (scope === "local")
    return "*Only over the Unix socket on the member's own host, where no token is needed.*";
  return `*Needs a token with the scope* \`${scope}\`.`;
}

function parametersOf(endpoint: Endpoint, schemas: SchemaComponents) {
  const { route, kind, takesKey, headers, params = {}, query = {} } = endpoint;
  const { ifMatch, createOnly } = conditionsOf(endpoint);
  const header = {
    ...(takesKey && IDEMPOTENCY_KEY_HEADER),
    ...(ifMatch && IF_MATCH_HEADER),
    ...(createOnly && CREATE_ONLY_HEADER),
    ...(kind === "specChange" && SPEC_CHANGE_HEADERS),
    ...(kind !== "read" && splitRoute(route).method !== "GET" && REASON_HEADER),
    ...headers,
  };
  return Object.entries({ header, path: params, query }).flatMap(([location, fields]) => {
    const required: readonly string[] = t.Object(fields).required ?? [];
    return Object.entries<TSchema>(fields).map(([name, { description, examples, ...schema }]) => ({
      // Endpoint declarations have header names in lower case, and the document capitalizes them.
      name: location === "header" ? name.replaceAll(/\b[a-z]/g, (letter) => letter.toUpperCase()) : name,
      in: location,
      description,
      required: required.includes(name),
      example: examples?.[0],
      schema: schemas.translate(schema),
    }));
  });
}

function requestBodyOf(body: TSchema, { takes, needsBody }: Endpoint, schemas: SchemaComponents) {
  return {
    // An empty body is treated as `{}`, so by default a body is required only if `{}` is invalid.
    required: needsBody ?? !Value.Check(body, {}),
    content: {
      "application/json": { schema: schemas.translate(body), examples: namedExamplesOf(body.examples) },
      ...(takes === "text" && { "text/plain": { schema: { type: "string" } } }),
    },
  };
}

/**
 * Returns the examples to choose from, each labelled with its own JSON text. Returns undefined for fewer than
 * two examples, because a single example is part of the schema.
 */
function namedExamplesOf(examples: readonly unknown[] = []): object | undefined {
  if (examples.length < 2) return undefined;
  const named = examples.map((value, at) => {
    const text = JSON.stringify(value);
    const summary = text.length <= SUMMARY_LENGTH_MAX ? text : `${text.slice(0, SUMMARY_LENGTH_MAX)}…`;
    return [`example-${at + 1}`, { summary, value }];
  });
  return Object.fromEntries(named);
}

function answersOf(endpoint: Endpoint, all: readonly Endpoint[], schemas: SchemaComponents): object {
  const { answers = { 200: undefined }, produces } = endpoint;
  const responses = Object.entries(answers).map(([status, schema]) => {
    const isOperation = status === "202" && schema === OperationSchema;
    const headers = { ...(hasEtag(endpoint, all) && ETAG), ...(isOperation && LOCATION) };
    // A C# client parses every answer as JSON, unless it is plain text or a file.
    const format = schema === undefined && produces !== "text/plain" ? "binary" : undefined;
    const content = {
      ...(schema && { "application/json": { schema: schemas.translate(schema) } }),
      ...(produces && { [produces]: { schema: { type: "string", format } } }),
    };
    const description = endpoint.kind === "specChange" ? RECORDED : (STATUS_DESCRIPTIONS[status] ?? "Done");
    return [status, { description, ...(Object.keys(headers).length > 0 && { headers }), content }];
  });
  return Object.fromEntries(responses);
}

/**
 * Returns the error responses that follow from an endpoint's declaration. `default` covers all other errors,
 * which have the same form.
 */
function problemsOf(endpoint: Endpoint, schemas: SchemaComponents): object {
  const { scope } = endpoint;
  const content = { "application/problem+json": { schema: schemas.translate(ProblemSchema) } };
  const problem = (description: string) => ({ description, content });
  return {
    ...(needsToken(scope) && { 401: problem("The token is missing, wrong or expired") }),
    ...(scope !== "none" && { 403: problem("The caller may not do this") }),
    ...(conditionsOf(endpoint).ifMatch && {
      412: problem("The condition in If-Match or If-None-Match does not hold"),
    }),
    default: problem("An error: what was wrong, and what to do"),
  };
}
