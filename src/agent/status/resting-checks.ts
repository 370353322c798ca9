/**
 * Which check a server at rest gets. A login costs more than all else that a member does, and a test write is synced on every host. So each
 * comes when a sign speaks for it. Behind the signs is a login every few looks, for a fault that no client has met yet.
 */
import type { CheckQuestion, Signs } from "../../cluster/probed-server.ts";
import { Reread } from "./reread.ts";

const LOOKS_PER_LOGIN = { primary: 4, standby: 8 };
/** Reading all parameters costs as much as two more logins. */
const PARAMETERS_MS = 300_000;
/** An archiver that hangs gives no sign. */
const ARCHIVE_MS = 30_000;

export interface RestingLook {
  readonly isPrimary: boolean;
  readonly signs: Signs;
  /** The parameters gave a warning, whose figures change with WAL. */
  readonly isWarning: boolean;
  readonly paceMs: number;
}

export class RestingChecks {
  #login: { readonly signs: Signs; readonly atMs: number } | null = null;
  readonly #parameters = new Reread();
  #readAtMs = Number.NEGATIVE_INFINITY;

  /** The caller asks it. Null: none is due. */
  questionDue({ isPrimary, signs, isWarning, paceMs }: RestingLook, nowMs: number): CheckQuestion | null {
    const last = this.#login;
    // Half a look less: none comes exactly on time.
    const everyMs = (LOOKS_PER_LOGIN[isPrimary ? "primary" : "standby"] - 0.5) * paceMs;
    const isReloaded = last?.signs.settings !== signs.settings;
    const isInDoubt = signs.isFlushOwed || signs.isLoginTried;
    const isDue = isReloaded || isInDoubt || last.signs.files !== signs.files || nowMs - last.atMs >= everyMs;
    // Recovery to a time, and a delayed standby, stop only at a later commit. So an archive gets commits all the time.
    const ticks = isPrimary && signs.archives;
    if (!isDue) return ticks ? { isPrimary, withParameters: false, keepsSession: "any" } : null;
    this.#login = { signs, atMs: nowMs };
    const sign = `${signs.settings} ${isWarning ? signs.wal : ""}`;
    const isStale = this.#parameters.isDue(sign, nowMs, ticks ? ARCHIVE_MS : PARAMETERS_MS);
    const withParameters = isStale && nowMs - this.#readAtMs >= (isReloaded ? 0 : everyMs);
    if (withParameters) {
      this.#parameters.note(sign, nowMs);
      this.#readAtMs = nowMs;
    }
    const question = { isPrimary, withParameters, isAfterWal: last?.signs.wal !== signs.wal };
    if (!ticks) return { ...question, writes: signs.isFlushOwed };
    return { ...question, keepsSession: "new", ...(signs.isFlushOwed ? { writes: true } : {}) };
  }
}
