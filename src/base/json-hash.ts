/** Hashes and compares JSON values, independently of the order of their keys. */

/**
 * The hashes of objects that were hashed before. The unchanged parts of a new value are the same objects as
 * in the old value, so those parts are not hashed again.
 */
const hashCache = new WeakMap<object, string>();

/**
 * Returns a SHA-256 hash of a JSON value, in hexadecimal. Equal values have equal hashes, whatever the order
 * of their keys. The hash of an object or an array is computed from the cached hashes of its parts, so a
 * small change in a large value costs little. Do not mutate a value after hashing it.
 */
export function hashJson(value: unknown): string {
  if (typeof value !== "object" || value === null) return sha256(`v${JSON.stringify(value)}`);
  const cachedHash = hashCache.get(value);
  if (cachedHash !== undefined) return cachedHash;
  const hash = Array.isArray(value) ? sha256(`l${value.map(hashJson).join("")}`) : hashRecord(value);
  hashCache.set(value, hash);
  return hash;
}

function hashRecord(value: object): string {
  const entries = Object.entries(value).filter(([, each]) => each !== undefined);
  const parts = entries.map(([key, each]) => `${JSON.stringify(key)}${hashJson(each)}`);
  return sha256(`r${parts.sort().join("")}`);
}

function sha256(text: string): string {
  // biome-ignore lint/style/noRestrictedGlobals: a hash is no effect, and WebCrypto's is a promise
  return new Bun.CryptoHasher("sha256").update(text).digest("hex");
}

/**
 * Checks whether two JSON values are equal, whatever the order of their keys. The check computes no hashes,
 * so it suits values that are compared only once.
 */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b))
    return (
      Array.isArray(a) &&
      Array.isArray(b) &&
      a.length === b.length &&
      a.every((each, index) => isSameJson(each, b[index]))
    );
  return isSameRecord(a as JsonRecord, b as JsonRecord);
}

type JsonRecord = Readonly<Record<string, unknown>>;

function isSameRecord(a: JsonRecord, b: JsonRecord): boolean {
  let keyCountDifference = 0;
  for (const key in a) {
    if (a[key] === undefined) continue;
    keyCountDifference += 1;
    if (!Object.hasOwn(b, key) || !isSameJson(a[key], b[key])) return false;
  }
  for (const key in b) if (b[key] !== undefined) keyCountDifference -= 1;
  return keyCountDifference === 0;
}
