/** Turns schema validation errors into problem documents that name each invalid field in plain words. */
import type { Log } from "../../base/log.ts";
import { ApiProblem, type FieldError, internalErrorProblem } from "../http/problem.ts";
import { ONE_LINE } from "../http/schema.ts";

/** The router's error for a request that does not match its schema. */
interface RouterValidationError {
  readonly type: string;
  readonly all: readonly unknown[];
}

/** The number of errors is limited, because a body can contain an invalid value in every second byte. */
const ERRORS_MAX = 1_000;

/**
 * Turns the router's validation error into a problem. A response that does not match its schema is a bug, so
 * the client gets 500, and the invalid fields are logged.
 */
export function explainInvalid(error: unknown, log: Log): ApiProblem {
  const { type, all } = error as RouterValidationError;
  if (type !== "response") return invalidRequest(type, all);
  log.error("api.answer-invalid", { errors: dedupe(explainErrors(all)) });
  return internalErrorProblem();
}

/**
 * Creates the 422 problem that names the invalid fields and their errors. It never repeats a value, because
 * the value may be a secret that was put into the wrong field.
 *
 * @param type the part of the request, such as `body` or `query`.
 * @param all the validator's errors.
 */
export function invalidRequest(type: string, all: Iterable<unknown>): ApiProblem {
  const fieldErrors = explainErrors(all);
  const errors = dedupe(fieldErrors);
  const atLeast = fieldErrors.length === ERRORS_MAX ? "at least " : "";
  const partSuffix = type === "body" ? "" : ` (${type})`;
  const first = errors[0];
  const more = errors.length > 1 ? `; and ${atLeast}${errors.length - 1} more` : "";
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail:
      first === undefined
        ? "The request is not valid."
        : `${first.field}${partSuffix}: ${first.message}${more}`,
    hint: "/openapi.json describes the expected request.",
    errors,
  });
}

function explainErrors(all: Iterable<unknown>): readonly FieldError[] {
  return Iterator.from(all).flatMap(explainError).take(ERRORS_MAX).toArray();
}

function explainError(each: unknown): Iterable<FieldError> {
  const { path, schema, message } = each as {
    path?: unknown;
    schema?: Readonly<Record<string, unknown>>;
    message?: unknown;
  };
  if (typeof path !== "string") return [];
  // The field's name also comes from the request, so it is truncated.
  const field = path.replace(/^\//, "").replaceAll("/", ".").slice(0, 60) || "body";
  const variantErrors = errorsOfIntendedVariant(each);
  if (variantErrors !== null) return Iterator.from(variantErrors).flatMap(explainError);
  const discriminator = discriminatorOf(each);
  if (discriminator !== null)
    return [
      {
        field: `${field}.${discriminator.name}`,
        message: `must be one of ${discriminator.kinds.join(", ")}`,
      },
    ];
  if (message === "Unexpected property") return [{ field, message: "there is no such field" }];
  if (message === "Expected required property") return [{ field, message: "is missing" }];
  return [
    { field, message: describeExpectation(schema, typeof message === "string" ? message : "is not valid") },
  ];
}

interface UnionVariant {
  readonly type?: unknown;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, { readonly const?: unknown }>>;
}

/**
 * For an error in a union of object types, returns the errors of the variant that the client meant. A
 * constant field identifies the variant, as `mode` does for durability. Returns null if no single variant
 * matches.
 */
function errorsOfIntendedVariant(each: unknown): Iterable<unknown> | null {
  const { value, errors } = each as { value?: unknown; errors?: readonly Iterable<unknown>[] };
  if (typeof value !== "object" || value === null || !Array.isArray(errors)) return null;
  const sent = value as Readonly<Record<string, unknown>>;
  const possible = variantsOf(each).flatMap((option, index) =>
    option.type === "object" && constantsOf(option).every(([name, constant]) => sent[name] === constant)
      ? [{ option, index }]
      : [],
  );
  const fitting = possible.filter(({ option }) => hasFieldsOf(option, sent));
  const [only, ...others] = fitting.length > 0 ? fitting : possible;
  return only === undefined || others.length > 0 ? null : (errors[only.index] ?? null);
}

/** Checks whether only fields of this variant were sent, including all required ones. */
function hasFieldsOf(
  { properties = {}, required = [] }: UnionVariant,
  sent: Readonly<Record<string, unknown>>,
) {
  return Object.keys(sent).every((name) => name in properties) && required.every((name) => name in sent);
}

/**
 * For an error in a union of object types, returns the name of the constant field that identifies the
 * variant, and its allowed values. Returns null if the union has no such field.
 */
function discriminatorOf(
  each: unknown,
): { readonly name: string; readonly kinds: readonly unknown[] } | null {
  const { value } = each as { value?: unknown };
  const options = variantsOf(each).filter(({ type }) => type === "object");
  const [first] = options;
  if (typeof value !== "object" || first === undefined || options.length < 2) return null;
  const name = constantsOf(first)
    .map(([each]) => each)
    .find((common) => options.every((option) => option.properties?.[common]?.const !== undefined));
  if (name === undefined) return null;
  return { name, kinds: options.map(({ properties }) => properties?.[name]?.const) };
}

function variantsOf(each: unknown): readonly UnionVariant[] {
  const { schema } = each as { schema?: { anyOf?: readonly UnionVariant[] } };
  return schema?.anyOf ?? [];
}

function constantsOf({ properties = {} }: UnionVariant): readonly (readonly [string, unknown])[] {
  return Object.entries(properties).flatMap(([name, { const: constant }]) =>
    constant === undefined ? [] : [[name, constant] as const],
  );
}

/**
 * Returns a plain description of the expected value. If there is none, it falls back to the validator's
 * message, which names types but never the value that was sent.
 */
function describeExpectation(schema: Readonly<Record<string, unknown>> | undefined, message: string): string {
  const description = typeof schema?.["description"] === "string" ? ` (${schema["description"]})` : "";
  const anyOf = schema?.["anyOf"];
  if (Array.isArray(anyOf)) {
    const constants = anyOf.flatMap((option: { const?: unknown }) => option.const ?? []);
    if (constants.length > 0) return `must be one of ${constants.join(", ")}`;
    // The schema of a number in a query also accepts text. That alternative would not help in a message, so
    // it is omitted.
    const options = anyOf.flatMap((option: { anyOf?: readonly object[] }) => option.anyOf ?? option);
    const nonTextOptions = (options as readonly Readonly<Record<string, unknown>>[]).filter(
      ({ format }) => !NUMERIC_TEXT_FORMATS.has(format),
    );
    const shapes = nonTextOptions.map(describeSimpleType);
    if (!shapes.includes(null)) return `must be ${shapes.join(" or ")}${description}`;
  }
  const pattern = schema?.["pattern"];
  if (typeof pattern === "string" && message === `Expected string to match '${pattern}'`)
    return `${pattern === ONE_LINE ? "must be a single line" : `must match ${pattern}`}${description}`;
  const [plainMessage] = PLAIN_MESSAGES.flatMap(([validatorPattern, replacement]) =>
    validatorPattern.test(message) ? [message.replace(validatorPattern, replacement)] : [],
  );
  return `${plainMessage ?? message.replace(/^Expected /, "must be ")}${description}`;
}

const NUMERIC_TEXT_FORMATS: ReadonlySet<unknown> = new Set(["integer", "numeric"]);

/** Describes a null, boolean or numeric type, with its range. Returns null for any other type. */
function describeSimpleType({ type, minimum, maximum }: Readonly<Record<string, unknown>>): string | null {
  if (type === "null") return "null";
  if (type === "boolean") return "true or false";
  if (type !== "integer" && type !== "number") return null;
  const range = minimum === undefined || maximum === undefined ? "" : ` from ${minimum} to ${maximum}`;
  return `${type === "integer" ? "an integer" : "a number"}${range}`;
}

/** The validator's messages, each with its plain replacement. */
const PLAIN_MESSAGES: readonly (readonly [RegExp, string])[] = [
  [/^Expected union value$/, "is of another type or out of range"],
  [/^Expected (?:string length|array length to be) greater or equal to 1$/, "must not be empty"],
  [/^Expected string length greater or equal to (\d+)$/, "must have at least $1 characters"],
  [/^Expected string length less or equal to (\d+)$/, "must have at most $1 characters"],
  [/^Expected array length to be greater or equal to (\d+)$/, "must have at least $1 entries"],
  [/^Expected array length to be less or equal to (\d+)$/, "must have at most $1 entries"],
  [/^Expected (?:integer|number) to be greater or equal to (\S+)$/, "must be at least $1"],
  [/^Expected (?:integer|number) to be less or equal to (\S+)$/, "must be at most $1"],
  [/^Expected object to have (.+)$/, "must have $1"],
  [/^Expected (array|integer|object)$/, "must be an $1"],
  [/^Expected (boolean|number|string)$/, "must be a $1"],
];

/** Keeps only the first error of each field, because a missing field causes a second error about its type. */
function dedupe(errors: readonly FieldError[]): readonly FieldError[] {
  const byField = new Map<string, FieldError>();
  for (const error of errors) if (!byField.has(error.field)) byField.set(error.field, error);
  return [...byField.values()];
}
