/** Quotes and escapes a value for a libpq connection string. */
export function quoteConninfoValue(value: string): string {
  return `'${value.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`;
}

/** Parses a libpq connection string in the `key=value` form. Returns null if the text has another form. */
export function parseConninfoPairs(text: string): ReadonlyMap<string, string> | null {
  const pairs = [...text.matchAll(/\s*([a-z_]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)*))\s*/gy)];
  if (pairs.map(([pair]) => pair).join("") !== text) return null;
  return new Map(
    pairs.map(([, key = "", quoted, plain = ""]) => [key, (quoted ?? plain).replace(/\\(.)/g, "$1")]),
  );
}
