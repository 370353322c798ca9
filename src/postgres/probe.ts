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
  /** The verifier that the members' role is created with. Absent or null: none. */
  readonly memberVerifier?: () => string | null;
}

/** After a check has used up its time, a second witness gets so much more. */
const WITNESS_MS = 1_000;

const UNSEEN_LOCK: LockWait = { catalog: null, holderPid: null };

/**
 * The SQL connection of a member to its own PostgreSQL, over the Unix socket.
 *
 * The driver never notices a backend that hangs: every query has a deadline here, and after one passed the connection is
 * thrown away.
 */
export class Probe {
  readonly #options: ProbeOptions;
  readonly #logins: LoginFallbacks;
  readonly #glances: Glances;
  #looking: LookingSession | null = null;
  /** A login that waits for a lock keeps its connection, also if we give it up. So this one waits for all, and no other is begun meanwhile. */
  #waiting: postgres.Sql | null = null;
  /** How much WAL the last replication connection showed. */
  #witnessedLsn: number | null = null;
  /** Not in yet, and to become the one that looks. */
  readonly #entering: KeptSession<LookingSession>;
  /** Not in yet, or kept on request, or each new connection would be a line in a log. */
  readonly #checking: KeptSession<Session & { checks: number; isOnRequest?: boolean }>;
  /** For what takes long: a checkpoint must not stand in the way of a look. */
  #working: postgres.Sql | null = null;
  /** Where WAL ended at the last check. */
  #flushedLsn: string | null = null;
  /** Null: no server has said it yet. */
  #major: number | null = null;
  #instance: string | null = null;
  /** As they were listed last. */
  #databases: readonly string[] = [];
  /** This server's shared memory is gone. Sessions that need none of the lost parts still get in. */
  #lostMemory: Refusal | null = null;
  /** Applications get no connection, as of the last count. The superuser has some reserved. */
  #full: Refusal | null = null;
  /** A new WAL segment was begun, and no checkpoint has succeeded since. */
  #hasSwitchedWal = false;
  /** As in `PrimaryStatus`. */
  #doubtedLsn: Lsn | null = null;

  constructor(options: ProbeOptions) {
    this.#options = options;
    this.#logins = new LoginFallbacks(options.clock);
    this.#glances = new Glances(options.clock);
    this.#entering = new KeptSession(options.clock);
    this.#checking = new KeptSession(options.clock);
  }

  /** As far as it is known. */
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

  /** Looks once at the server that `instance` names. Never rejects: what cannot be seen is said with its reason. */
  async look(deadlineMs: number, instance = this.#instance, isAtRest = false): Promise<ProbedStatus> {
    this.#glances.signs = null;
    if (instance !== this.#instance) {
      // It may be of another major, and would refuse sessions with settings that it does not have.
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
      // While logins wait, no other session could take its place.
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

  /** A script of `pg_dumpall --clean` drops the database `postgres`, and PostgreSQL gives its sessions five seconds to leave. */
  async #leaveDatabase({ sql }: LookingSession, untilMs: number): Promise<void> {
    this.#logins.avoidFirst();
    await this.#checking.drop();
    await this.#within(untilMs, sql.unsafe(LEAVE_DATABASE_QUERY));
    this.#dropLooking();
  }

  /** A lock keeps the member from looking by SQL. A standby's files tell more than a replication connection does. */
  async #lookLockedOut(untilMs: number): Promise<ProbedStatus> {
    const detail = "guacamole's health check is blocked by a lock on a system catalog";
    const outside =
      this.#looking?.last?.is_standby === true ? null : await lookFromOutside(this.#options, untilMs);
    return outside?.isStandby === false
      ? { kind: "closed", detail, outside }
      : { kind: "unresponsive", detail };
  }

  /** Makes the role that members replicate and rewind with. Again is harmless. Rejects if it could not be done in time. */
  async provision(deadlineMs: number): Promise<void> {
    const verifier = this.#options.memberVerifier?.() ?? null;
    const statements = [...PROVISION_STATEMENTS, ...(verifier === null ? [] : passwordStatements(verifier))];
    await this.#work(deadlineMs, true, (sql) => inTransaction(sql, statements));
    // Functions are granted in one database: the next look is to be at that one.
    this.#dropLooking();
  }

  /** What the members' role has in this server's data. Rejects if it took too long. */
  async storedVerifier(deadlineMs: number): Promise<string | null> {
    return (await this.#askRow<{ verifier: string | null }>(VERIFIER_QUERY, [], deadlineMs)).verifier;
  }

  /** Gives the members' role this verifier, if it exists with another. Rejects if it took too long. */
  async keepMemberPassword(verifier: string, deadlineMs: number): Promise<void> {
    if ((await this.#ask(OTHER_PASSWORD_QUERY, [verifier], deadlineMs)).length === 0) return;
    await this.#alone(deadlineMs, (sql) => inTransaction(sql, passwordStatements(verifier)));
  }

  /**
   * Writes a checkpoint: from then on the control file shows the present timeline. Rejects if it took too long.
   *
   * @param isBeforeStop more follow while they shorten the shutdown.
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
   * Begins a new WAL segment for the next checkpoint. It does so once, because checkpoints that keep failing would fill the disk with
   * segments. Rejects if it took too long.
   */
  async switchWal(deadlineMs: number): Promise<void> {
    if (this.#hasSwitchedWal) return;
    await this.#alone(deadlineMs, async (sql) => {
      // PostgreSQL does not leave a segment that is empty.
      await writeLittle(sql);
      const [row] = await sql.unsafe<{ lsn: string }[]>("SELECT (pg_switch_wal() - '0/0')::text AS lsn");
      this.#doubtedLsn = Number(row?.lsn) as Lsn;
    });
    this.#hasSwitchedWal = true;
  }

  /** Ends a pause of replay, or the sessions that it waits for, one after the other. Rejects if that took too long. */
  async freeReplay(deadlineMs: number, onEnded: (session: string | null) => void): Promise<void> {
    await this.#work(deadlineMs, true, (sql) => freeReplay(sql, this.#options.clock, onEnded));
  }

  /** As in `ProbePort`. Rejects if it took too long. */
  async endClients(waiting: "spared" | "ended", deadlineMs: number): Promise<readonly number[]> {
    const rows = await this.#ask<{ pid: number }>(
      END_CLIENTS_QUERY,
      [String(waiting === "ended")],
      deadlineMs,
    );
    return rows.map(({ pid }) => pid);
  }

  /** Ends these sessions. Rejects if it took too long. @returns how many there were. */
  async endSessionsOf(whom: Sessions, deadlineMs: number): Promise<number> {
    return this.#alone(deadlineMs, async (sql) => (await sql.unsafe(endSessionsQuery(whom))).length);
  }

  /** Rejects if it took too long. */
  prepare(what: Preparation, deadlineMs: number, point?: string): Promise<WalEnd | null> {
    return this.#alone(deadlineMs, (sql) => prepare(sql, what, point));
  }

  /** As superuser, in a session of its own: it must end no other work. */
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

  /** Rejects if it took too long. */
  async databases(deadlineMs: number): Promise<DatabaseList> {
    const [row] = await this.#ask<DatabasesRow>(DATABASES_QUERY, [], deadlineMs);
    const list = parseDatabases(row);
    this.#databases = list.names;
    return list;
  }

  /** What applications would meet in this database. Rejects if nothing was learnt, as of a server that is full. */
  async tryDatabase(database: string, deadlineMs: number): Promise<readonly DatabaseTrouble[]> {
    const [untilMs, instance] = [this.#options.clock.nowMs() + deadlineMs, this.#instance];
    const sql = await this.#open({ user: SUPERUSER, database }, untilMs);
    let isIn = false;
    try {
      // A catalog may be locked, and a session that waits does not notice that its client has gone.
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

  /** Why applications do not get in. The databases that the member uses may be the only ones with a fault, so some of theirs are tried. */
  async #refusal(untilMs: number): Promise<Refusal | null> {
    const told = this.#logins.refusal;
    if (told?.cause === "memory") this.#lostMemory = told;
    if (this.#lostMemory !== null || told?.cause !== "fault") return this.#lostMemory ?? told ?? this.#full;
    return (await areAllFaulty(this.#options, this.#databases, untilMs)) ? told : null;
  }

  /** Who has the WAL senders and connections. Rejects if it took too long. */
  crowd(deadlineMs: number): Promise<Crowd> {
    return this.#askRow(CROWD_QUERY, [], deadlineMs);
  }

  /** Counts the blocks that were read and the rows that were written. Rejects if it took too long. */
  async turnover(deadlineMs: number): Promise<number> {
    return (await this.#askRow<{ turnover: number }>(TURNOVER_QUERY, [], deadlineMs)).turnover;
  }

  keepSettings(deadlineMs: number): Promise<KeepSettings> {
    return this.#askRow(KEEP_QUERY, [], deadlineMs);
  }

  async #askRow<Row>(text: string, parameters: readonly string[], deadlineMs: number): Promise<Row> {
    const [row] = await this.#ask<Row>(text, parameters, deadlineMs);
    if (row === undefined) throw new Error("a query for one row answers with none");
    return row;
  }

  /** Ends a WAL sender or an idle session. False: it is neither. Rejects if it took too long. */
  async evict(pid: number, deadlineMs: number): Promise<boolean> {
    return (await this.#ask(EVICT_QUERY, [String(pid)], deadlineMs)).length > 0;
  }

  /** What the archiver says. Null: nothing is archived here. Rejects if it took too long. */
  async archiver(deadlineMs: number): Promise<ArchiverRow | null> {
    const [row = null] = await this.#ask<ArchiverRow>(ARCHIVER_QUERY, [], deadlineMs);
    return row;
  }

  /** The replication slots with these names, and those that keep WAL for members. Rejects if it took too long. */
  slots(names: readonly string[], deadlineMs: number): Promise<SeenSlots> {
    return this.#askRow(SLOTS_QUERY, [JSON.stringify(names), RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /** Rejects if it took too long. */
  async allSlots(deadlineMs: number): Promise<SeenSlots["slots"]> {
    const [row] = await this.#ask<SeenSlots>(SLOTS_QUERY, ["[]", ""], deadlineMs);
    return row?.slots ?? [];
  }

  /** Creates, drops or moves on a replication slot. Rejects with PostgreSQL's message. */
  async changeSlot(step: SlotStep, deadlineMs: number): Promise<void> {
    const [text, ...parameters] = slotStatement(step);
    await this.#alone(deadlineMs, (sql) => sql.unsafe(text, parameters));
  }

  /** Logical replication slots, and the physical ones of members. Rejects if it took too long. */
  async logicalSlots(deadlineMs: number): Promise<SeenLogicalSlots> {
    return this.#askRow(LOGICAL_SLOTS_QUERY, [MEMBER_SLOT_PREFIX, RETENTION_SLOT_PREFIX], deadlineMs);
  }

  /** Writes the running transactions into WAL. Rejects with PostgreSQL's message. */
  async markTransactions(deadlineMs: number): Promise<void> {
    await this.#alone(deadlineMs, (sql) => sql.unsafe(MARK_STATEMENT));
  }

  /** One query as superuser, on the connection that looks if it can be. */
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
   * Opens a connection of its own, as a client does, and asks the question. Never rejects. A server that answers with an error does not
   * hang: that is no failure, but may be a refusal. Nor is a wait for a lock a failure.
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
      // If that fails, the next look tells why.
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
   * Asks a second witness: the standing session, which also makes the test write, or without one a replication connection. Null: none shows
   * that the server works and a lock is in the way.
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
      // Only other writes excuse a write.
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
      // The holder of the lock may itself hang in a write.
      if (isPrimary) await ask(true);
      const ended = row?.is_ended === true && row.holder !== null ? { endedPid: row.holder } : {};
      return { ...UNKNOWN, write: isPrimary ? "works" : "unknown", lockWait, ...ended };
    } catch (error) {
      return isLockTimeout(error) ? { ...UNKNOWN, lockWait: UNSEEN_LOCK } : null;
    }
  }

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
      // If that fails, the next check tries again.
      if (refusalOf(error)?.cause === "stopping" && this.#looking !== null)
        await this.#within(untilMs, this.#looking.sql.unsafe(LEAVE_LAST_QUERY)).catch(ignoreClosed);
      if (NOT_ACCEPTING.has(errorCode(error)) || error instanceof postgres.PostgresError)
        return { ...UNKNOWN, refusal: refusalOf(error) };
      if (HUNG_UP.has(errorCode(error))) return { ...UNKNOWN, refusal: NO_PROCESS };
      return { connection: "failed", write: "unknown", detail: `connecting failed: ${messageOf(error)}` };
    }
  }

  /** Rejects where there is no connection, or nothing to be learnt by it. */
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
      // A query that waits for a lock stays until the witness has seen it.
      else sql.end({ timeout: WITNESS_MS / 1_000 }).catch(ignoreClosed);
    }
  }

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
   * What the server says of its parameters: of `names` (in lower case; null: of all), and of whatever is not as PostgreSQL has
   * it by itself. Rejects if it does not answer in time.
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
        // Whatever was changed since it came in: another login may still work.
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

  /** For the member's own loop, which does one thing at a time: it ends the work before it. */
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

  /** A session of ours, once it is known what the server takes. Rejects with what it says where it says nothing else. */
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
      // What refuses us may be what the newer settings turn off.
      if (this.#major === null) throw error;
    } finally {
      // A slow login still tells the major, for the next session.
      first.end({ timeout: KEPT_MS / 1_000 }).catch(ignoreClosed);
    }
    return open();
  }
}
