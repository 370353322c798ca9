/**
 * Detects a `max_prepared_transactions` that no restart can bring into effect.
 *
 * PostgreSQL does not start if it has more prepared transactions than this limit, so the supervisor raises a
 * value that is too low (`postgres/parameters/required-capacity.ts`). Only an SQL query sees all prepared
 * transactions, because each gets its file in `pg_twophase` only at the next checkpoint.
 */
import type { MemberStatus } from "../observation.ts";

export const PREPARED_LIMIT_PARAMETER = "max_prepared_transactions";

/**
 * Returns why `wanted` is too low for the prepared transactions that exist, as a sentence without its full
 * stop. Returns null if the value is high enough, or if their number is unknown.
 */
export function whyPreparedLimitTooLow(wanted: number, inUse: number | null | undefined): string | null {
  if (inUse == null || !(wanted < inUse)) return null;
  const preparedText = inUse === 1 ? "a transaction is prepared" : `${inUse} transactions are prepared`;
  return `${PREPARED_LIMIT_PARAMETER} cannot be ${wanted} while ${preparedText}: pg_prepared_xacts lists them, and COMMIT PREPARED or ROLLBACK PREPARED ends one`;
}

/**
 * Returns why the `max_prepared_transactions` in the primary's configuration files cannot take effect at the
 * next start, or null if no reason is known.
 */
export function whyPreparedLimitCannotApply(primary: MemberStatus | null | undefined): string | null {
  const limit = primary?.limits?.[PREPARED_LIMIT_PARAMETER];
  return limit === undefined ? null : whyPreparedLimitTooLow(limit.wanted, limit.inUse);
}

/**
 * Returns why restarting these servers would change nothing: only `max_prepared_transactions` is pending, and
 * its new value is too low. Returns null if a restart may change something.
 */
export function whyRestartIsUseless(
  primary: MemberStatus | null | undefined,
  servers: readonly (MemberStatus | null | undefined)[],
): string | null {
  const isNothingElsePending = servers.every((each) =>
    (each?.pendingRestart ?? []).every((name) => name === PREPARED_LIMIT_PARAMETER),
  );
  return isNothingElsePending ? whyPreparedLimitCannotApply(primary) : null;
}
