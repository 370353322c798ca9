import { CloneType } from "@sinclair/typebox";
import { getSchemaValidator, type TSchema } from "elysia";
import { invalidRequest } from "./invalid-request.ts";

/** Validates a request body. @throws {ApiProblem} 422 if the body does not match its route's schema. */
export type BodyCheck = (body: object) => void;

/**
 * Creates a check that validates a body before the router does. The router's own error would contain the
 * whole body, indented, and another copy for each of up to 64 invalid fields. That can be hundreds of times
 * the size of the request.
 */
export function bodyCheck(schema: TSchema): BodyCheck {
  // The validator is compiled on first use, because most members never receive a request on most routes.
  let validator: ReturnType<typeof validatorOf> | null = null;
  return (body) => {
    validator ??= validatorOf(schema);
    if (!validator.Check(body)) throw invalidRequest("body", validator.Errors(body));
  };
}

/**
 * Builds the validator in the same way as the router, so that a body that passes this check also passes the
 * router's.
 */
function validatorOf(schema: TSchema) {
  const copy = CloneType(schema);
  widenRecordKeyPatterns(copy);
  return getSchemaValidator(copy, { normalize: false });
}

/**
 * Makes every record in a schema validate the values of all its keys. TypeBox matches a record's keys with
 * `^(.*)$`, so a key with a line break could otherwise hold any value, nested to any depth.
 */
function widenRecordKeyPatterns(part: unknown): void {
  if (typeof part !== "object" || part === null) return;
  for (const each of Object.values(part)) widenRecordKeyPatterns(each);
  const schema = part as { patternProperties?: Readonly<Record<string, unknown>> };
  const values = schema.patternProperties?.["^(.*)$"];
  if (values !== undefined) schema.patternProperties = { "^": values };
}
