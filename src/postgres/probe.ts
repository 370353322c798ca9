/**
 * The member's SQL access to its local PostgreSQL. It has two main jobs:
 * - A *probe* reads the server's status over a long-lived session.
 * - A *check* opens a connection as a client would, and on a primary may write a little WAL.
 *
 * Neither may mistake a working server for a failed one, because that could cause a failover. So a refused
 * login falls back to other logins (`login-fallbacks.ts`). And when a check fails, a second connection finds
 * out whether a lock on a system catalog is the cause.
 */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import type { Lsn } from "../base/lsn.ts";
import { messageOf } from "../base/message-of.ts";
import type { Preparation, WalEnd } from "../cluster/backup/backup.ts";
import type { ServerSettings } from "../cluster/parameters/server-settings.ts";
import type {
  CheckQuestion,
  CheckResult,
  ProbedServer,
  ProbedStatus,
  Signs,
} from "../cluster/probed-server.ts";
import type { KeepSettings } from "../cluster/replication/kept-wal.ts";
import { MEMBER_SLOT_PREFIX, type SeenLogicalSlots } from "../cluster/replication/logical-slots.ts";
import type { SeenSlots, SlotStep } from "../cluster/replication/replication-slots.ts";
import { RETENTION_SLOT_PREFIX } from "../cluster/replication/retention-slots.ts";
import type { Crowd } from "../cluster/status/crowding.ts";
import type { DatabaseList, DatabaseTrouble } from "../cluster/status/database-troubles.ts";
import type { LockWait } from "../cluster/status/obstacles.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import { prepare } from "./backup/prepare.ts";
import { checkpointUntilShort } from "./checkpoint.ts";
import {
  AllLoginsRefused,
  LacksPrivilege,
  type Login,
  LoginFallbacks,
  NOT_ACCEPTING,
  STALE,
  SUPERUSER,
} from "./login-fallbacks.ts";
import { OTHER_PASSWORD_QUERY, passwordStatements, VERIFIER_QUERY } from "./member-password.ts";
import {
  mayStand,
  openSession,
  requireEntry,
  type SessionOptions,
  type SuperuserHome,
} from "./own-session.ts";
import { KEEP_QUERY } from "./parameters/keep-query.ts";
import { ARCHIVER_QUERY, type ArchiverRow } from "./parameters/settings-query.ts";
import {
  CHECK_QUERY,
  type CheckRow,
  END_CLIENTS_QUERY,
  endSessionsQuery,
  LEAVE_DATABASE_QUERY,
  PROVISION_STATEMENTS,
  type Sessions,
} from "./probe-query.ts";
import {
  byDeadline,
  DeadlinePassed,
  describeFailure,
  EVENTS_UNSEEN,
  errorCode,
  ignoreClosed,
  inTransaction,
  type LookingSession,
  lookBy,
  lookFromOutside,
  type MoreMs,
  makeWitness,
  PREPARED,
  pendingRestart,
  readSettings,
  requireTrust,
  type Session,
  UNKNOWN,
  warm,
  writeLittle,
} from "./probe-session.ts";
import { freeReplay } from "./replication/free-replay.ts";
import { TURNOVER_QUERY } from "./replication/list-buffers.ts";
import { LOGICAL_SLOTS_QUERY, MARK_STATEMENT } from "./replication/logical-slots-query.ts";
import { SLOTS_QUERY, slotStatement } from "./replication/slots-query.ts";
import { plainSession, superuserSession } from "./session-settings.ts";
import { readClientTrouble } from "./status/client-trouble.ts";
import { CROWD_QUERY, EVICT_QUERY } from "./status/crowd-query.ts";
import {
  areAllFaulty,
  DATABASES_QUERY,
  type DatabasesRow,
  parseDatabases,
  troublesIn,
} from "./status/database-trial.ts";
import { Glances } from "./status/glance.ts";
import { KEPT_MS, KeptSession } from "./status/kept-session.ts";
import { isLockTimeout, LOCK_QUERY, type LockRow, lockWaitOf } from "./status/lock-witness.ts";
import { withServersReadOnly } from "./status/read-only-query.ts";
import { HUNG_UP, LEAVE_LAST_QUERY, NO_PROCESS, refusalOf, whyFull } from "./status/refusals.ts";

export interface ProbeOptions {
  readonly socketDirectory: string;
  readonly port: number;
  readonly clock: Clock;
  /**
   * Returns the SCRAM verifier with which the replication role is created. If it is absent or returns null,
   * the role gets no password.
   */
  readonly memberVerifier?: () => string | null;
}

/** The extra time for finding out whether a lock is the cause, after a check has used up its own time. */
const WITNESS_MS = 1_000;

/** A wait for a lock whose catalog and holder are unknown. */
const UNSEEN_LOCK: LockWait = { catalog: null, holderPid: null };

/**
 * The SQL connections of a member to its local PostgreSQL, over the Unix socket.
 *
 * The driver never notices a backend that hangs. So every query has a deadline, and a connection that has
 * missed a deadline is normally discarded.
 */
export class Probe {
  readonly #options: ProbeOptions;
  readonly #logins: LoginFallbacks;
  readonly #glances: Glances;
  /** The long-lived session that runs the probe query. */
  #looking: LookingSession | null = null;
  /**
   * The one login that waits for a catalog lock to be released. A blocked login occupies a connection even
   * after the client has given up, so no other login is started while this one waits.
   */
  #waiting: postgres.Sql | null = null;
  /** The LSN that the server showed over the last replication connection that followed a failed check. */
  #witnessedLsn: number | null = null;
  /**
   * A session whose login has outlasted a deadline. It becomes the probe session once the login has
   * completed.
   */
  readonly #entering: KeptSession<LookingSession>;
  /**
   * The session that one check leaves for the next. It is retained if its login has not completed yet, if the
   * caller asked for that, or if each new connection would add a line to PostgreSQL's log.
   */
  readonly #checking: KeptSession<Session & { checks: number; isOnRequest?: boolean }>;
  /** The separate session for long work, so that a checkpoint does not block a probe. */
  #working: postgres.Sql | null = null;
  /** The primary's WAL flush LSN at the last check. */
  #flushedLsn: string | null = null;
  /** The server's major version. Null until the server has reported it. */
  #major: number | null = null;
  /** Identifies the server process that the last probe was meant for. */
  #instance: string | null = null;
  /** The names of the databases, as they were last listed. */
  #databases: readonly string[] = [];
  /**
   * Set once the server's shared memory is found to have been removed. It is remembered, because sessions
   * that need none of the lost parts can still log in.
   */
  #lostMemory: Refusal | null = null;
  /**
   * Set if applications could get no connection when the sessions were last counted. The superuser can still
   * log in, because it has reserved connections.
   */
  #full: Refusal | null = null;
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
    this.#glances = new Glances(options.clock);
    this.#entering = new KeptSession(options.clock);
    this.#checking = new KeptSession(options.clock);
  }

  /** What is known so far about how the superuser can log in. */
  get home(): SuperuserHome {
    return {
      database: this.#logins.database,
      major: this.#major,
      ...(this.#waiting === null ? {} : { isLocked: true }),
    };
  }

  get signs(): Signs | null {
    return this.#glances.signs;
  }

  /**
   * Probes the server once. It never rejects: if the server cannot be probed, the returned status gives the
   * reason.
   * @param instance identifies the running server process.
   * @param isAtRest if true, the last result may be reused as long as a cheap query shows no change.
   */
  async look(deadlineMs: number, instance = this.#instance, isAtRest = false): Promise<ProbedStatus> {
    this.#glances.signs = null;
    if (instance !== this.#instance) {
      // The new server may have another major version, and would then refuse sessions with settings that it
      // does not know.
      [this.#instance, this.#major, this.#lostMemory, this.#full] = [instance, null, null, null];
      [this.#hasSwitchedWal, this.#doubtedLsn] = [false, null];
      this.#dropLooking();
      this.#dropWaiting();
      void this.#entering.drop();
      this.#logins.noteNewServer();
    }
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    if (this.#waiting !== null && this.#looking === null) return this.#lookLockedOut(untilMs);
    try {
      const seen = await this.#lookOnce(untilMs, isAtRest);
      if (this.#looking?.last?.blocks_drop === true) await this.#leaveDatabase(this.#looking, untilMs);
      const doubtedLsn = this.#doubtedLsn;
      return seen.kind === "primary" && doubtedLsn !== null ? { ...seen, doubtedLsn } : seen;
    } catch (error) {
      if (isLockTimeout(error)) return this.#lookLockedOut(untilMs);
      // The probe session is retained, because no other session could replace it while logins are blocked.
      if (error instanceof DeadlinePassed && this.#waiting !== null)
        return describeFailure(error, deadlineMs);
      this.#dropLooking();
      if (error instanceof AllLoginsRefused) {
        const [outside, refusal] = [
          await lookFromOutside(this.#options, untilMs),
          await this.#refusal(untilMs),
        ];
        return { kind: "closed", detail: error.message, outside, ...(refusal === null ? {} : { refusal }) };
      }
      if (!STALE.has(errorCode(error))) return describeFailure(error, deadlineMs);
    }
    try {
      return await this.#lookOnce(untilMs);
    } catch (error) {
      this.#dropLooking();
      return describeFailure(error, deadlineMs);
    }
  }

  /**
   * Closes the member's sessions in a database that is being dropped. A script of `pg_dumpall --clean` drops
   * the database `postgres`, and PostgreSQL gives the sessions there five seconds to exit.
   */
  async #leaveDatabase({ sql }: LookingSession, untilMs: number): Promise<void> {
    this.#logins.avoidFirst();
    await this.#checking.drop();
    await this.#within(untilMs, sql.unsafe(LEAVE_DATABASE_QUERY));
    this.#dropLooking();
  }

  /**
   * Returns the status while a catalog lock blocks the probe query. A primary is probed over a replication
   * connection. A standby is reported as unresponsive, because its files show more than a replication
   * connection would.
   */
  async #lookLockedOut(untilMs: number): Promise<ProbedStatus> {
    const detail = "guacamole's health check is blocked by a lock on a system catalog";
    const outside =
      this.#looking?.last?.is_standby === true ? null : await lookFromOutside(this.#options, untilMs);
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
    const statements = [...PROVISION_STATEMENTS, ...(verifier === null ? [] : passwordStatements(verifier))];
    await this.#work(deadlineMs, true, (sql) => inTransaction(sql, statements));
    // Privileges on functions are granted in one database, so the next probe has to connect to that database.
    this.#dropLooking();
  }

  /**
   * Returns the SCRAM verifier that this server stores for the replication role. Rejects if the deadline
   * passes.
   */
  async storedVerifier(deadlineMs: number): Promise<string | null> {
    return (await this.#askRow<{ verifier: string | null }>(VERIFIER_QUERY, [], deadlineMs)).verifier;
  }

  /**
   * Sets the replication role's password to this verifier, if the role exists and has another one. Rejects if
   * the deadline passes.
   */
  async keepMemberPassword(verifier: string, deadlineMs: number): Promise<void> {
    if ((await this.#ask(OTHER_PASSWORD_QUERY, [verifier], deadlineMs)).length === 0) return;
    await this.#alone(deadlineMs, (sql) => inTransaction(sql, passwordStatements(verifier)));
  }

  /**
   * Writes a checkpoint, after which the control file shows the current timeline. Rejects if the deadline
   * passes.
   *
   * @param isBeforeStop if true, more checkpoints follow for as long as they shorten the shutdown.
   */
  async checkpoint(deadlineMs: number, isBeforeStop = false, moreMs?: MoreMs): Promise<void> {
    const write = async (sql: postgres.Sql) => {
      const once = () => sql.unsafe("CHECKPOINT");
      await (isBeforeStop ? checkpointUntilShort(once, this.#options.clock) : once());
    };
    await this.#work(deadlineMs, false, write, moreMs);
    this.#hasSwitchedWal = false;
  }

  /**
   * Starts a new WAL segment for the next checkpoint. It does so only once until a checkpoint succeeds,
   * because checkpoints that keep failing would otherwise fill the disk with segments. Rejects if the
   * deadline passes.
   */
  async switchWal(deadlineMs: number): Promise<void> {
    if (this.#hasSwitchedWal) return;
    await this.#alone(deadlineMs, async (sql) => {
      // `pg_switch_wal()` does nothing while the current segment is empty.
      await writeLittle(sql);
      const [row] = await sql.unsafe<{ lsn: string }[]>("SELECT (pg_switch_wal() - '0/0')::text AS lsn");
      this.#doubtedLsn = Number(row?.lsn) as Lsn;
    });
    this.#hasSwitchedWal = true;
  }

  /**
   * Resumes a paused WAL replay, or terminates the sessions that block it, one after the other. Rejects if
   * the deadline passes.
   */
  async freeReplay(deadlineMs: number, onEnded: (session: string | null) => void): Promise<void> {
    await this.#work(deadlineMs, true, (sql) => freeReplay(sql, this.#options.clock, onEnded));
  }

  /**
   * Terminates the sessions of clients on a primary that has become read-only. Rejects if the deadline
   * passes.
   * @param waiting what happens to sessions whose commits wait for a standby.
   * @returns the process ids of the spared sessions.
   */
  async endClients(waiting: "spared" | "ended", deadlineMs: number): Promise<readonly number[]> {
    const rows = await this.#ask<{ pid: number }>(
      END_CLIENTS_QUERY,
      [String(waiting === "ended")],
      deadlineMs,
    );
    return rows.map(({ pid }) => pid);
  }

  /**
   * Terminates the selected sessions. Rejects if the deadline passes.
   * @returns how many sessions were terminated.
   */
  async endSessionsOf(whom: Sessions, deadlineMs: number): Promise<number> {
    return this.#alone(deadlineMs, async (sql) => (await sql.unsafe(endSessionsQuery(whom))).length);
  }

  /**
   * Has the primary close its WAL segment for the archive, or write a checkpoint for new tablespaces. Rejects
   * if the deadline passes.
   * @param point the name of a restore point to create first.
   * @returns null if there was nothing to do.
   */
  prepare(what: Preparation, deadlineMs: number, point?: string): Promise<WalEnd | null> {
    return this.#alone(deadlineMs, (sql) => prepare(sql, what, point));
  }

  /** Runs `work` as the superuser in a new session. Unlike `#work`, it interrupts no other work. */
  #alone<T>(deadlineMs: number, work: (sql: postgres.Sql) => Promise<T>): Promise<T> {
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    return this.#logins.take(async (login) => {
      const sql = await this.#open(login, untilMs);
      try {
        return await this.#within(untilMs, work(sql));
      } finally {
        sql.end({ timeout: 0 }).catch(ignoreClosed);
      }
    }, true);
  }

  /** Lists the server's databases. Rejects if the deadline passes. */
  async databases(deadlineMs: number): Promise<DatabaseList> {
    const [row] = await this.#ask<DatabasesRow>(DATABASES_QUERY, [], deadlineMs);
    const list = parseDatabases(row);
    this.#databases = list.names;
    return list;
  }

  /**
   * Connects to the database, and returns the problems that applications would have there. Rejects if the
   * test shows nothing about the database, as when the server has no free connection.
   */
  async tryDatabase(database: string, deadlineMs: number): Promise<readonly DatabaseTrouble[]> {
    const [untilMs, instance] = [this.#options.clock.nowMs() + deadlineMs, this.#instance];
    const sql = await this.#open({ user: SUPERUSER, database }, untilMs);
    let isIn = false;
    try {
      // The statement needs a timeout, because a catalog may be locked, and a backend that waits for a lock
      // does not notice that its client has gone.
      await this.#within(untilMs, sql.unsafe(`SET statement_timeout = ${deadlineMs}`));
      isIn = true;
      return (await this.#within(untilMs, troublesIn(sql))).map((found) => ({ database, ...found }));
    } catch (error) {
      const refusal = refusalOf(error);
      if (refusal?.cause === "memory" && instance === this.#instance) this.#lostMemory = refusal;
      if (refusal?.cause !== "fault" || isIn) throw error;
      return [{ database, kind: "login", name: "", why: refusal.why }];
    } finally {
      sql.end({ timeout: 0 }).catch(ignoreClosed);
    }
  }

  /**
   * Returns why applications cannot log in, or null if they can. A `fault` may be limited to the databases
   * that the member uses, so it is reported only if some of the applications' databases have it too.
   */
  async #refusal(untilMs: number): Promise<Refusal | null> {
    const told = this.#logins.refusal;
    if (told?.cause === "memory") this.#lostMemory = told;
    if (this.#lostMemory !== null || told?.cause !== "fault") return this.#lostMemory ?? told ?? this.#full;
    return (await areAllFaulty(this.#options, this.#databases, untilMs)) ? told : null;
  }

  /** Returns who occupies the server's WAL senders and connections. Rejects if the deadline passes. */
  crowd(deadlineMs: number): Promise<Crowd> {
    return this.#askRow(CROWD_QUERY, [], deadlineMs);
  }

  /**
   * Returns the sum of the blocks that were read and the rows that were written. Rejects if the deadline
   * passes.
   */
  async turnover(deadlineMs: number): Promise<number> {
    return (await this.#askRow<{ turnover: number }>(TURNOVER_QUERY, [], deadlineMs)).turnover;
  }

  /** Reads what the server's configuration says about `wal_keep_size`. */
  keepSettings(deadlineMs: number): Promise<KeepSettings> {
    return this.#askRow(KEEP_QUERY, [], deadlineMs);
  }

  async #askRow<Row>(text: string, parameters: readonly string[], deadlineMs: number): Promise<Row> {
    const [row] = await this.#ask<Row>(text, parameters, deadlineMs);
    if (row === undefined) throw new Error("a query for one row answers with none");
    return row;
  }

  /**
   * Terminates a WAL sender or an idle session. Returns false if the process is neither. Rejects if the
   * deadline passes.
   */
  async evict(pid: number, deadlineMs: number): Promise<boolean> {
    return (await this.#ask(EVICT_QUERY, [String(pid)], deadlineMs)).length > 0;
  }

  /**
   * Returns the status of the WAL archiver, or null if nothing is archived on this server. Rejects if the
   * deadline passes.
   */
  async archiver(deadlineMs: number): Promise<ArchiverRow | null> {
    const [row = null] = await this.#ask<ArchiverRow>(ARCHIVER_QUERY, [], deadlineMs);
    return row;
  }

  /**
   * Returns the replication slots with these names, and the slots that retain WAL for members. Rejects if the
   * deadline passes.
   */
  slots(names: readonly string[], deadlineMs: number): Promise<SeenSlots> {
    return this.#askRow(SLOTS_QUERY, [JSON.stringify(names), RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /** Returns the replication slots whatever their names are. Rejects if the deadline passes. */
  async allSlots(deadlineMs: number): Promise<SeenSlots["slots"]> {
    const [row] = await this.#ask<SeenSlots>(SLOTS_QUERY, ["[]", ""], deadlineMs);
    return row?.slots ?? [];
  }

  /** Creates, drops or advances a replication slot. Rejects with PostgreSQL's message. */
  async changeSlot(step: SlotStep, deadlineMs: number): Promise<void> {
    const [text, ...parameters] = slotStatement(step);
    await this.#alone(deadlineMs, (sql) => sql.unsafe(text, parameters));
  }

  /**
   * Returns the logical replication slots, and the physical slots of members. Rejects if the deadline passes.
   */
  async logicalSlots(deadlineMs: number): Promise<SeenLogicalSlots> {
    return this.#askRow(LOGICAL_SLOTS_QUERY, [MEMBER_SLOT_PREFIX, RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /**
   * Writes the list of running transactions into the WAL, with `pg_log_standby_snapshot()`. Rejects with
   * PostgreSQL's message.
   */
  async markTransactions(deadlineMs: number): Promise<void> {
    await this.#alone(deadlineMs, (sql) => sql.unsafe(MARK_STATEMENT));
  }

  /**
   * Runs one query as the superuser. It uses the probe session if that is an ordinary session of the
   * superuser, and a new session otherwise.
   */
  async #ask<Row>(text: string, parameters: readonly string[], deadlineMs: number): Promise<readonly Row[]> {
    const ask = (sql: postgres.Sql): Promise<readonly Row[]> =>
      sql.unsafe<Row[]>(text, [...parameters], PREPARED);
    requireEntry(this.home);
    const standing = this.#looking;
    if (standing?.login.user !== SUPERUSER || standing.login.isWalSender === true)
      return this.#alone(deadlineMs, ask);
    return this.#within(this.#options.clock.nowMs() + deadlineMs, ask(standing.sql));
  }

  /**
   * Opens a separate connection as a client would, and runs the tests that `question` asks for. It never
   * rejects.
   *
   * A server that answers with an error does not hang, so an error is no failure, although it may be reported
   * as a refusal. A wait for a lock is no failure either.
   */
  async check(question: CheckQuestion, deadlineMs: number): Promise<CheckResult> {
    const { clock } = this.#options;
    const untilMs = clock.nowMs() + deadlineMs;
    if (this.#waiting !== null) {
      const excused = await this.#excuse(question, untilMs);
      if (excused !== null) return excused;
      if (this.#waiting !== null)
        return { connection: "failed", write: "unknown", detail: "a new connection timed out" };
    }
    const checked = await this.#checkAnew(question, untilMs);
    if (checked.connection !== "failed" && checked.write !== "failed") {
      this.#witnessedLsn = null;
      if (checked.isAdmitted === true) this.#glances.noteLogin();
      // An error is ignored here, because the next probe reports its cause.
      if ((question.withParameters || question.isAfterWal === true) && this.#looking !== null)
        await warm(this.#options.clock, this.#looking, untilMs).catch(ignoreClosed);
      return checked;
    }
    const instance = this.#instance;
    const excused = await this.#excuse(question, clock.nowMs() + WITNESS_MS, checked.write === "failed");
    if (excused !== null && instance === this.#instance) this.#beginWaiting();
    return excused ?? checked;
  }

  /**
   * Finds out over a second connection whether a catalog lock explains a failed check. It uses the probe
   * session, which also does the test write. If there is no suitable probe session, it uses a replication
   * connection.
   *
   * @returns the result to report instead of the failure. Null if nothing shows that the server works and is
   * only blocked by a lock.
   */
  async #excuse(
    { isPrimary, freesLogins }: CheckQuestion,
    untilMs: number,
    isOfWrite = false,
  ): Promise<CheckResult | null> {
    const standing = this.#looking;
    if (standing?.catalogNames === undefined) {
      const before = this.#witnessedLsn;
      this.#witnessedLsn = (await lookFromOutside(this.#options, untilMs))?.lsn ?? null;
      // A failed test write is excused only if the LSN has advanced, which shows that other writes succeed.
      const isReached =
        this.#witnessedLsn !== null && (!isOfWrite || this.#witnessedLsn > (before ?? Infinity));
      return isReached ? { ...UNKNOWN, lockWait: UNSEEN_LOCK } : null;
    }
    try {
      const ask = (isWriting: boolean, isEnding = false) =>
        this.#within(untilMs, standing.sql.unsafe<LockRow[]>(LOCK_QUERY, [isWriting, isEnding], PREPARED));
      const [row] = await ask(false, freesLogins);
      const lockWait = row === undefined ? null : lockWaitOf(row, standing.catalogNames);
      if (lockWait === null) {
        this.#dropWaiting();
        return null;
      }
      // The test write is still needed, because the holder of the lock may itself hang in a write.
      if (isPrimary) await ask(true);
      const ended = row?.is_ended === true && row.holder !== null ? { endedPid: row.holder } : {};
      return { ...UNKNOWN, write: isPrimary ? "works" : "unknown", lockWait, ...ended };
    } catch (error) {
      return isLockTimeout(error) ? { ...UNKNOWN, lockWait: UNSEEN_LOCK } : null;
    }
  }

  /** Starts the one login that waits for the catalog lock, unless it is waiting already. */
  #beginWaiting(): void {
    if (this.#waiting !== null) return;
    const place = { ...this.#options, user: SUPERUSER, database: this.#logins.database };
    const sql = openSession(place, {
      idleTimeout: 5,
      isPatient: true,
      settings: superuserSession(this.#major),
    });
    this.#waiting = sql;
    const end = (): void => {
      if (this.#waiting === sql) this.#dropWaiting();
    };
    sql.unsafe(CHECK_QUERY).then(end, end);
  }

  #dropWaiting(): void {
    this.#waiting?.end({ timeout: 0 }).catch(ignoreClosed);
    this.#waiting = null;
  }

  async #checkAnew(question: CheckQuestion, untilMs: number): Promise<CheckResult> {
    try {
      const checked = await this.#logins.take((login) => this.#checkBy(login, question, untilMs));
      return { ...checked, entry: this.#logins.problem, refusal: await this.#refusal(untilMs) };
    } catch (error) {
      if (error instanceof AllLoginsRefused)
        return { ...UNKNOWN, entry: this.#logins.problem, refusal: await this.#refusal(untilMs) };
      // A smart shutdown waits for all sessions, so guacamole's sessions exit once they are the last. If that
      // query fails, the next check tries again.
      if (refusalOf(error)?.cause === "stopping" && this.#looking !== null)
        await this.#within(untilMs, this.#looking.sql.unsafe(LEAVE_LAST_QUERY)).catch(ignoreClosed);
      if (NOT_ACCEPTING.has(errorCode(error)) || error instanceof postgres.PostgresError)
        return { ...UNKNOWN, refusal: refusalOf(error) };
      if (HUNG_UP.has(errorCode(error))) return { ...UNKNOWN, refusal: NO_PROCESS };
      return { connection: "failed", write: "unknown", detail: `connecting failed: ${messageOf(error)}` };
    }
  }

  /**
   * Runs the check with one login. Rejects if no connection can be made, or if the connection cannot show
   * anything about the server.
   */
  async #checkBy(login: Login, question: CheckQuestion, untilMs: number): Promise<CheckResult> {
    const open = async () => {
      const lasting = { idleTimeout: 2 * (KEPT_MS / 1_000), isPatient: true } as const;
      return { login, sql: await this.#open(login, untilMs, lasting, withServersReadOnly), checks: 0 };
    };
    const { keepsSession } = question;
    const session = await this.#checking.take(
      login,
      open,
      (kept) => !kept.isOnRequest || keepsSession === "any",
    );
    const { sql } = session;
    const isNew = session.checks === 0;
    let isKept = false;
    try {
      const [row] = await this.#within(untilMs, sql.unsafe<CheckRow[]>(CHECK_QUERY));
      session.checks += 1;
      requireTrust(login, row);
      if (question.withParameters || this.#full !== null)
        this.#full = await this.#within(untilMs, whyFull(sql));
      const checked = await this.#checkFurther(sql, row, login, question, untilMs);
      session.isOnRequest = !row.is_logged;
      isKept =
        (row.is_logged || keepsSession !== undefined) &&
        mayStand(login.database) &&
        checked.write !== "failed";
      return isNew ? { ...checked, isAdmitted: true } : checked;
    } catch (error) {
      isKept = error instanceof DeadlinePassed && session.checks === 0 && mayStand(login.database);
      throw error;
    } finally {
      if (isKept) this.#checking.keep(session);
      // The session is closed with a delay, so that a query that waits for a lock is still there when
      // `#excuse` searches for it.
      else sql.end({ timeout: WITNESS_MS / 1_000 }).catch(ignoreClosed);
    }
  }

  /**
   * Runs the tests that follow a successful login: the test write, and the queries for the clients' problems
   * and for pending restarts.
   */
  async #checkFurther(
    sql: postgres.Sql,
    { lsn }: CheckRow,
    login: Login,
    { isPrimary, withParameters, withClients, writes }: CheckQuestion,
    untilMs: number,
  ): Promise<CheckResult> {
    let clients: Pick<CheckResult, "clients"> = {};
    try {
      if (isPrimary && lsn !== "") {
        const isIdle = lsn === this.#flushedLsn;
        this.#flushedLsn = lsn;
        if (writes ?? isIdle) await this.#within(untilMs, writeLittle(sql));
        if (withClients) clients = { clients: await this.#within(untilMs, readClientTrouble(sql)) };
      }
    } catch (error) {
      if (error instanceof postgres.PostgresError) return { ...UNKNOWN, connection: "works" };
      return { connection: "works", write: "failed", detail: `a WAL write failed: ${messageOf(error)}` };
    }
    const write = isPrimary ? "works" : "unknown";
    const isAsked = withParameters && login.isWalSender !== true;
    const pending = isAsked ? await pendingRestart(this.#options.clock, sql, untilMs) : {};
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
  ): Promise<Omit<ServerSettings, "takenOut">> {
    requireEntry(this.home);
    return readSettings(this.#options, this.home, names, this.#options.clock.nowMs() + deadlineMs);
  }

  async close(): Promise<void> {
    const open = [this.#looking?.sql, this.#working, this.#waiting];
    this.#waiting = null;
    this.#looking = null;
    this.#working = null;
    const kept = [this.#entering.drop(), this.#checking.drop()];
    await Promise.all([...kept, ...open.map((sql) => sql?.end({ timeout: 0 }))]);
  }

  async #lookOnce(untilMs: number, isAtRest = false): Promise<ProbedServer> {
    const standing = this.#looking;
    if (standing !== null && !this.#logins.isBetterThan(standing.login)) {
      try {
        if (isAtRest && standing.catalogNames !== undefined)
          return await this.#glances.look(standing, untilMs);
        return await lookBy(this.#options.clock, standing, untilMs);
      } catch (error) {
        // The role or the database may have been changed since this session logged in, and another login may
        // still work.
        if (!(error instanceof postgres.PostgresError || error instanceof LacksPrivilege)) throw error;
        if (STALE.has(errorCode(error)) || isLockTimeout(error)) throw error;
      }
    }
    return this.#logins.take(async (login) => {
      const open = () => this.#open(login, untilMs, { idleTimeout: 0, isPatient: true });
      const session = await this.#entering.take(login, async () => ({ login, sql: await open() }));
      try {
        const isWitness = mayStand(login.database) && login.user === SUPERUSER && login.isWalSender !== true;
        if (isWitness) await makeWitness(this.#options.clock, session, untilMs);
        const seen = await lookBy(this.#options.clock, session, untilMs);
        this.#dropLooking();
        if (mayStand(login.database)) this.#looking = session;
        else session.sql.end({ timeout: 0 }).catch(ignoreClosed);
        return seen;
      } catch (error) {
        if (error instanceof DeadlinePassed && mayStand(login.database)) this.#entering.keep(session);
        else session.sql.end({ timeout: 0 }).catch(ignoreClosed);
        throw error;
      }
    });
  }

  /**
   * Runs long work in a separate session, and first closes the session of any earlier work. It is meant for
   * the member's main loop, which does one thing at a time.
   */
  async #work(
    deadlineMs: number,
    needsSuperuser: boolean,
    work: (sql: postgres.Sql) => Promise<void>,
    moreMs?: MoreMs,
  ): Promise<void> {
    const untilMs = this.#options.clock.nowMs() + deadlineMs;
    await this.#logins.take(async (login) => {
      const sql = await this.#open(login, untilMs);
      this.#working?.end({ timeout: 0 }).catch(ignoreClosed);
      this.#working = sql;
      try {
        await byDeadline(this.#options.clock, untilMs, work(sql), moreMs);
      } finally {
        if (this.#working === sql) this.#working = null;
        sql.end({ timeout: 0 }).catch(ignoreClosed);
      }
    }, needsSuperuser);
  }

  #within<T>(untilMs: number, work: Promise<T>): Promise<T> {
    return byDeadline(this.#options.clock, untilMs, work);
  }

  #dropLooking(): void {
    this.#looking?.sql.end({ timeout: 0 }).catch(ignoreClosed);
    this.#looking = null;
  }

  /**
   * Opens a session with the settings that suit the server's major version. If the version is not known yet,
   * a first connection finds it out. Rejects with that connection's error if the server did not report its
   * version.
   */
  async #open(
    login: Login,
    untilMs: number,
    life: Pick<SessionOptions, "idleTimeout" | "isPatient"> = { idleTimeout: 5 },
    adapt = (settings: Readonly<Record<string, string>>) => settings,
  ): Promise<postgres.Sql> {
    requireEntry(this.home);
    const place = { ...this.#options, ...login };
    const protocol: Readonly<Record<string, string>> =
      login.isWalSender === true ? { replication: "database" } : {};
    const settingsFor = login.user === SUPERUSER ? superuserSession : plainSession;
    const onMajor = (major: number): void => {
      this.#major = major;
    };
    const open = () =>
      openSession(place, {
        settings: { ...adapt(settingsFor(this.#major)), ...EVENTS_UNSEEN[login.user], ...protocol },
        ...life,
        onMajor,
      });
    if (this.#major !== null) return open();
    const first = open();
    try {
      await this.#within(untilMs, first.unsafe("SELECT"));
    } catch (error) {
      // Once the version is known the error is ignored, because the settings for that version may turn off
      // whatever refused the login.
      if (this.#major === null) throw error;
    } finally {
      // The connection is closed with a delay, so that a slow login still reports the major version for the
      // next session.
      first.end({ timeout: KEPT_MS / 1_000 }).catch(ignoreClosed);
    }
    return open();
  }
}
