/** Reads a file's values as the types that their places ask for: templates put numbers in quotes, and SQL has taught people capitals. */
import { isRecord, mapValues, own } from "../../base/records.ts";
import { EMPTY } from "./read-spec.ts";

/** The part of JSON Schema that says which values fit. */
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

/** Keys, and indexes in lists. */
export type Path = readonly string[];

/** Gives the text for `{file: PATH}` at this place. */
export type ReadReference = (file: string, path: Path) => string;

/** These are the forms of YAML 1.2, in which 010 is ten. */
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
 * A value that fits as it is, or in no way, stays. An empty one becomes null.
 *
 * @param onEmpty hears of each empty value in a place where null removes something.
 */
export function asMeant(
  whole: unknown,
  schema: object,
  read: ReadReference,
  onEmpty?: (path: Path) => void,
): unknown {
  const meant = (value: unknown, options: readonly Schema[], path: Path): unknown => {
    const inside = (each: unknown, key: string, pick: (option: Schema) => Schema | undefined) =>
      meant(each, options.map(pick).flatMap(optionsOf), [...path, key]);
    if (value === EMPTY) {
      if (options.some(({ type }) => type === "null")) onEmpty?.(path);
      return null;
    }
    if (Array.isArray(value)) return value.map((each, at) => inside(each, String(at), ({ items }) => items));
    if (!isRecord(value)) return meantScalar(value, options);
    const { file, ...rest } = value;
    const isReference = typeof file === "string" && Object.keys(rest).length === 0;
    if (isReference && options.some(isFreeText) && !options.some(({ type }) => type === "object"))
      return read(file, path);
    return mapValues(value, (each, key) =>
      inside(
        each,
        key,
        (option) => own(option.properties, key) ?? Object.values(option.patternProperties ?? {})[0],
      ),
    );
  };
  return meant(whole, optionsOf(schema), []);
}

function meantScalar(value: unknown, options: readonly Schema[]): unknown {
  const takes = (...types: readonly string[]) => options.some(({ type = "" }) => types.includes(type));
  const takesNumbers = takes("number", "integer");
  if (typeof value === "number" && !takesNumbers && takes("string")) return String(value);
  if (typeof value !== "string" || options.some(isFreeText)) return value;
  const words = options.flatMap((option) => option.enum ?? [option.const]);
  if (words.includes(value)) return value;
  const lower = value.trim().toLowerCase();
  const word = words.find((each) => typeof each === "string" && each.toLowerCase() === lower);
  if (word !== undefined) return word;
  if (takesNumbers && NUMBER.test(lower)) return Number(lower);
  return takes("boolean") ? (own(BOOLEANS, lower) ?? value) : value;
}

function optionsOf(schema: Schema | undefined): readonly Schema[] {
  if (schema === undefined) return [];
  return schema.anyOf === undefined ? [schema] : schema.anyOf.flatMap(optionsOf);
}

/** The router describes each integer as text, too, for queries. */
function isFreeText(option: Schema): boolean {
  return (
    option.type === "string" && !("const" in option) && !("enum" in option) && option.format !== "integer"
  );
}
