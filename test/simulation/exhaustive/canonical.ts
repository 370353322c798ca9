/**
 * Gives equal values one object and one number. The search compares and looks up millions of states that are made of a few thousand
 * different parts, so it does both by identity, and computes each step of a part only once.
 */

const ids = new Map<object, number>();
const byContents = new Map<string, object>();

/** Returns the one object that stands for all values with these contents. The value must be plain data, and must not be changed later. */
export function canonical<T>(value: T): T {
  if (typeof value !== "object" || value === null || ids.has(value)) return value;
  const copy = (Array.isArray(value) ? [] : {}) as Record<string, unknown>;
  let contents = Array.isArray(value) ? "list" : "";
  for (const name in value) {
    const field = canonical(value[name]);
    if (field === undefined) continue;
    copy[name] = field;
    contents += `\n${name} ${typeof field} ${typeof field === "object" && field !== null ? ids.get(field) : field}`;
  }
  const known = byContents.get(contents);
  if (known !== undefined) return known as T;
  byContents.set(contents, copy);
  ids.set(copy, ids.size);
  return copy as T;
}

/** Returns a number that only values with these contents have. */
export function idOf(value: object): number {
  return ids.get(value) ?? idOf(canonical(value));
}

/** Remembers the canonical results of a pure function. Its arguments must be canonical or primitive, and always equally many. */
export function memoized<Args extends readonly unknown[], Result>(
  compute: (...args: Args) => Result,
): (...args: Args) => Result {
  const root = new Map<unknown, unknown>();
  return (...args) => {
    let results = root;
    for (let at = 0; at < args.length - 1; at += 1) {
      results = (results.get(args[at]) ?? results.set(args[at], new Map()).get(args[at])) as typeof root;
    }
    const last = args[args.length - 1];
    const known = results.get(last);
    if (known !== undefined) return known as Result;
    const result = canonical(compute(...args));
    results.set(last, result);
    return result;
  };
}
