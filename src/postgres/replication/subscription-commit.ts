/** SQL conditions on a row of `pg_subscription`, about what its commits wait for. */

/**
 * True if a subscription's commits wait until the synchronous standbys have flushed them. `remote_write` is
 * not in the list, because it does not wait for a standby's disk.
 */
export const IS_SYNCHRONOUS = "lower(subsynccommit) IN ('on', 'true', 'yes', '1', 'remote_apply')";
/**
 * True if guacamole makes a subscription wait for the standbys. That slows down a subscription with many small
 * transactions, so `local`, which is nobody's default, lets its owner choose speed and accept the loss.
 */
export const SUBSCRIPTION_NEEDS_CORRECTION = `NOT ${IS_SYNCHRONOUS} AND lower(subsynccommit) <> 'local'`;
