/**
 * The quick probe, which replaces the full probe while the server is idle. A quick probe reads only shared
 * memory, and takes no lock. As long as its result is the same as just before the last full probe, the result
 * of that full probe is still valid, because no catalog changes without WAL.
 */
import postgres from "postgres";
import type { Clock } from "../../base/clock.ts";
import type { ProbedServer, Signs } from "../../cluster/probed-server.ts";
import { STALE } from "../login-fallbacks.ts";
import { IS_DROPPING_DATABASE, type ProbeRow } from "../probe-query.ts";
import { parseProbeRow } from "../probe-row.ts";
import { byDeadline, type LookingSession, lookBy, PREPARED } from "../probe-session.ts";
import { PostmasterSleep } from "./postmaster-sleep.ts";

/** A full probe runs at least this often, to find the changes that a quick probe does not show. */
const WHOLE_MS = 30_000;

/**
 * The query of the quick probe. It includes the change times of `/dev/shm` and `global`, which change when a
 * file is created or removed there. Every login needs files in these two directories, while open sessions
 * have mapped or read them long ago. A writer that waits for a lightweight lock may not have written its WAL
 * yet, so that wait also sets `is_unflushed`. `reserved_connections` exists since PostgreSQL 16.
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
  /** The time of each standby's last reply, by the process ID of its WAL sender. */
  readonly replies: Readonly<Record<number, string | null>> | null;
  readonly pid: number;
  readonly quiet_ms: number | null;
  readonly files: string;
  readonly settings: string;
  readonly archives: boolean;
}

/**
 * Probes an idle server, and runs a full probe only when needed. It needs a superuser session. `signs` holds
 * the change indicators of the last probe, and is null if that was no quick probe, or if a lock blocked it.
 */
export class Glances {
  signs: Signs | null = null;
  readonly #clock: Clock;
  readonly #postmaster: PostmasterSleep;
  /** The result of the last full probe, with the fingerprint of the quick probe just before it. */
  #whole: { readonly row: ProbeRow; readonly mark: string; readonly atMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#postmaster = new PostmasterSleep(clock);
  }

  /** Records that a test login has succeeded, and that its session is now closing. */
  noteLogin(): void {
    if (this.signs !== null) void this.#postmaster.noteLogin();
  }

  /**
   * Probes the server, and reuses the last full probe's result if nothing has changed. Rejects in the same
   * cases as `lookBy`.
   */
  async look(session: LookingSession, untilMs: number): Promise<ProbedServer> {
    const { last } = session;
    const glance = await this.#glance(session, untilMs);
    if (glance === undefined) return lookBy(this.#clock, session, untilMs);
    const [mark, nowMs] = [`${glance.wal} ${glance.processes} ${glance.settings}`, this.#clock.nowMs()];
    const [whole, isLoginTried] = [this.#whole, this.#postmaster.hasWoken(glance.pid)];
    // A delayed standby always gets a full probe, because its status contains times.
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

  /**
   * Runs the quick probe. Returns undefined if the server refuses a part of the query. A full probe then
   * shows whether that matters.
   */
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

/**
 * Updates a full probe's result with the values that change on an idle server too: the times of the last
 * replication messages.
 */
function refreshed(row: ProbeRow, { replies, quiet_ms }: GlanceRow): ProbeRow {
  const standbys = row.standbys?.map((each) => ({ ...each, replied: replies?.[each.pid] ?? null })) ?? null;
  return { ...row, standbys, receiver_quiet_ms: quiet_ms };
}
