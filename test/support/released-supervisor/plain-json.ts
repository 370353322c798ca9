/** Looks into JSON whose type this build does not decide. */

/** @param path names and indexes, with dots between them. */
export function at(value: unknown, path: string): unknown {
  return path
    .split(".")
    .reduce(
      (each, name) => (typeof each === "object" && each !== null ? Reflect.get(each, name) : undefined),
      value,
    );
}

/** Names of fields whose values are words of a fixed list. */
const WORDS = /\.(?:kind|code|step)$/;

/** Each field with the type of its value, such as `look.postmaster.pid: number`. */
export function fieldsOf(value: unknown, path: string): readonly string[] {
  if (value === null) return [`${path}: null`];
  if (Array.isArray(value)) return [`${path}: list`, ...value.flatMap((each) => fieldsOf(each, `${path}[]`))];
  if (typeof value === "object")
    return Object.entries(value).flatMap(([name, each]) => fieldsOf(each, `${path}.${name}`));
  return [`${path}: ${typeof value === "string" && WORDS.test(path) ? value : typeof value}`];
}
