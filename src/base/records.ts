/**
 * Checks whether the value is an object that maps names to values, as opposed to null, an array or a
 * primitive.
 */

export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Returns the value of an own property, and ignores inherited ones. Use it for names that users have chosen,
 * because such a name may be `constructor`.
 */
export function ownProperty<V>(values: Readonly<Record<string, V>> | undefined, name: string): V | undefined {
  return values !== undefined && Object.hasOwn(values, name) ? values[name] : undefined;
}

export function mapValues<A, B>(
  values: Readonly<Record<string, A>>,
  map: (value: A, name: string) => B,
): Record<string, B> {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, map(value, name)]));
}

/** Compares two `[name, value]` entries by name, for sorting. The order is the same in every locale. */
export function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Returns an object's fields for reading, or no fields if the value is not an object. */
export function asRecord(value: unknown): Record<string, unknown> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}

/** Returns the value at a path of own properties, or undefined if there is none. */
export function valueAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce((each, key) => (isRecord(each) ? ownProperty(each, key) : undefined), value);
}
