/** Signatures for texts that a member hands to a client, and that any member accepts from it later. */
import { createHmac, timingSafeEqual } from "node:crypto";

/** It is signed too, so a text for one purpose is useless for another. */
type Purpose = "loss-offer" | "site-loss" | "console-ticket";

/**
 * 32 hexadecimal digits.
 *
 * @param key the private key of the cluster's CA: every member has it, and no client.
 */
export function sealOf(purpose: Purpose, text: string, key: string): string {
  return createHmac("sha256", key).update(`${purpose}\n${text}`).digest("hex").slice(0, 32);
}

/** Compares in constant time. */
export function hasSeal(given: string, purpose: Purpose, text: string, key: string): boolean {
  return isSameText(given, sealOf(purpose, text, key));
}

/** Compares in constant time. */
export function isSameText(given: string, kept: string): boolean {
  const [one, other] = [Buffer.from(given), Buffer.from(kept)];
  return one.length === other.length && timingSafeEqual(one, other);
}
