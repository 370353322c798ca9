/**
 * Translates TypeBox's JSON Schema into the dialect of OpenAPI 3.0, which lacks `const`, `patternProperties`
 * and the type null.
 */
import type { TSchema } from "@sinclair/typebox";

/**
 * A schema, typed with the keywords that differ between JSON Schema and OpenAPI 3.0 or that contain other
 * schemas.
 */
export interface Schema {
  readonly title?: string | undefined;
  readonly type?: string;
  readonly format?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly examples?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly [keyword: string]: unknown;
}

/**
 * The schema that accepts only null. `nullable` has an effect only next to `type`, and every keyword next to
 * `$ref` is ignored. A nullable schema without a `type` therefore gets this schema as a separate alternative.
 */
const ONLY_NULL: Schema = { type: "string", nullable: true, enum: [null] };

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
    const translated = this.#translateKeywords(schema);
    const { title } = translated;
    if (title === undefined) return translated;
    if (!Bun.deepEquals(this.#byTitle.get(title) ?? translated, translated))
      throw new Error(`two different schemas have the title '${title}'`);
    this.#byTitle.set(title, translated);
    return { $ref: `#/components/schemas/${title}` };
  }

  byName(): Readonly<Record<string, Schema>> {
    return Object.fromEntries([...this.#byTitle].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }

  #translateKeywords({
    const: constant,
    examples,
    patternProperties,
    anyOf,
    ...otherKeywords
  }: Schema): Schema {
    const { items, properties } = otherKeywords;
    const values = Object.values(patternProperties ?? {})[0] ?? otherKeywords.additionalProperties;
    const fields = Object.entries(properties ?? {}).map(([name, each]) => [name, this.translate(each)]);
    return {
      ...(anyOf && this.#translateUnion(anyOf)),
      // Copying the entries drops TypeBox's symbol keys.
      ...Object.fromEntries(Object.entries(otherKeywords)),
      ...(constant !== undefined && { enum: [constant] }),
      ...(examples && { example: examples[0] }),
      ...(items && { items: this.translate(items) }),
      ...(properties && { properties: Object.fromEntries(fields) }),
      ...(typeof values === "object" && { additionalProperties: this.translate(values) }),
    };
  }

  #translateUnion(all: readonly Schema[]): Schema {
    // Elysia also accepts an integer as text. That alternative is omitted, because readers of the document
    // need not know about it.
    const options = all.filter(({ type, format }) => type !== "null" && format !== "integer");
    const joined = this.#combineAlternatives(options);
    if (!all.some(({ type }) => type === "null")) return joined;
    if (joined.type === undefined) return { anyOf: [...(joined.anyOf ?? [joined]), ONLY_NULL] };
    return { ...joined, nullable: true, ...(joined.enum && { enum: [...joined.enum, null] }) };
  }

  #combineAlternatives(options: readonly Schema[]): Schema {
    const [first = {}] = options;
    if (options.length === 1) return this.translate(first);
    if (options.every((each) => each.const !== undefined && each.type === first.type))
      return { type: first.type ?? "string", enum: options.map((each) => each.const) };
    return { anyOf: options.map((each) => this.translate(each)) };
  }
}
