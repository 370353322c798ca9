import { hashSecret } from "../http/credential.ts";
import type { Grant } from "./session.ts";

/** People have to get past the browser's warning about the certificate first. */
export const LINK_MS = 5 * 60_000;
export const LINKS_MAX = 1_000;
export const LINKS_PER_CALLER_MAX = 20;

const CODE = /^gcm_link\.([^.]+)\./;

export function formatCode(member: string, secret: string): string {
  return `gcm_link.${member}.${secret}`;
}

/** The name of the member that made the code, if the code is genuine. */
export function makerOf(code: string): string | null {
  return CODE.exec(code)?.[1] ?? null;
}

/** The links that this member has made and nobody has used. Times are of the monotonic clock. */
export class OpenLinks {
  /** By the code's hash, oldest first. */
  readonly #links = new Map<string, { readonly grant: Grant; readonly untilMs: number }>();

  /** A caller with too many links loses the oldest of them. False: there is no room. */
  add(code: string, grant: Grant, nowMs: number): boolean {
    for (const [hash, { untilMs }] of this.#links) if (nowMs >= untilMs) this.#links.delete(hash);
    const own = [...this.#links].filter(([, link]) => link.grant.by === grant.by);
    const [oldest] = own;
    if (oldest !== undefined && own.length >= LINKS_PER_CALLER_MAX) this.#links.delete(oldest[0]);
    if (this.#links.size >= LINKS_MAX) return false;
    this.#links.set(hashSecret(code), { grant, untilMs: nowMs + LINK_MS });
    return true;
  }

  /** Uses the code up. Null: it is wrong, used or too old. */
  take(code: string, nowMs: number): Grant | null {
    const hash = hashSecret(code);
    const link = this.#links.get(hash);
    this.#links.delete(hash);
    return link !== undefined && nowMs < link.untilMs ? link.grant : null;
  }
}
