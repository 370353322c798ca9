/**
 * Opens the lists of values in the answers of the OpenAPI document. Releases add values, and a generated
 * client that validates answers would reject the whole answer for one value that it does not know.
 */
import { asRecord, isRecord, mapValues } from "../../base/records.ts";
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
  const closedLists = new Set(listsIn(requests));
  function open(node: unknown): unknown {
    if (Array.isArray(node)) return node.map(open);
    if (!isRecord(node)) return node;
    if (node["type"] !== "string") return mapValues(node, open);
    const { isComplete, ...published } = node;
    const texts = textsOf(node);
    if (isComplete === true || texts.length < 2 || closedLists.has(texts.join())) return published;
    const { type, enum: values, nullable, ...keywords } = published;
    return { ...keywords, anyOf: [{ type, nullable, enum: values }, { type }] };
  }
  return mapValues(asRecord(document), open);
}

/** Returns each list of texts at any depth, sorted and joined. */
function listsIn(node: unknown): readonly string[] {
  const fields = asRecord(node);
  return Array.isArray(fields["enum"]) ? [textsOf(fields).join()] : Object.values(fields).flatMap(listsIn);
}

function textsOf(schema: Schema): readonly string[] {
  return (schema.enum ?? []).filter((value) => typeof value === "string").toSorted();
}
