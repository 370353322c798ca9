/**
 * Derives the JSON Schema of a spec file, for editors, from the schema that guacamole checks. It adds what a
 * file may have beyond the API's document: `{file: PATH}` for any text, `sites`, and keys for YAML anchors.
 */
import type { Schema } from "../../api/server/openapi-keywords.ts";
import { SPEC_FILE_VALIDATOR } from "../../api/spec/spec-form.ts";
import { mapValues } from "../../base/records.ts";

const FILE_REFERENCE: Schema = {
  type: "object",
  description: "The text is read from a file",
  properties: { file: { type: "string" } },
  required: ["file"],
  additionalProperties: false,
};

export function specFileSchema(): object {
  const site = SPEC_FILE_VALIDATOR.schema as Schema;
  const partialSite = forFile(site, true);
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "guacamole spec",
    ...partialSite,
    properties: {
      ...partialSite.properties,
      sites: {
        type: "object",
        description: "What each cluster has for itself, by its name",
        additionalProperties: { anyOf: [partialSite, { type: "null" }] },
      },
    },
    patternProperties: { "^x-": {} },
    // A site's block is merged over the rest of the file, so with `sites` a required field may be in either.
    if: { properties: { sites: false } },
    // biome-ignore lint/suspicious/noThenProperty: JSON Schema prescribes the name.
    then: { properties: forFile(site, false).properties },
  };
}

/** @param isPartial is true if maps may lack required fields. Lists are never merged, so their items may not. */
function forFile(schema: Schema, isPartial: boolean): Schema {
  const { anyOf, items, properties, patternProperties, required, ...keywords } = schema;
  const convert = (each: Schema) => forFile(each, isPartial);
  if (schema.type === "string" && schema.const === undefined)
    return { description: schema["description"], anyOf: [schema, { type: "number" }, FILE_REFERENCE] };
  return {
    ...keywords,
    ...(required !== undefined && !isPartial && { required }),
    // Elysia describes each integer also as a string, in a format that no editor knows.
    ...(anyOf && { anyOf: anyOf.filter(({ format }) => format !== "integer").map(convert) }),
    ...(items && { items: forFile(items, false) }),
    ...(properties && { properties: mapValues(properties, convert) }),
    ...(patternProperties && { patternProperties: mapValues(patternProperties, convert) }),
  };
}
