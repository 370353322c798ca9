/**
 * The quick probe, which replaces the full probe while the server is idle. A quick probe reads only shared
 * memory, and takes no lock. As long as its result is the same as just before the last full probe, the result
 * of that full probe is still valid, because no catalog changes without WAL.
 */

import type { Clock } from "../../base/clock.ts";
import type { ChangeIndicators, ProbedServer } from "../../cluster/probed-server.ts";
import { isServerAnswer } from "../driver.ts";
import { IS_DROPPING_DATABASE, type ProbeRow } from "../probe-query.ts";
import { parseProbeRow } from "../probe-row.ts";
import { AS_PREPARED_STATEMENT, byDeadline, type ProbeSession, probeOverSession } from "../probe-session.ts";
import { PostmasterWakeDetector } from "./postmaster-sleep.ts";

/** A full probe runs at least this often, to find the changes that a quick probe does not show. */
const FULL_PROBE_INTERVAL_MS = 30_000;

/**
 * The query of the quick probe. It includes the change times of `/dev/shm` and `global`, which change when a
 * file is created or removed there. Every login needs files in these two directories, while open sessions
 * have mapped or read them long ago. A writer that waits for a lightweight lock may not have written its WAL
 * yet, so that wait also sets `is_unflushed`. `reserved_connections` exists since PostgreSQL 16.
 */
const QUICK_PROBE_QUERY = `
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

interface QuickProbeRow {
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
export class QuickProber {
  signs: ChangeIndicators | null = null;
  readonly #clock: Clock;
  readonly #postmaster: PostmasterWakeDetector;
  /** The result of the last full probe, with the fingerprint of the quick probe just before it. */
  #lastFullProbe: { readonly row: ProbeRow; readonly mark: string; readonly atMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#postmaster = new PostmasterWakeDetector(clock);
  }

  /** Records that a test login has succeeded, and that its session is now closing. */
  recordLogin(): void {
    if (this.signs !== null) void this.#postmaster.recordLogin();
  }

  /**
   * Probes the server, and reuses the last full probe's result if nothing has changed. Rejects in the same
   * cases as `probeOverSession`.
   */
  async probe(session: ProbeSession, untilMs: number): Promise<ProbedServer> {
    const { last } = session;
    const quickRow = await this.#runQuickProbe(session, untilMs);
    if (quickRow === undefined) return probeOverSession(this.#clock, session, untilMs);
    const [fingerprint, nowMs] = [
      `${quickRow.wal} ${quickRow.processes} ${quickRow.settings}`,
      this.#clock.nowMs(),
    ];
    const [fullProbe, isLoginTried] = [this.#lastFullProbe, this.#postmaster.hasWoken(quickRow.pid)];
    // A delayed standby always gets a full probe, because its status contains times.
    const isUnchanged = fullProbe?.mark === fingerprint && fullProbe.row === last && last.late === null;
    if (isUnchanged && nowMs - fullProbe.atMs < FULL_PROBE_INTERVAL_MS) {
      this.signs = { ...indicatorsOf(quickRow, last, true), isLoginTried };
      return parseProbeRow(withFreshTimes(last, quickRow));
    }
    const probed = await probeOverSession(this.#clock, session, untilMs);
    const row = session.last;
    if (row === undefined || row === last) return probed;
    this.#lastFullProbe = { row, mark: fingerprint, atMs: nowMs };
    this.signs = { ...indicatorsOf(quickRow, row, row.written_lsn === last?.written_lsn), isLoginTried };
    return probed;
  }

  /**
   * Runs the quick probe. Returns undefined if the server refuses a part of the query. A full probe then
   * shows whether that matters.
   */
  async #runQuickProbe({ sql }: ProbeSession, untilMs: number): Promise<QuickProbeRow | undefined> {
    try {
      return (
        await byDeadline(
          this.#clock,
          untilMs,
          sql.unsafe<QuickProbeRow[]>(QUICK_PROBE_QUERY, [], AS_PREPARED_STATEMENT),
        )
      )[0];
    } catch (error) {
      if (isServerAnswer(error)) return undefined;
      throw error;
    }
  }
}

function indicatorsOf(
  { wal, files, settings, archives, is_unflushed }: QuickProbeRow,
  row: ProbeRow,
  isWalUnchanged: boolean,
): Omit<ChangeIndicators, "isLoginTried"> {
  return {
    wal,
    files,
    settings: `${settings} ${row.role_settings}`,
    archives,
    isFlushOwed: isWalUnchanged && is_unflushed === true,
  };
}

/**
 * Updates a full probe's result with the values that change on an idle server too: the times of the last
 * replication messages.
 */
function withFreshTimes(row: ProbeRow, { replies, quiet_ms }: QuickProbeRow): ProbeRow {
  const standbys = row.standbys?.map((each) => ({ ...each, replied: replies?.[each.pid] ?? null })) ?? null;
  return { ...row, standbys, receiver_quiet_ms: quiet_ms };
}
