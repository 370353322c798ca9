/**
 * HMAC signatures for texts that a member hands to a client, and that any member later accepts from that
 * client.
 */
import { createHmac, timingSafeEqual } from "node:crypto";

/**
 * What a signed text is used for. The purpose is signed together with the text, so a signature for one
 * purpose is useless for another.
 */
type Purpose = "loss-offer" | "site-loss" | "console-ticket";

/**
 * Returns the signature of a text, as 32 hexadecimal digits.
 *
 * @param key the private key of the cluster's CA, which every member has and no client has.
 */
export function textSignatureOf(purpose: Purpose, text: string, key: string): string {
  return createHmac("sha256", key).update(`${purpose}\n${text}`).digest("hex").slice(0, 32);
}

/** Checks whether `given` is the signature of the text. The comparison takes constant time. */
export function hasValidSignature(given: string, purpose: Purpose, text: string, key: string): boolean {
  return isSameText(given, textSignatureOf(purpose, text, key));
}

/** Compares two texts in constant time. */
export function isSameText(given: string, expected: string): boolean {
  const [givenBytes, expectedBytes] = [Buffer.from(given), Buffer.from(expected)];
  return givenBytes.length === expectedBytes.length && timingSafeEqual(givenBytes, expectedBytes);
}
