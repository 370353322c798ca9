/** Builds and parses the SCRAM-SHA-256 verifiers in which PostgreSQL stores passwords. */
import {
  containsCodePoint,
  LEFT_TO_RIGHT,
  MAPPED_TO_NOTHING,
  MAPPED_TO_SPACE,
  PROHIBITED,
  RIGHT_TO_LEFT,
} from "./stringprep-tables.ts";

/** PostgreSQL's default iteration count. More iterations make each login slower, for the server too. */
export const SCRAM_ITERATIONS = 4096;

/**
 * The most iterations that a member computes for a verifier or a login that somebody else has chosen. A role
 * can set its own verifier, and could otherwise decide how long a computation takes that cannot be cancelled.
 */
export const SCRAM_ITERATIONS_MAX = 1_000_000;

/** The length of PostgreSQL's own salts. */
export const SCRAM_SALT_BYTES = 16;

const VERIFIER_PATTERN =
  /^SCRAM-SHA-256\$[1-9]\d{0,9}:[A-Za-z0-9+/]+={0,2}\$[A-Za-z0-9+/]{43}=:[A-Za-z0-9+/]{43}=$/;
const KEY_BITS = 256;

// biome-ignore lint/style/noRestrictedGlobals: arithmetic of the same object; chance comes in as the salt.
const { subtle } = crypto;

/**
 * Builds the verifier that PostgreSQL stores for a password (`pg_authid.rolpassword`), and accepts in `CREATE
 * ROLE … PASSWORD`. A verifier suffices to check a password, but not to log in. See RFC 5802, RFC 7677 and
 * PostgreSQL's `scram_build_secret`.
 *
 * @param salt `SCRAM_SALT_BYTES` random bytes, which must never be used twice.
 */
export async function scramVerifier(
  password: string,
  salt: Uint8Array,
  iterations: number = SCRAM_ITERATIONS,
): Promise<string> {
  const saltedPassword = await deriveSaltedPassword(preparePassword(password), salt, iterations);
  const clientKey = await hmac(saltedPassword, "Client Key");
  const storedKey = new Uint8Array(await subtle.digest("SHA-256", clientKey));
  const serverKey = await hmac(saltedPassword, "Server Key");
  return `SCRAM-SHA-256$${iterations}:${base64(salt)}$${base64(storedKey)}:${base64(serverKey)}`;
}

/**
 * Checks whether PostgreSQL recognises the text as a SCRAM verifier. PostgreSQL takes a malformed verifier
 * for a plain password.
 */
export function isScramVerifier(text: string): boolean {
  return VERIFIER_PATTERN.test(text);
}

export interface ScramSalt {
  readonly salt: Uint8Array;
  readonly iterations: number;
}

/** Returns the salt and the iteration count of a verifier, or null if the text is not a verifier. */
export function saltOf(verifier: string): ScramSalt | null {
  if (!isScramVerifier(verifier)) return null;
  const [, iterations, salt = ""] = verifier.split(/[$:]/);
  return { salt: Buffer.from(salt, "base64"), iterations: Number(iterations) };
}

async function deriveSaltedPassword(
  password: string,
  salt: Uint8Array,
  iterations: number,
): Promise<Uint8Array<ArrayBuffer>> {
  const key = await subtle.importKey("raw", new TextEncoder().encode(password), "PBKDF2", false, [
    "deriveBits",
  ]);
  const algorithm = { name: "PBKDF2", hash: "SHA-256", salt: Uint8Array.from(salt), iterations };
  return new Uint8Array(await subtle.deriveBits(algorithm, key, KEY_BITS));
}

async function hmac(key: Uint8Array<ArrayBuffer>, text: string): Promise<Uint8Array<ArrayBuffer>> {
  const algorithm = { name: "HMAC", hash: "SHA-256" };
  const hmacKey = await subtle.importKey("raw", key, algorithm, false, ["sign"]);
  return new Uint8Array(await subtle.sign("HMAC", hmacKey, new TextEncoder().encode(text)));
}

function base64(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes));
}

/**
 * Prepares a password as PostgreSQL and libpq do: with SASLprep (RFC 4013) if that is possible, and otherwise
 * unchanged. As in PostgreSQL, the checks run on the mapped text before it is normalised.
 */
export function preparePassword(password: string): string {
  const codePoints = Array.from(password, (each) => each.codePointAt(0) ?? 0);
  if (codePoints.every((each) => each < 0x80)) return password;
  const mapped = codePoints.flatMap((each) =>
    containsCodePoint(MAPPED_TO_SPACE, each)
      ? [0x20]
      : containsCodePoint(MAPPED_TO_NOTHING, each)
        ? []
        : [each],
  );
  if (mapped.length === 0 || mapped.some((each) => containsCodePoint(PROHIBITED, each))) return password;
  if (!satisfiesBidiRule(mapped)) return password;
  return String.fromCodePoint(...mapped).normalize("NFKC");
}

/**
 * Checks the bidirectional rule of RFC 3454, section 6. Text that has a right-to-left character must start
 * and end with one, and must have no left-to-right character.
 */
function satisfiesBidiRule(codePoints: readonly number[]): boolean {
  if (!codePoints.some((each) => containsCodePoint(RIGHT_TO_LEFT, each))) return true;
  if (codePoints.some((each) => containsCodePoint(LEFT_TO_RIGHT, each))) return false;
  return (
    containsCodePoint(RIGHT_TO_LEFT, codePoints[0] ?? 0) &&
    containsCodePoint(RIGHT_TO_LEFT, codePoints.at(-1) ?? 0)
  );
}
