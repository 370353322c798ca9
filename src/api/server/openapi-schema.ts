/**
 * Translates TypeBox's JSON Schema into the part of OpenAPI 3.0 that generators of all languages understand.
 * OpenAPI 3.0 lacks `const`, `patternProperties` and the type null, and most languages lack unions.
 */
import type { TSchema } from "@sinclair/typebox";
import { mapValues } from "../../base/records.ts";
import type { Schema } from "./openapi-keywords.ts";
import { withoutUnion } from "./openapi-unions.ts";

/**
 * Translates schemas, and collects those that have a title. The OpenAPI document contains each of them once,
 * under its title.
 */
export class SchemaComponents {
  readonly #byTitle = new Map<string, Schema>();

  /**
   * Returns the OpenAPI form of a schema, or a `$ref` if the schema has a title.
   * @throws {Error} if two different schemas have the same title.
   */
  translate(schema: Schema | TSchema): Schema {
    const { nullable, ...single } = withoutUnion(schema);
    const translated = this.#translateKeywords(single);
    const { title, type } = translated;
    // A schema without a type admits null anyway.
    const orNull = nullable === true && type !== undefined && { type, nullable };
    if (title === undefined) return { ...translated, ...orNull };
    if (!Bun.deepEquals(this.#byTitle.get(title) ?? translated, translated))
      throw new Error(`two different schemas have the title '${title}'`);
    this.#byTitle.set(title, translated);
    const reference = { $ref: `#/components/schemas/${title}` };
    // Every keyword next to `$ref` is ignored, so a nullable reference needs `allOf` around it.
    return orNull ? { ...orNull, allOf: [reference] } : reference;
  }

  byName(): Readonly<Record<string, Schema>> {
    return Object.fromEntries([...this.#byTitle].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }

  #translateKeywords({ examples, patternProperties, required = [], ...otherKeywords }: Schema): Schema {
    const { items, properties } = otherKeywords;
    const values = Object.values(patternProperties ?? {})[0] ?? otherKeywords.additionalProperties;
    // A field without a type may be null, but cannot be marked so. A client would reject null if it were required.
    const typed = required.filter((name) => withoutUnion(properties?.[name] ?? {}).type !== undefined);
    return {
      ...(typed.length > 0 && { required: typed }),
      // Copying the entries drops TypeBox's symbol keys.
      ...withPortableType(Object.fromEntries(Object.entries(otherKeywords))),
      ...(examples && { example: examples[0] }),
      ...(items && { items: this.translate(items) }),
      ...(properties && { properties: mapValues(properties, (each) => this.translate(each)) }),
      ...(typeof values === "object" && { additionalProperties: this.translate(values) }),
    };
  }
}

/**
 * Returns the schema with a type that every generator maps well. Without a format, a number gets 32 bits,
 * which hold no size of a disk. Generators make no enumeration of booleans or fractions.
 */
function withPortableType(schema: Schema): Schema {
  const { type, enum: values, ...keywords } = schema;
  if (type === "boolean") return { type, ...keywords };
  if (type !== "number" && type !== "integer") return schema;
  if (values?.every(Number.isInteger)) return { ...schema, type: "integer" };
  return { type, format: type === "integer" ? "int64" : "double", ...keywords };
}
