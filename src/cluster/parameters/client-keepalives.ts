/**
 * The TCP keepalives with which PostgreSQL finds a lost client, and releases its locks.
 *
 * Two related parameters are left out on purpose. Linux applies `tcp_user_timeout` also to a running client
 * that does not read, so it would end a paused `pg_dump`. And `client_connection_check_interval` would abort
 * a long statement that can still commit without its client.
 */

const IDLE_SECONDS = 10;
const INTERVAL_SECONDS = 5;
/** With this many probes, PostgreSQL gives up two minutes after the client's last answer. */
const COUNT_MIN = 22;

/**
 * Returns the parameters whose probes outlast a pause of the given length. A pause may begin just before the
 * first probe, so only the time from that to the last probe counts.
 */
export function clientKeepalives(pauseMs = 0) {
  return {
    tcp_keepalives_idle: IDLE_SECONDS,
    tcp_keepalives_interval: INTERVAL_SECONDS,
    tcp_keepalives_count: Math.max(COUNT_MIN, Math.ceil(pauseMs / 1_000 / INTERVAL_SECONDS) + 1),
  };
}
