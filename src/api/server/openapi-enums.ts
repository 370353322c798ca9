/**
 * Opens the lists of values in the answers of the OpenAPI document. Releases add values, and a generated
 * client that validates answers would reject the whole answer for one value that it does not know.
 */
import type { Schema } from "./openapi-schema.ts";

/**
 * Returns a copy of the document in which each list of texts also admits any other text. Three kinds of lists
 * stay closed. A list that requests take stays closed in answers too, so that a typed client can send back
 * what it has read. A list with one value tells the alternatives of a union apart. A list that is marked
 * with `COMPLETE_LIST` never grows.
 *
 * @param requests the translated schemas of all request bodies and parameters, and the named schemas that
 * they refer to.
 */
export function withOpenEnums(document: object, requests: unknown): object {
  const closedLists = new Set<string>();
  JSON.stringify(requests, (_, schema: Schema | null) => {
    if (Array.isArray(schema?.enum)) closedLists.add(textsOf(schema).join());
    return schema;
  });
  return JSON.parse(JSON.stringify(document), (_, schema: Schema | null) => {
    if (schema?.type !== "string") return schema;
    const { isComplete, ...published } = schema;
    const texts = textsOf(schema);
    if (isComplete === true || texts.length < 2 || closedLists.has(texts.join())) return published;
    const { type, enum: values, nullable, ...keywords } = published;
    return { ...keywords, anyOf: [{ type, nullable, enum: values }, { type }] };
  });
}

function textsOf(schema: Schema): readonly string[] {
  return (schema.enum ?? []).filter((value) => typeof value === "string").toSorted();
}
