/**
 * Values that no restart brings into force. PostgreSQL does not start without room for its prepared transactions, so the supervisor raises
 * a value that is too low (`postgres/parameters/required-capacity.ts`). Only SQL knows all of them: they get a file at the next checkpoint.
 */
import type { MemberStatus } from "../observation.ts";

export const PREPARED_LIMIT = "max_prepared_transactions";

/** A sentence without its full stop. Null: the value is enough, or that is not known. */
export function whyTooFewPrepared(wanted: number, inUse: number | null | undefined): string | null {
  if (inUse == null || !(wanted < inUse)) return null;
  const kept = inUse === 1 ? "a transaction is prepared" : `${inUse} transactions are prepared`;
  return `${PREPARED_LIMIT} cannot be ${wanted} while ${kept}: pg_prepared_xacts lists them, and COMMIT PREPARED or ROLLBACK PREPARED ends one`;
}

/** The same for what the files of the primary say. */
export function whyNotAtNextStart(primary: MemberStatus | null | undefined): string | null {
  const limit = primary?.limits?.[PREPARED_LIMIT];
  return limit === undefined ? null : whyTooFewPrepared(limit.wanted, limit.inUse);
}

/** Why restarts of these servers would change nothing at all. Null: they may. */
export function whyInVain(
  primary: MemberStatus | null | undefined,
  servers: readonly (MemberStatus | null | undefined)[],
): string | null {
  const isAll = servers.every((each) =>
    (each?.pendingRestart ?? []).every((name) => name === PREPARED_LIMIT),
  );
  return isAll ? whyNotAtNextStart(primary) : null;
}
