/**
 * Replaces a union with the narrowest single schema that admits all its alternatives. A generator for a
 * language without unions would read only the first alternative, or none. Requests are still checked against
 * the union itself.
 */
import type { Schema } from "./openapi-keywords.ts";

const ANY_OF = new Intl.ListFormat("en-GB", { type: "disjunction" });

/**
 * Returns a schema without `anyOf` and `const` at its top, which has `nullable` if it admits null. The schemas
 * inside it may still be unions.
 */
export function withoutUnion({ anyOf, const: constant, ...keywords }: Schema): Schema {
  if (anyOf === undefined) return { ...keywords, ...(constant !== undefined && { enum: [constant] }) };
  // Elysia also accepts an integer as text. That alternative is omitted, because readers of the document
  // need not know about it.
  const all = anyOf.filter(({ format }) => format !== "integer").map(withoutUnion);
  const options = all.filter(({ type }) => type !== "null");
  const isNullable = all.some(({ type, nullable }) => type === "null" || nullable === true);
  const joined = join(options);
  return {
    ...joined,
    // A schema with a title is the same wherever it is used, so it takes no keywords from a union around it.
    ...(joined.title === undefined && keywords),
    ...(options.length > 1 && describe(keywords.description, joined.description)),
    ...(isNullable && { nullable: true }),
  };
}

function join(options: readonly Schema[]): Schema {
  const [first = {}] = options;
  if (options.length === 1) return first;
  const types = [...new Set(options.flatMap((each) => each.type ?? typesOf(each)))];
  if (types.length > 1) return { "x-guacamole-types": types, description: `Any ${ANY_OF.format(types)}` };
  const shared = sharedKeywords(options);
  if (first.type === "object") return { ...shared, ...joinObjects(options) };
  if (first.type === "array") return { ...shared, items: { anyOf: options.map(({ items = {} }) => items) } };
  const values = [...new Set(options.flatMap((each) => each.enum ?? []))];
  const unlisted = options.filter((each) => each.enum === undefined);
  if (unlisted.length === 0) return { ...shared, enum: values };
  const isOpenList = values.length > 1 && first.type === "string";
  return { ...shared, ...(isOpenList && { "x-extensible-enum": values }) };
}

/** Returns the types of a schema that was joined from several. */
function typesOf(schema: Schema): readonly string[] {
  return (schema["x-guacamole-types"] as readonly string[] | undefined) ?? [];
}

function sharedKeywords([first = {}, ...others]: readonly Schema[]): Schema {
  const isShared = ([keyword, value]: readonly [string, unknown]) =>
    others.every((each) => Bun.deepEquals(each[keyword], value));
  return Object.fromEntries(Object.entries(first).filter(isShared));
}

/** Returns an object with the fields of all alternatives, whose description says which belong together. */
function joinObjects(options: readonly Schema[]): Schema {
  const namesOf = ({ properties = {} }: Schema) => Object.keys(properties);
  const names = [...new Set(options.flatMap(namesOf))];
  const fieldOf = (name: string) => ({
    anyOf: options.map(({ properties }) => properties?.[name]).filter((each) => each !== undefined),
  });
  const required = names.filter((name) => options.every((each) => each.required?.includes(name)));
  const forms = options.map(
    (each) => `- ${sentences(`\`${namesOf(each).join("`, `")}\``, each.description)}`,
  );
  return {
    properties: Object.fromEntries(names.map((name) => [name, fieldOf(name)])),
    ...(required.length > 0 && { required }),
    description: ["It has the fields of only one of these forms:\n", ...forms].join("\n"),
  };
}

function describe(...texts: readonly (string | undefined)[]): Schema {
  const description = sentences(...texts);
  return description === "" ? {} : { description };
}

function sentences(...texts: readonly (string | undefined)[]): string {
  return texts
    .filter((text) => text !== undefined)
    .reduce((all, text) => (all === "" ? text : `${all.replace(/\.$/, "")}. ${text}`), "");
}
