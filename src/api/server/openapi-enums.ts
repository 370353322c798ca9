/**
 * Opens the lists of values in the answers of the OpenAPI document. Releases add values, and a generated
 * client that validates answers would reject the whole answer for one value that it does not know.
 */
import { asRecord, isRecord, mapValues } from "../../base/records.ts";
import type { Schema } from "./openapi-keywords.ts";

/** A longer list would bury the description. The manual has a table for each of them. */
const NAMED_VALUES_MAX = 40;

/**
 * Returns a copy of the document in which each list of texts is a plain string with `x-extensible-enum`. Three
 * kinds of lists stay closed. A list that requests take stays closed in answers too, so that a typed client can
 * send back what it has read. A list with one value is a constant. A list that is marked with `COMPLETE_LIST`
 * never grows. But the items of an array or a map are always open, because a C# client would read and write
 * such an enumeration as numbers.
 *
 * @param requests the translated schemas of all request bodies and parameters, and the named schemas that
 * they refer to.
 */
export function withOpenEnums(document: object, requests: unknown): object {
  const closedLists = new Set(listsIn(requests));
  function open(node: unknown, key = ""): unknown {
    if (Array.isArray(node)) return node.map((each) => open(each));
    if (!isRecord(node)) return node;
    if (node["type"] !== "string") return mapValues(node, open);
    const { isComplete, ...published }: Schema = node;
    const texts = textsOf(node);
    const isItem = key === "items" || key === "additionalProperties";
    const isClosed = isComplete === true || texts.length < 2 || closedLists.has(texts.join());
    const { enum: values = node["x-extensible-enum"], ...keywords } = published;
    if (!Array.isArray(values) || (texts.length > 0 && isClosed && !isItem)) return published;
    return {
      ...keywords,
      description: withValues(keywords.description, values),
      "x-extensible-enum": values,
    };
  }
  return mapValues(asRecord(document), open);
}

/** Names the values in the description, because Swagger UI and generated comments show no extension. */
function withValues(description: string | undefined, values: readonly unknown[]): string | undefined {
  const quoted = values.map((value) => `\`${value}\``);
  if (quoted.length > NAMED_VALUES_MAX || quoted.every((each) => description?.includes(each)))
    return description;
  return [description ?? [], `Known values: ${quoted.join(", ")}`].flat().join("\n\n");
}

/** Returns each list of texts at any depth, sorted and joined. */
function listsIn(node: unknown): readonly string[] {
  const fields = asRecord(node);
  return Array.isArray(fields["enum"]) ? [textsOf(fields).join()] : Object.values(fields).flatMap(listsIn);
}

function textsOf(schema: Schema): readonly string[] {
  return (schema.enum ?? []).filter((value) => typeof value === "string").toSorted();
}
