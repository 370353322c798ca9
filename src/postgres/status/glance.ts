/**
 * The look at a server at rest. A glance reads shared memory only, and takes no lock. While it shows what it showed before the last whole
 * look, that one still holds: no catalog changes without WAL.
 */
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import type { ProbedServer, Signs } from "../../cluster/probed-server.ts";
import { STALE } from "../login-fallbacks.ts";
import { IS_DROPPING_DATABASE, type ProbeRow } from "../probe-query.ts";
import { parseProbeRow } from "../probe-row.ts";
import { byDeadline, type LookingSession, lookBy, PREPARED } from "../probe-session.ts";
import { PostmasterSleep } from "./postmaster-sleep.ts";

/** For what a glance does not show. */
const WHOLE_MS = 30_000;

/**
 * A directory changes when a file in it is made or removed. Every login needs files in these two, which sessions that are open have mapped
 * or read long ago. A writer that waits for a lightweight lock may not have got as far as WAL. `reserved_connections` came with 16.
 */
const GLANCE_QUERY = `
  SELECT
    CASE WHEN pg_is_in_recovery()
      THEN concat_ws(' ', pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), pg_is_wal_replay_paused())
      ELSE concat_ws(' ', pg_current_wal_insert_lsn(), pg_current_wal_flush_lsn()) END AS wal,
    CASE WHEN NOT pg_is_in_recovery() THEN is_latched OR pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() END AS is_unflushed,
    concat(waits, senders, receiver.pid, status, received_tli) AS processes,
    replies,
    pg_backend_pid() AS pid,
    date_part('epoch', clock_timestamp() - last_msg_receipt_time) * 1000 AS quiet_ms,
    concat((pg_stat_file('/dev/shm', true)).change, (pg_stat_file('global', true)).change) AS files,
    concat(pg_conf_load_time(), (pg_stat_get_archiver()).failed_count, slots, clients >= current_setting('max_connections')::int
      - current_setting('superuser_reserved_connections')::int - coalesce(current_setting('reserved_connections', true)::int, 0)) AS settings,
    current_setting('archive_mode') <> 'off' AS archives
  FROM pg_stat_get_wal_receiver() AS receiver,
    (SELECT count(*) FILTER (WHERE backend_type = 'client backend') AS clients, bool_or(wait_event_type = 'LWLock') AS is_latched,
        string_agg(concat(pid, wait_event), ' ') FILTER (WHERE backend_type = 'startup' OR wait_event = 'SyncRep' OR ${IS_DROPPING_DATABASE}) AS waits
      FROM pg_stat_get_activity(NULL)) AS activity,
    (SELECT string_agg(concat_ws(' ', pid, state, flush_lsn, replay_lsn, sync_state), ' ') AS senders,
        json_object_agg(pid, reply_time::text) AS replies
      FROM pg_stat_get_wal_senders()) AS sending,
    (SELECT string_agg(concat_ws(' ', slot_name, active_pid, wal_status), ' ') AS slots FROM pg_get_replication_slots()) AS kept`;

interface GlanceRow {
  readonly wal: string;
  readonly is_unflushed: boolean | null;
  readonly processes: string;
  /** By the process of each WAL sender. */
  readonly replies: Readonly<Record<number, string | null>> | null;
  readonly pid: number;
  readonly quiet_ms: number | null;
  readonly files: string;
  readonly settings: string;
  readonly archives: boolean;
}

/** Needs the superuser. `signs` are those of the last look: none if that was no glance, or a lock was in its way. */
export class Glances {
  signs: Signs | null = null;
  readonly #clock: Clock;
  readonly #postmaster: PostmasterSleep;
  /** The last whole look, and the glance just before it. */
  #whole: { readonly row: ProbeRow; readonly mark: string; readonly atMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#postmaster = new PostmasterSleep(clock);
  }

  /** A new session has got in, and ends now. */
  noteLogin(): void {
    if (this.signs !== null) void this.#postmaster.noteLogin();
  }

  /** Rejects as `lookBy` does. */
  async look(session: LookingSession, untilMs: number): Promise<ProbedServer> {
    const { last } = session;
    const glance = await this.#glance(session, untilMs);
    if (glance === undefined) return lookBy(this.#clock, session, untilMs);
    const [mark, nowMs] = [`${glance.wal} ${glance.processes} ${glance.settings}`, this.#clock.nowMs()];
    const [whole, isLoginTried] = [this.#whole, this.#postmaster.hasWoken(glance.pid)];
    // A delayed standby tells times.
    const holds = whole?.mark === mark && whole.row === last && last.late === null;
    if (holds && nowMs - whole.atMs < WHOLE_MS) {
      this.signs = { ...signsOf(glance, last, true), isLoginTried };
      return parseProbeRow(refreshed(last, glance));
    }
    const seen = await lookBy(this.#clock, session, untilMs);
    const row = session.last;
    if (row === undefined || row === last) return seen;
    this.#whole = { row, mark, atMs: nowMs };
    this.signs = { ...signsOf(glance, row, row.written_lsn === last?.written_lsn), isLoginTried };
    return seen;
  }

  /** Undefined: the server refuses a part of it, and a whole look tells whether that matters. */
  async #glance({ sql }: LookingSession, untilMs: number): Promise<GlanceRow | undefined> {
    try {
      return (await byDeadline(this.#clock, untilMs, sql.unsafe<GlanceRow[]>(GLANCE_QUERY, [], PREPARED)))[0];
    } catch (error) {
      if (error instanceof postgres.PostgresError && !STALE.has(error.code)) return undefined;
      throw error;
    }
  }
}

function signsOf(
  { wal, files, settings, archives, is_unflushed }: GlanceRow,
  row: ProbeRow,
  isStill: boolean,
): Omit<Signs, "isLoginTried"> {
  return {
    wal,
    files,
    settings: `${settings} ${row.role_settings}`,
    archives,
    isFlushOwed: isStill && is_unflushed === true,
  };
}

/** With what goes on at rest, too. */
function refreshed(row: ProbeRow, { replies, quiet_ms }: GlanceRow): ProbeRow {
  const standbys = row.standbys?.map((each) => ({ ...each, replied: replies?.[each.pid] ?? null })) ?? null;
  return { ...row, standbys, receiver_quiet_ms: quiet_ms };
}
