/**
 * The member's SQL access to its local PostgreSQL. It has two main jobs:
 * - A *probe* reads the server's status over a long-lived session.
 * - A *check* opens a connection as a client would, and on a primary may write a little WAL.
 *
 * Neither may mistake a working server for a failed one, because that could cause a failover. So a refused
 * login falls back to other logins (`login-fallbacks.ts`). And when a check fails, a second connection finds
 * out whether a lock on a system catalog is the cause.
 */
import type postgres from "postgres";
import type { Lsn } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { WalEnd, WalPreparation } from "../cluster/backup/backup.ts";
import type { LeavingClients } from "../cluster/failover/closed-server.ts";
import type { ServerSettings } from "../cluster/parameters/server-settings.ts";
import type {
  ChangeIndicators,
  CheckResult,
  HealthCheckRequest,
  ProbedServer,
  ProbedStatus,
} from "../cluster/probed-server.ts";
import { MEMBER_SLOT_PREFIX, type ObservedLogicalSlots } from "../cluster/replication/logical-slots.ts";
import type { ObservedSlots, SlotStep } from "../cluster/replication/replication-slots.ts";
import type { WalKeepSettings } from "../cluster/replication/retained-wal.ts";
import { RETENTION_SLOT_PREFIX } from "../cluster/replication/retention-slots.ts";
import type { ConnectionUsage } from "../cluster/status/connection-shortage.ts";
import type { DatabaseList, DatabaseProblem } from "../cluster/status/database-problems.ts";
import type { LockWait } from "../cluster/status/obstacles.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import { runWalPreparation } from "./backup/prepare.ts";
import { checkpointUntilShort } from "./checkpoint.ts";
import { errorCode, isConnectionLost, isServerAnswer } from "./driver.ts";
import {
  mayStayConnected,
  openSession,
  requireLoginsUnblocked,
  type SessionOptions,
  type SuperuserLoginInfo,
} from "./local-session.ts";
import {
  AllLoginsRefused,
  LacksPrivilege,
  type Login,
  LoginFallbacks,
  NOT_ACCEPTING_CODES,
  SUPERUSER,
} from "./login-fallbacks.ts";
import { PASSWORD_MISMATCH_QUERY, passwordStatements, VERIFIER_QUERY } from "./member-password.ts";
import { ARCHIVER_QUERY, type ArchiverRow } from "./parameters/settings-query.ts";
import type { StandbyLimits } from "./parameters/standby-limits.ts";
import { WAL_KEEP_SIZE_QUERY } from "./parameters/wal-keep-size-query.ts";
import {
  CONNECTION_CHECK_QUERY,
  type ConnectionCheckRow,
  LEAVE_DATABASE_QUERY,
  LEAVING_CLIENTS_QUERY,
  REPLICATION_ROLE_STATEMENTS,
  type SessionSelector,
  TERMINATE_READERS_QUERY,
  terminateSessionsQuery,
} from "./probe-query.ts";
import {
  AS_PREPARED_STATEMENT,
  byDeadline,
  type DeadlineExtension,
  DeadlinePassed,
  ignoreClosed,
  inTransaction,
  NO_EVENT_TRIGGERS_BY_ROLE,
  type ProbeSession,
  type ProbeTarget,
  prepareLockDiagnosis,
  probeOverReplication,
  probeOverSession,
  readPendingRestart,
  readRunningLimits,
  readSettings,
  requireStatsPrivilege,
  runTestWrite,
  type Session,
  statusOfFailedProbe,
  UNKNOWN_CHECK_RESULT,
  warmLockDiagnosis,
} from "./probe-session.ts";
import { unblockWalReplay } from "./replication/free-replay.ts";
import { BUFFER_ACTIVITY_QUERY } from "./replication/list-buffers.ts";
import { LOG_SNAPSHOT_STATEMENT, LOGICAL_SLOTS_QUERY } from "./replication/logical-slots-query.ts";
import { SLOTS_QUERY, slotStatement } from "./replication/slots-query.ts";
import { nonSuperuserSessionSettings, superuserSessionSettings } from "./session-settings.ts";
import { readClientSymptoms } from "./status/client-symptoms.ts";
import { CONNECTION_USAGE_QUERY, TERMINATE_SENDER_QUERY } from "./status/connection-usage-query.ts";
import {
  isLockTimeout,
  LOCK_QUERY,
  type LockRow,
  lockWaitOf,
  SPARED_PROCESSES_QUERY,
} from "./status/lock-free-queries.ts";
import { QuickProber } from "./status/quick-probe.ts";
import { withoutReadOnlySetting } from "./status/read-only-query.ts";
import {
  CLOSE_LAST_SESSIONS_QUERY,
  FORK_FAILED_CODES,
  FORK_FAILED_REFUSAL,
  refusalOf,
  whyNoConnectionIsFree,
} from "./status/refusals.ts";
import { ReusableSession, SESSION_REUSE_MS_MAX } from "./status/reusable-session.ts";
import {
  DATABASES_QUERY,
  type DatabasesRow,
  doSampledDatabasesAllFailLogin,
  findDatabaseProblems,
  parseDatabases,
} from "./status/test-databases.ts";

export interface ProbeOptions extends ProbeTarget {
  /**
   * Returns the SCRAM verifier with which the replication role is created. If it is absent or returns null,
   * the role gets no password.
   */
  readonly memberVerifier?: () => string | null;
}

/** The extra time for finding out whether a lock is the cause, after a check has used up its own time. */
const LOCK_DIAGNOSIS_MS = 1_000;

/** A wait for a lock whose catalog and holder are unknown. */
const UNIDENTIFIED_LOCK: LockWait = { catalog: null, holderPid: null };

/**
 * The SQL connections of a member to its local PostgreSQL, over the Unix socket.
 *
 * The driver never notices a backend that hangs. So every query has a deadline, and a connection that has
 * missed a deadline is normally discarded.
 */
export class Probe {
  readonly #options: ProbeOptions;
  readonly #logins: LoginFallbacks;
  readonly #idleProbes: QuickProber;
  /** The long-lived session that runs the probe query. */
  #probeSession: ProbeSession | null = null;
  /**
   * The one login that waits for a catalog lock to be released. A blocked login occupies a connection even
   * after the client has given up, so no other login is started while this one waits.
   */
  #blockedLogin: postgres.Sql | null = null;
  /** The LSN that the server showed over the last replication connection that followed a failed check. */
  #lsnAfterFailedCheck: number | null = null;
  /**
   * A session whose login has outlasted a deadline. It becomes the probe session once the login has
   * completed.
   */
  readonly #pendingProbeSession: ReusableSession<ProbeSession>;
  /**
   * The session that one check leaves for the next. It is retained if its login has not completed yet, if the
   * caller asked for that, or if each new connection would add a line to PostgreSQL's log.
   */
  readonly #checkSession: ReusableSession<Session & { checks: number; isRetainedOnRequest?: boolean }>;
  /** The separate session for long work, so that a checkpoint does not block a probe. */
  #workSession: postgres.Sql | null = null;
  /** The primary's WAL flush LSN at the last check. */
  #flushedLsn: string | null = null;
  /** The server's major version. Null until the server has reported it. */
  #major: number | null = null;
  /** Identifies the server process that the last probe was meant for. */
  #serverInstance: string | null = null;
  /** The names of the databases, as they were last listed. */
  #databases: readonly string[] = [];
  /**
   * Set once the server's shared memory is found to have been removed. It is remembered, because sessions
   * that need none of the lost parts can still log in.
   */
  #lostMemoryRefusal: Refusal | null = null;
  /**
   * Set if applications could get no connection when the sessions were last counted. The superuser can still
   * log in, because it has reserved connections.
   */
  #serverFullRefusal: Refusal | null = null;
  /** True if a new WAL segment was started, and no checkpoint has succeeded since. */
  #hasSwitchedWal = false;
  /**
   * The LSN at which `switchWal` started a new segment after files had vanished from `pg_wal`. It is reported
   * as `doubtedLsn` of `PrimaryStatus`.
   */
  #doubtedLsn: Lsn | null = null;

  constructor(options: ProbeOptions) {
    this.#options = options;
    this.#logins = new LoginFallbacks(options.clock);
    this.#idleProbes = new QuickProber(options.clock);
    this.#pendingProbeSession = new ReusableSession(options.clock);
    this.#checkSession = new ReusableSession(options.clock);
  }

  /** What is known so far about how the superuser can log in. */
  get home(): SuperuserLoginInfo {
    return {
      database: this.#logins.database,
      major: this.#major,
      ...(this.#blockedLogin === null ? {} : { isBlockedByCatalogLock: true }),
    };
  }

  get signs(): ChangeIndicators | null {
    return this.#idleProbes.signs;
  }

  /**
   * Probes the server once. It never rejects: if the server cannot be probed, the returned status gives the
   * reason.
   * @param instance identifies the running server process.
   * @param isIdle if true, the last result may be reused as long as a cheap query shows no change.
   */
  async readStatus(
    deadlineMs: number,
    instance = this.#serverInstance,
    isIdle = false,
  ): Promise<ProbedStatus> {
    this.#idleProbes.signs = null;
    if (instance !== this.#serverInstance) {
      // The new server may have another major version, and would then refuse sessions with settings that it
      // does not know.
      [this.#serverInstance, this.#major, this.#lostMemoryRefusal, this.#serverFullRefusal] = [
        instance,
        null,
        null,
        null,
      ];
      [this.#hasSwitchedWal, this.#doubtedLsn] = [false, null];
      this.#closeProbeSession();
      this.#closeBlockedLogin();
      void this.#pendingProbeSession.drop();
      this.#logins.resetForNewServer();
    }
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    if (this.#blockedLogin !== null && this.#probeSession === null) return this.#probeWhileLocked(untilMs);
    try {
      const status = await this.#probeOnce(untilMs, isIdle);
      if (this.#probeSession?.last?.blocks_drop === true)
        await this.#leaveDatabase(this.#probeSession, untilMs);
      const doubtedLsn = this.#doubtedLsn;
      return status.kind === "primary" && doubtedLsn !== null ? { ...status, doubtedLsn } : status;
    } catch (error) {
      if (isLockTimeout(error)) return this.#probeWhileLocked(untilMs);
      // The probe session is retained, because no other session could replace it while logins are blocked.
      if (error instanceof DeadlinePassed && this.#blockedLogin !== null)
        return statusOfFailedProbe(error, deadlineMs);
      this.#closeProbeSession();
      if (error instanceof AllLoginsRefused) {
        const [outside, refusal] = [
          await probeOverReplication(this.#options, untilMs),
          await this.#findRefusal(untilMs),
        ];
        return { kind: "closed", detail: error.message, outside, ...(refusal === null ? {} : { refusal }) };
      }
      if (!isConnectionLost(error)) return statusOfFailedProbe(error, deadlineMs);
    }
    try {
      return await this.#probeOnce(untilMs);
    } catch (error) {
      this.#closeProbeSession();
      return statusOfFailedProbe(error, deadlineMs);
    }
  }

  /**
   * Closes the member's sessions in a database that is being dropped. A script of `pg_dumpall --clean` drops
   * the database `postgres`, and PostgreSQL gives the sessions in that database five seconds to exit.
   */
  async #leaveDatabase({ sql }: ProbeSession, untilMs: number): Promise<void> {
    this.#logins.skipFirstLogin();
    await this.#checkSession.drop();
    await this.#byDeadline(untilMs, sql.unsafe(LEAVE_DATABASE_QUERY));
    this.#closeProbeSession();
  }

  /**
   * Returns the status while a catalog lock blocks the probe query. A primary is probed over a replication
   * connection. A standby is reported as unresponsive, because its files show more than a replication
   * connection would.
   */
  async #probeWhileLocked(untilMs: number): Promise<ProbedStatus> {
    const detail = "guacamole's health check is blocked by a lock on a system catalog";
    const outside =
      this.#probeSession?.last?.is_standby === true
        ? null
        : await probeOverReplication(this.#options, untilMs);
    return outside?.isStandby === false
      ? { kind: "closed", detail, outside }
      : { kind: "unresponsive", detail };
  }

  /**
   * Creates the role with which members replicate and rewind. Repeating the call is harmless. Rejects if the
   * deadline passes.
   */
  async provision(deadlineMs: number): Promise<void> {
    const verifier = this.#options.memberVerifier?.() ?? null;
    const statements = [
      ...REPLICATION_ROLE_STATEMENTS,
      ...(verifier === null ? [] : passwordStatements(verifier)),
    ];
    await this.#runLongWork(deadlineMs, true, (sql) => inTransaction(sql, statements));
    // Privileges on functions are granted in one database, so the next probe has to connect to that database.
    this.#closeProbeSession();
  }

  /**
   * Returns the SCRAM verifier that this server stores for the replication role. Rejects if the deadline
   * passes.
   */
  async storedVerifier(deadlineMs: number): Promise<string | null> {
    return (await this.#queryRow<{ verifier: string | null }>(VERIFIER_QUERY, [], deadlineMs)).verifier;
  }

  /**
   * Sets the replication role's password to this verifier, if the role exists and has another one. Rejects if
   * the deadline passes.
   */
  async ensureMemberPassword(verifier: string, deadlineMs: number): Promise<void> {
    if ((await this.#query(PASSWORD_MISMATCH_QUERY, [verifier], deadlineMs)).length === 0) return;
    await this.#inNewSession(deadlineMs, (sql) => inTransaction(sql, passwordStatements(verifier)));
  }

  /**
   * Writes a checkpoint, after which the control file shows the current timeline. Rejects if the deadline
   * passes.
   *
   * @param isBeforeStop if true, more checkpoints follow for as long as they shorten the shutdown.
   */
  async checkpoint(
    deadlineMs: number,
    isBeforeStop = false,
    extendDeadline?: DeadlineExtension,
  ): Promise<void> {
    const write = async (sql: postgres.Sql) => {
      const checkpointOnce = () => sql.unsafe("CHECKPOINT");
      await (isBeforeStop ? checkpointUntilShort(checkpointOnce, this.#options.clock) : checkpointOnce());
    };
    await this.#runLongWork(deadlineMs, false, write, extendDeadline);
    this.#hasSwitchedWal = false;
  }

  /**
   * Starts a new WAL segment for the next checkpoint. It does so only once until a checkpoint succeeds,
   * because checkpoints that keep failing would otherwise fill the disk with segments. Rejects if the
   * deadline passes.
   */
  async switchWal(deadlineMs: number): Promise<void> {
    if (this.#hasSwitchedWal) return;
    await this.#inNewSession(deadlineMs, async (sql) => {
      // `pg_switch_wal()` does nothing while the current segment is empty.
      await runTestWrite(sql);
      const [row] = await sql.unsafe<{ lsn: string }[]>("SELECT (pg_switch_wal() - '0/0')::text AS lsn");
      this.#doubtedLsn = Number(row?.lsn) as Lsn;
    });
    this.#hasSwitchedWal = true;
  }

  /**
   * Resumes a paused WAL replay, or terminates the sessions that block it, one after the other. Rejects if
   * the deadline passes.
   */
  async unblockReplay(deadlineMs: number, onTerminated: (session: string | null) => void): Promise<void> {
    await this.#runLongWork(deadlineMs, true, (sql) =>
      unblockWalReplay(sql, this.#options.clock, onTerminated),
    );
  }

  /** Lists the sessions that must leave a primary that has become read-only. Rejects if the deadline passes. */
  leavingClients(deadlineMs: number): Promise<LeavingClients> {
    return this.#queryRow(LEAVING_CLIENTS_QUERY, [], deadlineMs);
  }

  /** Terminates those of these sessions that have nothing to commit. Rejects if the deadline passes. */
  async terminateReaders(pids: readonly number[], deadlineMs: number): Promise<void> {
    await this.#query(TERMINATE_READERS_QUERY, [JSON.stringify(pids)], deadlineMs);
  }

  /**
   * Lists the processes that stay when the sessions of a closed server are terminated. It needs the probe session,
   * because a locked catalog may keep any other out. Rejects if the deadline passes.
   */
  async sparedProcesses(isCatalogLocked: boolean, deadlineMs: number): Promise<readonly number[]> {
    if (this.#probeSession === null) throw new Error("the member has no session on its server");
    const { sql } = this.#probeSession;
    const rows = await this.#byDeadline(
      this.#options.clock.nowMs() + deadlineMs,
      sql.unsafe<{ pid: number }[]>(SPARED_PROCESSES_QUERY, [isCatalogLocked], AS_PREPARED_STATEMENT),
    );
    return rows.map(({ pid }) => pid);
  }

  /**
   * Terminates the selected sessions. Rejects if the deadline passes.
   * @returns how many sessions were terminated.
   */
  async endSessionsOf(selector: SessionSelector, deadlineMs: number): Promise<number> {
    return this.#inNewSession(
      deadlineMs,
      async (sql) => (await sql.unsafe(terminateSessionsQuery(selector))).length,
    );
  }

  /**
   * Has the primary close its WAL segment for the archive, or write a checkpoint for new tablespaces. Rejects
   * if the deadline passes.
   * @param restorePoint the name of a restore point to create first.
   * @returns null if there was nothing to do.
   */
  prepare(preparation: WalPreparation, deadlineMs: number, restorePoint?: string): Promise<WalEnd | null> {
    return this.#inNewSession(deadlineMs, (sql) => runWalPreparation(sql, preparation, restorePoint));
  }

  /** Runs `work` as the superuser in a new session. Unlike `#runLongWork`, it interrupts no other work. */
  #inNewSession<T>(deadlineMs: number, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    return this.#logins.withFirstWorkingLogin(async (login) => {
      const sql = await this.#open(login, untilMs);
      try {
        return await this.#byDeadline(untilMs, work(sql));
      } finally {
        sql.end({ timeout: 0 }).catch(ignoreClosed);
      }
    }, true);
  }

  /** Lists the server's databases. Rejects if the deadline passes. */
  async databases(deadlineMs: number): Promise<DatabaseList> {
    const [row] = await this.#query<DatabasesRow>(DATABASES_QUERY, [], deadlineMs);
    const list = parseDatabases(row);
    this.#databases = list.names;
    return list;
  }

  /**
   * Connects to the database, and returns the problems that applications would have there. Rejects if the
   * test shows nothing about the database, as when the server has no free connection.
   */
  async tryDatabase(database: string, deadlineMs: number): Promise<readonly DatabaseProblem[]> {
    const [untilMs, instance] = [this.#options.clock.nowMs() + deadlineMs, this.#serverInstance];
    const sql = await this.#open({ user: SUPERUSER, database }, untilMs);
    let isLoggedIn = false;
    try {
      // The statement needs a timeout, because a catalog may be locked, and a backend that waits for a lock
      // does not notice that its client has gone.
      await this.#byDeadline(untilMs, sql.unsafe(`SET statement_timeout = ${deadlineMs}`));
      isLoggedIn = true;
      return (await this.#byDeadline(untilMs, findDatabaseProblems(sql))).map((found) => ({
        database,
        ...found,
      }));
    } catch (error) {
      const refusal = refusalOf(error);
      if (refusal?.cause === "memory" && instance === this.#serverInstance) this.#lostMemoryRefusal = refusal;
      if (refusal?.cause !== "fault" || isLoggedIn) throw error;
      return [{ database, kind: "login", name: "", why: refusal.why }];
    } finally {
      sql.end({ timeout: 0 }).catch(ignoreClosed);
    }
  }

  /**
   * Returns why applications cannot log in, or null if they can. A refusal with the cause `fault` (something
   * that the server needs is missing or damaged) may be limited to the databases that the member uses, so it
   * is reported only if logins to a sample of the applications' databases fail too.
   */
  async #findRefusal(untilMs: number): Promise<Refusal | null> {
    const loginRefusal = this.#logins.refusal;
    if (loginRefusal?.cause === "memory") this.#lostMemoryRefusal = loginRefusal;
    if (this.#lostMemoryRefusal !== null || loginRefusal?.cause !== "fault")
      return this.#lostMemoryRefusal ?? loginRefusal ?? this.#serverFullRefusal;
    return (await doSampledDatabasesAllFailLogin(this.#options, this.#databases, untilMs))
      ? loginRefusal
      : null;
  }

  /** Returns who occupies the server's WAL senders and connections. Rejects if the deadline passes. */
  crowd(deadlineMs: number): Promise<ConnectionUsage> {
    return this.#queryRow(CONNECTION_USAGE_QUERY, [], deadlineMs);
  }

  /**
   * Returns the sum of the blocks that were read and the rows that were written. Rejects if the deadline
   * passes.
   */
  async turnover(deadlineMs: number): Promise<number> {
    return (await this.#queryRow<{ turnover: number }>(BUFFER_ACTIVITY_QUERY, [], deadlineMs)).turnover;
  }

  /** Reads what the server's configuration says about `wal_keep_size`. */
  keepSettings(deadlineMs: number): Promise<WalKeepSettings> {
    return this.#queryRow(WAL_KEEP_SIZE_QUERY, [], deadlineMs);
  }

  async #queryRow<Row>(text: string, parameters: readonly string[], deadlineMs: number): Promise<Row> {
    const [row] = await this.#query<Row>(text, parameters, deadlineMs);
    if (row === undefined) throw new Error("a query for one row answers with none");
    return row;
  }

  /** Terminates a WAL sender. Returns false if the process is none. Rejects if the deadline passes. */
  async evict(pid: number, deadlineMs: number): Promise<boolean> {
    return (await this.#query(TERMINATE_SENDER_QUERY, [String(pid)], deadlineMs)).length > 0;
  }

  /**
   * Returns the status of the WAL archiver, or null if nothing is archived on this server. Rejects if the
   * deadline passes.
   */
  async archiver(deadlineMs: number): Promise<ArchiverRow | null> {
    const [row = null] = await this.#query<ArchiverRow>(ARCHIVER_QUERY, [], deadlineMs);
    return row;
  }

  /**
   * Returns the replication slots with these names, and the slots that retain WAL for members. Rejects if the
   * deadline passes.
   */
  slots(names: readonly string[], deadlineMs: number): Promise<ObservedSlots> {
    return this.#queryRow(SLOTS_QUERY, [JSON.stringify(names), RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /** Returns the replication slots whatever their names are. Rejects if the deadline passes. */
  async allSlots(deadlineMs: number): Promise<ObservedSlots["slots"]> {
    const [row] = await this.#query<ObservedSlots>(SLOTS_QUERY, ["[]", ""], deadlineMs);
    return row?.slots ?? [];
  }

  /** Creates, drops or advances a replication slot. Rejects with PostgreSQL's message. */
  async changeSlot(step: SlotStep, deadlineMs: number): Promise<void> {
    const [text, ...parameters] = slotStatement(step);
    await this.#inNewSession(deadlineMs, (sql) => sql.unsafe(text, parameters));
  }

  /**
   * Returns the logical replication slots, and the physical slots of members. Rejects if the deadline passes.
   */
  async logicalSlots(deadlineMs: number): Promise<ObservedLogicalSlots> {
    return this.#queryRow(LOGICAL_SLOTS_QUERY, [MEMBER_SLOT_PREFIX, RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /**
   * Writes the list of running transactions into the WAL, with `pg_log_standby_snapshot()`. Rejects with
   * PostgreSQL's message.
   */
  async logRunningTransactions(deadlineMs: number): Promise<void> {
    await this.#inNewSession(deadlineMs, (sql) => sql.unsafe(LOG_SNAPSHOT_STATEMENT));
  }

  /**
   * Runs one query as the superuser. It uses the probe session if that is an ordinary session of the
   * superuser, and a new session otherwise.
   */
  async #query<Row>(
    text: string,
    parameters: readonly string[],
    deadlineMs: number,
  ): Promise<readonly Row[]> {
    const ask = (sql: postgres.Sql): Promise<readonly Row[]> =>
      sql.unsafe<Row[]>(text, [...parameters], AS_PREPARED_STATEMENT);
    requireLoginsUnblocked(this.home);
    const probeSession = this.#probeSession;
    if (probeSession?.login.user !== SUPERUSER || probeSession.login.isWalSender === true)
      return this.#inNewSession(deadlineMs, ask);
    return this.#byDeadline(this.#options.clock.nowMs() + deadlineMs, ask(probeSession.sql));
  }

  /**
   * Opens a separate connection as a client would, and runs the requested tests. It never rejects.
   *
   * A server that answers with an error does not hang, so an error is no failure, although it may be reported
   * as a refusal. A wait for a lock is no failure either.
   */
  async check(question: HealthCheckRequest, deadlineMs: number): Promise<CheckResult> {
    const { clock } = this.#options;
    const untilMs = clock.nowMs() + deadlineMs;
    if (this.#blockedLogin !== null) {
      const lockResult = await this.#diagnoseLock(question, untilMs);
      if (lockResult !== null) return lockResult;
      if (this.#blockedLogin !== null)
        return { connection: "failed", write: "unknown", detail: "a new connection timed out" };
    }
    const result = await this.#checkWithFallbacks(question, untilMs);
    if (result.connection !== "failed" && result.write !== "failed") {
      this.#lsnAfterFailedCheck = null;
      if (result.isAdmitted === true) this.#idleProbes.recordLogin();
      // An error is ignored here, because the next probe reports its cause.
      if ((question.withParameters || question.isAfterWal === true) && this.#probeSession !== null)
        await warmLockDiagnosis(this.#options.clock, this.#probeSession, untilMs).catch(ignoreClosed);
      return result;
    }
    const instance = this.#serverInstance;
    const excused = await this.#diagnoseLock(
      question,
      clock.nowMs() + LOCK_DIAGNOSIS_MS,
      result.write === "failed",
    );
    if (excused !== null && instance === this.#serverInstance) this.#startBlockedLogin();
    return excused ?? result;
  }

  /**
   * Finds out over a second connection whether a catalog lock explains a failed check. It uses the probe
   * session, which also does the test write. If there is no suitable probe session, it uses a replication
   * connection.
   *
   * @returns the result to report instead of the failure. Null if nothing shows that the server works and is
   * only blocked by a lock.
   */
  async #diagnoseLock(
    { isPrimary }: HealthCheckRequest,
    untilMs: number,
    hasWriteFailed = false,
  ): Promise<CheckResult | null> {
    const probeSession = this.#probeSession;
    if (probeSession?.catalogNames === undefined) {
      const previousLsn = this.#lsnAfterFailedCheck;
      this.#lsnAfterFailedCheck = (await probeOverReplication(this.#options, untilMs))?.lsn ?? null;
      // A failed test write is excused only if the LSN has advanced, which shows that other writes succeed.
      const isServerWorking =
        this.#lsnAfterFailedCheck !== null &&
        (!hasWriteFailed || this.#lsnAfterFailedCheck > (previousLsn ?? Infinity));
      return isServerWorking ? { ...UNKNOWN_CHECK_RESULT, lockWait: UNIDENTIFIED_LOCK } : null;
    }
    try {
      const queryLocks = (withTestWrite: boolean) =>
        this.#byDeadline(
          untilMs,
          probeSession.sql.unsafe<LockRow[]>(LOCK_QUERY, [withTestWrite], AS_PREPARED_STATEMENT),
        );
      const [row] = await queryLocks(false);
      const lockWait = row === undefined ? null : lockWaitOf(row, probeSession.catalogNames);
      if (lockWait === null) {
        this.#closeBlockedLogin();
        return null;
      }
      // The test write is still needed, because the holder of the lock may itself hang in a write.
      if (isPrimary) await queryLocks(true);
      return { ...UNKNOWN_CHECK_RESULT, write: isPrimary ? "works" : "unknown", lockWait };
    } catch (error) {
      return isLockTimeout(error) ? { ...UNKNOWN_CHECK_RESULT, lockWait: UNIDENTIFIED_LOCK } : null;
    }
  }

  /** Starts the one login that waits for the catalog lock, unless it is waiting already. */
  #startBlockedLogin(): void {
    if (this.#blockedLogin !== null) return;
    const target = { ...this.#options, user: SUPERUSER, database: this.#logins.database };
    const sql = openSession(target, {
      idleTimeout: 5,
      isPatient: true,
      settings: superuserSessionSettings(this.#major),
    });
    this.#blockedLogin = sql;
    const onSettled = (): void => {
      if (this.#blockedLogin === sql) this.#closeBlockedLogin();
    };
    sql.unsafe(CONNECTION_CHECK_QUERY).then(onSettled, onSettled);
  }

  #closeBlockedLogin(): void {
    this.#blockedLogin?.end({ timeout: 0 }).catch(ignoreClosed);
    this.#blockedLogin = null;
  }

  async #checkWithFallbacks(question: HealthCheckRequest, untilMs: number): Promise<CheckResult> {
    try {
      const result = await this.#logins.withFirstWorkingLogin((login) =>
        this.#checkWithLogin(login, question, untilMs),
      );
      return { ...result, entry: this.#logins.problem, refusal: await this.#findRefusal(untilMs) };
    } catch (error) {
      if (error instanceof AllLoginsRefused)
        return {
          ...UNKNOWN_CHECK_RESULT,
          entry: this.#logins.problem,
          refusal: await this.#findRefusal(untilMs),
        };
      // A smart shutdown waits for all sessions, so guacamole's sessions exit once they are the last. If that
      // query fails, the next check tries again.
      if (refusalOf(error)?.cause === "stopping" && this.#probeSession !== null)
        await this.#byDeadline(untilMs, this.#probeSession.sql.unsafe(CLOSE_LAST_SESSIONS_QUERY)).catch(
          ignoreClosed,
        );
      if (NOT_ACCEPTING_CODES.has(errorCode(error)) || isServerAnswer(error))
        return { ...UNKNOWN_CHECK_RESULT, refusal: refusalOf(error) };
      if (FORK_FAILED_CODES.has(errorCode(error)))
        return { ...UNKNOWN_CHECK_RESULT, refusal: FORK_FAILED_REFUSAL };
      return { connection: "failed", write: "unknown", detail: `connecting failed: ${messageOf(error)}` };
    }
  }

  /**
   * Runs the check with one login. Rejects if no connection can be made, or if the connection cannot show
   * anything about the server.
   */
  async #checkWithLogin(login: Login, question: HealthCheckRequest, untilMs: number): Promise<CheckResult> {
    const open = async () => {
      const lifetime = { idleTimeout: 2 * (SESSION_REUSE_MS_MAX / 1_000), isPatient: true } as const;
      return { login, sql: await this.#open(login, untilMs, lifetime, withoutReadOnlySetting), checks: 0 };
    };
    const { keepsSession } = question;
    const session = await this.#checkSession.reuseOrOpen(
      login,
      open,
      (retained) => !retained.isRetainedOnRequest || keepsSession === "any",
    );
    const { sql } = session;
    const isNew = session.checks === 0;
    let shouldRetain = false;
    try {
      const [row] = await this.#byDeadline(untilMs, sql.unsafe<ConnectionCheckRow[]>(CONNECTION_CHECK_QUERY));
      session.checks += 1;
      requireStatsPrivilege(login, row);
      if (question.withParameters || this.#serverFullRefusal !== null)
        this.#serverFullRefusal = await this.#byDeadline(untilMs, whyNoConnectionIsFree(sql));
      const result = await this.#checkAfterLogin(sql, row, login, question, untilMs);
      session.isRetainedOnRequest = !row.is_logged;
      shouldRetain =
        (row.is_logged || keepsSession !== undefined) &&
        mayStayConnected(login.database) &&
        result.write !== "failed";
      return isNew ? { ...result, isAdmitted: true } : result;
    } catch (error) {
      shouldRetain =
        error instanceof DeadlinePassed && session.checks === 0 && mayStayConnected(login.database);
      throw error;
    } finally {
      if (shouldRetain) this.#checkSession.retainForReuse(session);
      // The session is closed with a delay, so that a query that waits for a lock is still there when
      // `#diagnoseLock` searches for it.
      else sql.end({ timeout: LOCK_DIAGNOSIS_MS / 1_000 }).catch(ignoreClosed);
    }
  }

  /**
   * Runs the tests that follow a successful login: the test write, and the queries for the clients' problems
   * and for pending restarts.
   */
  async #checkAfterLogin(
    sql: postgres.Sql,
    { lsn }: ConnectionCheckRow,
    login: Login,
    { isPrimary, withParameters, withClients, writes }: HealthCheckRequest,
    untilMs: number,
  ): Promise<CheckResult> {
    let clients: Pick<CheckResult, "clients"> = {};
    try {
      if (isPrimary && lsn !== "") {
        const isIdle = lsn === this.#flushedLsn;
        this.#flushedLsn = lsn;
        if (writes ?? isIdle) await this.#byDeadline(untilMs, runTestWrite(sql));
        if (withClients) clients = { clients: await this.#byDeadline(untilMs, readClientSymptoms(sql)) };
      }
    } catch (error) {
      if (isServerAnswer(error)) return { ...UNKNOWN_CHECK_RESULT, connection: "works" };
      return { connection: "works", write: "failed", detail: `a WAL write failed: ${messageOf(error)}` };
    }
    const write = isPrimary ? "works" : "unknown";
    const shouldReadPending = withParameters && login.isWalSender !== true;
    const pending = shouldReadPending ? await readPendingRestart(this.#options.clock, sql, untilMs) : {};
    return { connection: "works", write, detail: null, ...pending, ...clients };
  }

  /**
   * Reads the server's values of the parameters in `names`, and of every parameter that differs from
   * PostgreSQL's default. Rejects if the deadline passes.
   * @param names in lower case. Null selects all parameters.
   */
  async settings(
    names: readonly string[] | null,
    deadlineMs: number,
  ): Promise<Omit<ServerSettings, "takenOut" | "rewritten">> {
    requireLoginsUnblocked(this.home);
    return readSettings(this.#options, this.home, names, this.#options.clock.nowMs() + deadlineMs);
  }

  /** Reads the standby limits with which the server runs, without a session. Null if that fails. */
  runningLimits(deadlineMs: number): Promise<StandbyLimits | null> {
    return readRunningLimits(this.#options, this.#options.clock.nowMs() + deadlineMs);
  }

  async close(): Promise<void> {
    const open = [this.#probeSession?.sql, this.#workSession, this.#blockedLogin];
    this.#blockedLogin = null;
    this.#probeSession = null;
    this.#workSession = null;
    const closing = [this.#pendingProbeSession.drop(), this.#checkSession.drop()];
    await Promise.all([...closing, ...open.map((sql) => sql?.end({ timeout: 0 }))]);
  }

  async #probeOnce(untilMs: number, isIdle = false): Promise<ProbedServer> {
    const probeSession = this.#probeSession;
    if (probeSession !== null && !this.#logins.hasBetterLoginThan(probeSession.login)) {
      try {
        if (isIdle && probeSession.catalogNames !== undefined)
          return await this.#idleProbes.probe(probeSession, untilMs);
        return await probeOverSession(this.#options.clock, probeSession, untilMs);
      } catch (error) {
        // The role or the database may have been changed since this session logged in, and another login may
        // still work.
        if (!(isServerAnswer(error) || error instanceof LacksPrivilege)) throw error;
        if (isLockTimeout(error)) throw error;
      }
    }
    return this.#logins.withFirstWorkingLogin(async (login) => {
      const open = () => this.#open(login, untilMs, { idleTimeout: 0, isPatient: true });
      const session = await this.#pendingProbeSession.reuseOrOpen(login, async () => ({
        login,
        sql: await open(),
      }));
      try {
        const canDiagnoseLocks =
          mayStayConnected(login.database) && login.user === SUPERUSER && login.isWalSender !== true;
        if (canDiagnoseLocks) await prepareLockDiagnosis(this.#options.clock, session, untilMs);
        const status = await probeOverSession(this.#options.clock, session, untilMs);
        this.#closeProbeSession();
        if (mayStayConnected(login.database)) this.#probeSession = session;
        else session.sql.end({ timeout: 0 }).catch(ignoreClosed);
        return status;
      } catch (error) {
        if (error instanceof DeadlinePassed && mayStayConnected(login.database))
          this.#pendingProbeSession.retainForReuse(session);
        else session.sql.end({ timeout: 0 }).catch(ignoreClosed);
        throw error;
      }
    });
  }

  /**
   * Runs long work in a separate session, and first closes the session of any earlier work. It is meant for
   * the member's main loop, which does one thing at a time.
   */
  async #runLongWork(
    deadlineMs: number,
    needsSuperuser: boolean,
    work: (sql: postgres.Sql) => Promise<void>,
    extendDeadline?: DeadlineExtension,
  ): Promise<void> {
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    await this.#logins.withFirstWorkingLogin(async (login) => {
      const sql = await this.#open(login, untilMs);
      this.#workSession?.end({ timeout: 0 }).catch(ignoreClosed);
      this.#workSession = sql;
      try {
        await byDeadline(this.#options.clock, untilMs, work(sql), extendDeadline);
      } finally {
        if (this.#workSession === sql) this.#workSession = null;
        sql.end({ timeout: 0 }).catch(ignoreClosed);
      }
    }, needsSuperuser);
  }

  #byDeadline<T>(untilMs: number, work: Promise<T>): Promise<T> {
    return byDeadline(this.#options.clock, untilMs, work);
  }

  #closeProbeSession(): void {
    this.#probeSession?.sql.end({ timeout: 0 }).catch(ignoreClosed);
    this.#probeSession = null;
  }

  /**
   * Opens a session with the settings that suit the server's major version. If the version is not known yet,
   * a first connection finds it out. Rejects with that connection's error if the server did not report its
   * version.
   */
  async #open(
    login: Login,
    untilMs: number,
    lifetime: Pick<SessionOptions, "idleTimeout" | "isPatient"> = { idleTimeout: 5 },
    adaptSettings = (settings: Readonly<Record<string, string>>) => settings,
  ): Promise<postgres.Sql> {
    requireLoginsUnblocked(this.home);
    const target = { ...this.#options, ...login };
    const protocol: Readonly<Record<string, string>> =
      login.isWalSender === true ? { replication: "database" } : {};
    const settingsFor = login.user === SUPERUSER ? superuserSessionSettings : nonSuperuserSessionSettings;
    const onMajor = (major: number): void => {
      this.#major = major;
    };
    const open = () =>
      openSession(target, {
        settings: {
          ...adaptSettings(settingsFor(this.#major)),
          ...NO_EVENT_TRIGGERS_BY_ROLE[login.user],
          ...protocol,
        },
        ...lifetime,
        onMajorVersion: onMajor,
      });
    if (this.#major !== null) return open();
    const firstSession = open();
    try {
      await this.#byDeadline(untilMs, firstSession.unsafe("SELECT"));
    } catch (error) {
      // Once the version is known the error is ignored, because the settings for that version may turn off
      // whatever refused the login.
      if (this.#major === null) throw error;
    } finally {
      // The connection is closed with a delay, so that a slow login still reports the major version for the
      // next session.
      firstSession.end({ timeout: SESSION_REUSE_MS_MAX / 1_000 }).catch(ignoreClosed);
    }
    return open();
  }
}
