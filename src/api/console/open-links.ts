/** Stores the console's one-time sign-in links, in the memory of the member that created them. */
import { hashSecret } from "../http/credential.ts";
import type { Grant } from "./session.ts";

/**
 * How long a link is valid. It is several minutes because people first have to get past the browser's warning
 * about the certificate.
 */
export const LINK_LIFETIME_MS = 5 * 60_000;
export const LINKS_MAX = 1_000;
export const LINKS_PER_CALLER_MAX = 20;

const CODE_PATTERN = /^gcm_link\.([^.]+)\./;

export function formatSignInCode(member: string, secret: string): string {
  return `gcm_link.${member}.${secret}`;
}

/**
 * Returns the name of the member that a code claims to come from, or null if the code is malformed. The code
 * is not verified.
 */
export function issuerOfCode(code: string): string | null {
  return CODE_PATTERN.exec(code)?.[1] ?? null;
}

/** The unused sign-in links that this member has created. All times are from the monotonic clock. */
export class UnusedSignInLinks {
  /** The links by the hash of their code, oldest first. */
  readonly #links = new Map<string, { readonly grant: Grant; readonly untilMs: number }>();

  /**
   * Stores a link. If its caller already has the maximum number of links, the oldest of them is dropped.
   * @returns false if the member has `LINKS_MAX` links already.
   */
  add(code: string, grant: Grant, nowMs: number): boolean {
    for (const [hash, { untilMs }] of this.#links) if (nowMs >= untilMs) this.#links.delete(hash);
    const callerLinks = [...this.#links].filter(([, link]) => link.grant.by === grant.by);
    const [oldest] = callerLinks;
    if (oldest !== undefined && callerLinks.length >= LINKS_PER_CALLER_MAX) this.#links.delete(oldest[0]);
    if (this.#links.size >= LINKS_MAX) return false;
    this.#links.set(hashSecret(code), { grant, untilMs: nowMs + LINK_LIFETIME_MS });
    return true;
  }

  /** Consumes a code and returns its grant. Returns null if the code is wrong, already used or expired. */
  take(code: string, nowMs: number): Grant | null {
    const hash = hashSecret(code);
    const link = this.#links.get(hash);
    this.#links.delete(hash);
    return link !== undefined && nowMs < link.untilMs ? link.grant : null;
  }
}
