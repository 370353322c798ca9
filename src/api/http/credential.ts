/** Formats, parses and verifies API tokens and join tokens. */
import { createHash, timingSafeEqual } from "node:crypto";
import { err, ok, type Result } from "../../base/result.ts";

/** The parts of a token as its owner has it. The cluster stores only the id and the secret's hash. */
export interface TokenParts {
  readonly id: string;
  readonly secret: string;
}

export interface JoinTokenParts extends TokenParts {
  /**
   * The hexadecimal SHA-256 of the cluster CA's certificate (DER). The joining member trusts only this CA.
   */
  readonly caFingerprint: string;
}

const TOKEN = /^gcm_([A-Za-z0-9-]{1,64})_([A-Za-z0-9-]{16,128})$/;
const JOIN_TOKEN = /^gcm_join\.([A-Za-z0-9-]{1,64})\.([A-Za-z0-9-]{16,128})\.([0-9a-f]{64})$/;

export function formatToken({ id, secret }: TokenParts): string {
  return `gcm_${id}_${secret}`;
}

/** Parses an API token. The error never contains the text, which may be a mistyped secret. */
export function parseToken(text: string): Result<TokenParts, string> {
  const match = TOKEN.exec(text);
  if (match === null) return err("this is not a token (tokens look like gcm_ID_SECRET)");
  return ok({ id: match[1] ?? "", secret: match[2] ?? "" });
}

export function formatJoinToken({ id, secret, caFingerprint }: JoinTokenParts): string {
  return `gcm_join.${id}.${secret}.${caFingerprint}`;
}

/** Parses a join token. The error never contains the text, which may be a mistyped secret. */
export function parseJoinToken(text: string): Result<JoinTokenParts, string> {
  const match = JOIN_TOKEN.exec(text);
  if (match === null) {
    return err(
      "this is not a join token (they look like gcm_join.ID.SECRET.FINGERPRINT); 'guacamole member add' creates one",
    );
  }
  return ok({ id: match[1] ?? "", secret: match[2] ?? "", caFingerprint: match[3] ?? "" });
}

/**
 * Returns the hexadecimal SHA-256 of a secret, as the cluster stores it. Secrets are long and random, so they
 * need neither salt nor stretching.
 */
export function hashSecret(secret: string): string {
  return createHash("sha256").update(secret).digest("hex");
}

/** Compares the secret's hash with the stored hash in constant time. */
export function secretMatches(secret: string, secretHash: string): boolean {
  const givenHash = Bun.SHA256.hash(secret, new Uint8Array(32));
  const storedHash = Buffer.from(secretHash, "hex");
  return givenHash.length === storedHash.length && timingSafeEqual(givenHash, storedHash);
}

/**
 * For this server name (SNI) the API presents a certificate of the cluster's CA, even if it has a custom
 * certificate for clients, because a joining member trusts only that CA. No DNS resolver answers for this
 * name (RFC 6761, RFC 9476).
 */
export const CLUSTER_SERVER_NAME = "member.guacamole.internal";

/**
 * Returns the hexadecimal SHA-256 of a certificate (DER), like `openssl x509 -fingerprint -sha256` without
 * the colons.
 */
export function certificateFingerprint(pem: string): string {
  const base64 = pem.replace(/-----[A-Z ]+-----/g, "").replace(/\s+/g, "");
  return createHash("sha256").update(Buffer.from(base64, "base64")).digest("hex");
}
