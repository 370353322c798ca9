/** What changes rarely is read when a cheap sign of it has changed, and seldom otherwise. */
import type { MemberStatus } from "../../cluster/observation.ts";

/** For a change that gave no sign. */
const ANYWAY_MS = 60_000;

export class Reread {
  #last: { readonly sign: string; readonly atMs: number } | null = null;

  /** @param sign null: there is none now. */
  isDue(sign: string | null, nowMs: number, anywayMs = ANYWAY_MS): boolean {
    return this.#last === null || this.#last.sign !== sign || nowMs - this.#last.atMs >= anywayMs;
  }

  /** It was read. @param sign as it was before the reading. Null: it stays due. */
  note(sign: string | null, nowMs: number): void {
    this.#last = sign === null ? null : { sign, atMs: nowMs };
  }
}

/** A sign for catalogs: none changes without WAL. Null: no server shows its position. */
export function walSignOf(status: MemberStatus | null): string | null {
  const postgres = status?.postgres;
  if (postgres?.kind === "primary") return `${status?.instance} wrote ${postgres.writtenLsn}`;
  return postgres?.kind === "standby" ? `${status?.instance} replayed ${postgres.replayedLsn}` : null;
}
