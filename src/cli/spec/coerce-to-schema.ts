/**
 * Converts the values of a spec file to the types that the schema expects at their paths. This is needed
 * because templates put numbers in quotes, and because people who know SQL write keywords in capitals.
 */
import { isRecord, mapValues, ownProperty } from "../../base/records.ts";
import { EMPTY_YAML_VALUE } from "./read-spec.ts";

/** The part of JSON Schema that determines which values are valid. */
interface Schema {
  readonly type?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly format?: string;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly patternProperties?: Readonly<Record<string, Schema>>;
}

/** The path to a value, as keys of maps and indexes of lists. */
export type Path = readonly string[];

/** Returns the text that replaces the reference `{file: PATH}` at `path`. */
export type FileReferenceReader = (file: string, path: Path) => string;

/** Matches the number formats of YAML 1.2, in which 010 is ten. */
const NUMBER = /^(?:[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|0x[\da-f]+|0o[0-7]+)$/;
const BOOLEANS: Readonly<Record<string, boolean>> = {
  true: true,
  yes: true,
  on: true,
  false: false,
  no: false,
  off: false,
};

/**
 * Converts each value to the type that the schema expects, and resolves file references. A value stays
 * unchanged if it is already valid, or if no conversion makes it valid. An empty value (`EMPTY_YAML_VALUE`) becomes
 * null.
 * @param onEmpty is called for each empty value at a path where null removes something.
 */
export function coerceToSchema(
  content: unknown,
  schema: object,
  read: FileReferenceReader,
  onEmpty?: (path: Path) => void,
): unknown {
  const coerce = (value: unknown, alternatives: readonly Schema[], path: Path): unknown => {
    const coerceChild = (each: unknown, key: string, pick: (option: Schema) => Schema | undefined) =>
      coerce(each, alternatives.map(pick).flatMap(alternativesOf), [...path, key]);
    if (value === EMPTY_YAML_VALUE) {
      if (alternatives.some(({ type }) => type === "null")) onEmpty?.(path);
      return null;
    }
    if (Array.isArray(value))
      return value.map((each, at) => coerceChild(each, String(at), ({ items }) => items));
    if (!isRecord(value)) return coerceScalar(value, alternatives);
    const { file, ...rest } = value;
    const isReference = typeof file === "string" && Object.keys(rest).length === 0;
    if (isReference && alternatives.some(isFreeText) && !alternatives.some(({ type }) => type === "object"))
      return read(file, path);
    return mapValues(value, (each, key) =>
      coerceChild(
        each,
        key,
        (option) => ownProperty(option.properties, key) ?? Object.values(option.patternProperties ?? {})[0],
      ),
    );
  };
  return coerce(content, alternativesOf(schema), []);
}

function coerceScalar(value: unknown, alternatives: readonly Schema[]): unknown {
  const acceptsType = (...types: readonly string[]) =>
    alternatives.some(({ type = "" }) => types.includes(type));
  const acceptsNumbers = acceptsType("number", "integer");
  if (typeof value === "number" && !acceptsNumbers && acceptsType("string")) return String(value);
  if (typeof value !== "string" || alternatives.some(isFreeText)) return value;
  const keywords = alternatives.flatMap((option) => option.enum ?? [option.const]);
  if (keywords.includes(value)) return value;
  const lower = value.trim().toLowerCase();
  const keyword = keywords.find((each) => typeof each === "string" && each.toLowerCase() === lower);
  if (keyword !== undefined) return keyword;
  if (acceptsNumbers && NUMBER.test(lower)) return Number(lower);
  return acceptsType("boolean") ? (ownProperty(BOOLEANS, lower) ?? value) : value;
}

/** Returns the alternatives of a schema, with nested `anyOf` flattened. */
function alternativesOf(schema: Schema | undefined): readonly Schema[] {
  if (schema === undefined) return [];
  return schema.anyOf === undefined ? [schema] : schema.anyOf.flatMap(alternativesOf);
}

/**
 * Checks whether a schema accepts arbitrary text. Elysia also describes each integer as a string, for use in
 * queries, and that alternative is not free text.
 */
function isFreeText(option: Schema): boolean {
  return (
    option.type === "string" && !("const" in option) && !("enum" in option) && option.format !== "integer"
  );
}
