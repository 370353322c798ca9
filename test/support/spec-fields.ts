/** Lists the fields of the spec's schema, each with small sections in which it is set. */

interface Schema {
  readonly type?: string;
  readonly const?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly examples?: readonly unknown[];
}

export interface SpecField {
  /** Such as `replication.delays.*.ms`, where `*` is a name or the index in a list. */
  readonly path: string;
  /** Values of the section that differ only in this field. */
  readonly samples: readonly unknown[];
}

/** Values for fields and names (`*`) that the schema alone does not describe, by the end of their paths. */
export type Hints = Readonly<Record<string, unknown>>;

export function fieldsOf(schema: Schema, path: string, hints: Hints = {}): readonly SpecField[] {
  const below = (inner: Schema, name: string, wrap: (value: unknown) => unknown) =>
    fieldsOf(inner, `${path}.${name}`, hints).map((each) => ({ ...each, samples: each.samples.map(wrap) }));
  const hinted = (name: string) =>
    Object.entries(hints).find(([end]) => `.${path}${name}`.endsWith(`.${end}`))?.[1];
  const [entry] = Object.values(schema.patternProperties ?? {});
  if (entry !== undefined) return below(entry, "*", (value) => ({ [`${hinted(".NAME") ?? "m2"}`]: value }));
  if (schema.items !== undefined) return below(schema.items, "*", (value) => [value]);
  if (schema.properties !== undefined) {
    const { properties, required = [] } = schema;
    const least = Object.fromEntries(
      required.map((name) => [name, below(properties[name] ?? {}, name, (value) => value)[0]?.samples[0]]),
    );
    return Object.entries(properties).flatMap(([name, inner]) => {
      const others = { ...least, ...(hinted(".WITH") as object) };
      return below(inner, name, (value) => ({ ...others, [name]: value }));
    });
  }
  const options = schema.minimum === undefined ? schema.anyOf : undefined;
  if (options === undefined || hinted("") !== undefined)
    return [{ path, samples: (hinted("") as unknown[] | undefined) ?? valuesOf(schema) }];
  const fields = options.filter(({ type }) => type !== "null").flatMap((each) => fieldsOf(each, path, hints));
  return [...Map.groupBy(fields, (each) => each.path)].map(([each, same]) => ({
    path: each,
    samples: same.flatMap(({ samples }) => samples),
  }));
}

function valuesOf({ type, minimum, maximum, examples = [], ...schema }: Schema): readonly unknown[] {
  if ("const" in schema) return [schema.const];
  if (minimum !== undefined) return [minimum, minimum + 1, maximum ?? minimum + 2];
  if (type === "boolean") return [true, false];
  return type === "string" ? [...examples, "one", "two"] : [1, 2];
}
