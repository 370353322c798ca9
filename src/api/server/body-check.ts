import { CloneType } from "@sinclair/typebox";
import { getSchemaValidator, type TSchema } from "elysia";
import { invalidRequest } from "./invalid-request.ts";

/** @throws {ApiProblem} 422 if the body does not match its route's schema. */
export type BodyCheck = (body: object) => void;

/**
 * Checks a body before the router does. The router's own error holds the whole body, indented, and once more for each of up to 64 wrong
 * fields: hundreds of times the size of what was sent.
 */
export function bodyCheck(schema: TSchema): BodyCheck {
  // Compiled on first use: most members are never asked on most routes.
  let validator: ReturnType<typeof validatorOf> | null = null;
  return (body) => {
    validator ??= validatorOf(schema);
    if (!validator.Check(body)) throw invalidRequest("body", validator.Errors(body));
  };
}

/** Made as the router makes its own, so that what passes here passes there. */
function validatorOf(schema: TSchema) {
  const copy = CloneType(schema);
  checkAllKeys(copy);
  return getSchemaValidator(copy, { normalize: false });
}

/** A record matches its keys with `^(.*)$`. Under a key with a line break it would take any value, of any depth. */
function checkAllKeys(part: unknown): void {
  if (typeof part !== "object" || part === null) return;
  for (const each of Object.values(part)) checkAllKeys(each);
  const schema = part as { patternProperties?: Readonly<Record<string, unknown>> };
  const values = schema.patternProperties?.["^(.*)$"];
  if (values !== undefined) schema.patternProperties = { "^": values };
}
