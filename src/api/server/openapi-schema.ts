/** TypeBox writes JSON Schema. OpenAPI 3.0 has a dialect of its own, without `const`, `patternProperties` and the type null. */
import type { TSchema } from "@sinclair/typebox";

/** The keywords that differ between the two, or that contain schemas. */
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

/** `nullable` counts only beside a `type`, and nothing counts beside a `$ref`. So null is an alternative of its own there. */
const ONLY_NULL: Schema = { type: "string", nullable: true, enum: [null] };

/** Translates schemas, and collects those with a title: the document has each of them once, under that name. */
export class Components {
  readonly #named = new Map<string, Schema>();

  /** @throws {Error} if two different schemas have the same title. */
  translate(schema: Schema | TSchema): Schema {
    const translated = this.#keywordsOf(schema);
    const { title } = translated;
    if (title === undefined) return translated;
    if (!Bun.deepEquals(this.#named.get(title) ?? translated, translated))
      throw new Error(`two different schemas have the title '${title}'`);
    this.#named.set(title, translated);
    return { $ref: `#/components/schemas/${title}` };
  }

  byName(): Readonly<Record<string, Schema>> {
    return Object.fromEntries([...this.#named].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }

  #keywordsOf({ const: constant, examples, patternProperties, anyOf, ...same }: Schema): Schema {
    const { items, properties } = same;
    const values = Object.values(patternProperties ?? {})[0] ?? same.additionalProperties;
    const fields = Object.entries(properties ?? {}).map(([name, each]) => [name, this.translate(each)]);
    return {
      ...(anyOf && this.#union(anyOf)),
      // Without TypeBox's symbols.
      ...Object.fromEntries(Object.entries(same)),
      ...(constant !== undefined && { enum: [constant] }),
      ...(examples && { example: examples[0] }),
      ...(items && { items: this.translate(items) }),
      ...(properties && { properties: Object.fromEntries(fields) }),
      ...(typeof values === "object" && { additionalProperties: this.translate(values) }),
    };
  }

  #union(all: readonly Schema[]): Schema {
    // Elysia also takes an integer as text. Readers need not know that.
    const options = all.filter(({ type, format }) => type !== "null" && format !== "integer");
    const joined = this.#joined(options);
    if (!all.some(({ type }) => type === "null")) return joined;
    if (joined.type === undefined) return { anyOf: [...(joined.anyOf ?? [joined]), ONLY_NULL] };
    return { ...joined, nullable: true, ...(joined.enum && { enum: [...joined.enum, null] }) };
  }

  #joined(options: readonly Schema[]): Schema {
    const [first = {}] = options;
    if (options.length === 1) return this.translate(first);
    if (options.every((each) => each.const !== undefined && each.type === first.type))
      return { type: first.type ?? "string", enum: options.map((each) => each.const) };
    return { anyOf: options.map((each) => this.translate(each)) };
  }
}
