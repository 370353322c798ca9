/**
 * Checks what a probe over an existing connection cannot show: whether PostgreSQL accepts a *new* connection,
 * and whether it can still write WAL.
 *
 * The checks run beside the member's loop, because a check that hangs must not delay a pledge. They run once
 * a second. On an idle host, `RestingChecks` decides when a check is due.
 */

import type { Clock } from "../../base/clock.ts";
import { type Lsn, mayBeInsideRecord } from "../../base/lsn.ts";
import {
  type Checks,
  type DiskStatus,
  isOpen,
  type MemberStatus,
  type PostgresStatus,
  type PostmasterState,
  type StandbyStatus,
  servedAs,
} from "../../cluster/observation.ts";
import type { CheckQuestion, CheckResult, Signs } from "../../cluster/probed-server.ts";
import type { LockWait } from "../../cluster/status/obstacles.ts";
import type { LastingRefusal, Refusal } from "../../cluster/status/refusal.ts";
import type { ProbePort } from "../ports.ts";
import { HindranceWatch } from "./hindrance-watch.ts";
import { Reread } from "./reread.ts";

const CHECK_MS = 1_000;
const CHECK_DEADLINE_MS = 1_000;
/**
 * The deadline of a check after a failed one. A failover starts after the sum of both deadlines. Only a
 * server that hangs takes that long, not a busy one.
 */
const SECOND_DEADLINE_MS = 3_000;
/**
 * The member's loop runs at least every two seconds. A gap longer than this limit means that this process was
 * paused, and nobody has observed PostgreSQL meanwhile.
 */
const PAUSED_MS = 3_000;
/** An asynchronous commit has reached the disk after this time. */
const FLUSHED_MS = 1_000;
/**
 * How long replay must make no progress to be reported as stuck. A single record, such as the copy of a
 * database, can take seconds even on a healthy disk.
 */
const REPLAY_STUCK_MS = 15_000;
/**
 * Only one in this number of checks asks which parameters await a restart, because that reads every
 * parameter.
 */
const CHECKS_PER_PENDING = 4;

/** An idle server gets a test login at least once in this number of probes. */
const LOOKS_PER_LOGIN = { primary: 4, standby: 8 };
/**
 * The interval at which an idle server's parameters are read if nothing has changed. Reading all parameters
 * costs as much as two more logins.
 */
const PARAMETERS_MS = 300_000;
/**
 * The same interval on a primary that archives. It is shorter, because an archiver that hangs changes no
 * indicator.
 */
const ARCHIVE_MS = 30_000;

interface RestingLook {
  readonly isPrimary: boolean;
  readonly signs: Signs;
  /**
   * True if the last reading of the parameters gave a warning. The figures in such a warning change with the
   * WAL.
   */
  readonly isWarning: boolean;
  readonly paceMs: number;
}

/**
 * The running server's latest answers, for the member's status. Each field is absent if there is nothing to
 * report, or if the server has not been asked yet.
 */
type Told = Pick<
  MemberStatus,
  "pendingRestart" | "limits" | "idleSlots" | "lostSlots" | "readOnly" | "archiveFailure" | "entry"
>;

/** The callbacks for resolving a deadlock on a primary whose logins wait for a lock. */
export interface LoginLocks {
  readonly isStandbyKeptOut: () => boolean;
  readonly onEnded: (pid: number) => void;
}

/** Further facts that the member knows at a probe. */
export interface Circumstances {
  /** The probe interval of an idle member. Null if the member is not idle. */
  readonly restingMs: number | null;
  /**
   * True if the primary refuses sessions. Only then does the status report when a standby has last accepted a
   * session.
   */
  readonly isPrimaryRefusing: boolean;
  /**
   * True if a change of primary has just started. Writes wait for the next primary, and a test login would
   * only delay it.
   */
  readonly isPaused?: boolean;
  /** The member's disks, if it is the appointed primary. Absent on any other member. */
  readonly primaryDisks?: readonly DiskStatus[];
}

export class HealthChecks {
  readonly #resting = new RestingChecks();
  readonly #hindrance = new HindranceWatch();
  readonly #probe: ProbePort;
  readonly #clock: Clock;
  readonly #onNews: () => void;
  readonly #locks: LoginLocks | null;
  #isAsking = false;
  #wasUp = false;
  #consideredAtMs = Number.POSITIVE_INFINITY;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  #connectionFailingSinceMs: number | null = null;
  #writeFailingSinceMs: number | null = null;
  #stoppedSinceMs: number | null = null;
  #detail: string | null = null;
  #lockWait: LockWait | undefined;
  /** The latest value of each field of the checks' results. */
  #answers: Partial<CheckResult> = {};
  #refusing: (Omit<LastingRefusal, "forMs"> & { readonly sinceMs: number }) | null = null;
  #admitted: { readonly atMs: number; readonly replayedLsn: Lsn } | null = null;
  #replayStill: { readonly lsn: Lsn; readonly sinceMs: number } | null = null;
  /** Identifies the server that is being checked. The results of an earlier server do not apply to it. */
  #instance: string | null = null;
  #checkCount = 0;
  /**
   * How many of the next checks must read the parameters. After a reload that is more than one, because
   * PostgreSQL takes a moment to read its files.
   */
  #parametersOwed = 0;

  /** @param onNews is called when something starts to fail, or works again. */
  constructor(probe: ProbePort, clock: Clock, onNews: () => void, locks: LoginLocks | null = null) {
    this.#locks = locks;
    this.#probe = probe;
    this.#clock = clock;
    this.#onNews = onNews;
  }

  get told(): Told {
    const {
      pendingRestart = [],
      limits,
      idleSlots = [],
      lostSlots = [],
      readOnly = null,
      archiveFailure = null,
      entry = null,
    } = this.#answers;
    return {
      ...(idleSlots.length === 0 ? {} : { idleSlots }),
      ...(lostSlots.length === 0 ? {} : { lostSlots }),
      ...(readOnly === null ? {} : { readOnly }),
      ...(archiveFailure === null ? {} : { archiveFailure }),
      ...(entry === null ? {} : { entry }),
      ...(pendingRestart.length === 0 ? {} : { pendingRestart }),
      ...(limits === undefined ? {} : { limits }),
    };
  }

  /** True if the last check has failed, was refused, or has waited for a lock. */
  get isFailing(): boolean {
    const { refusal, entry } = this.#answers;
    const since = this.#connectionFailingSinceMs ?? this.#writeFailingSinceMs;
    return (since ?? this.#lockWait ?? refusal ?? entry) != null;
  }

  /** Returns since when and why this server refuses sessions, or null if it was not seen to refuse any. */
  refusalOf(instance: string | null): LastingRefusal | null {
    if (this.#refusing === null || instance !== this.#instance) return null;
    const { sinceMs, ...refusal } = this.#refusing;
    return { ...refusal, forMs: Math.round(this.#clock.nowMs() - sinceMs) };
  }

  /** Records that PostgreSQL has just been signalled to reload its configuration. */
  noteReload(): void {
    this.#parametersOwed = 2;
  }

  /**
   * Starts another check if one is due, and returns what is failing and for how long.
   *
   * @param seen a refusal that the probe has shown.
   */
  consider(
    looked: PostgresStatus,
    postmasterState: PostmasterState | null,
    named: string | null = null,
    seen: Refusal | null = null,
    { restingMs, isPrimaryRefusing, isPaused, primaryDisks = [] }: Circumstances = {
      restingMs: null,
      isPrimaryRefusing: true,
    },
  ): Checks {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#consideredAtMs > PAUSED_MS) this.#countAnew(nowMs);
    this.#consideredAtMs = nowMs;
    // Whatever makes the supervisor unresponsive, such as a hanging disk, may have stopped PostgreSQL too. So
    // the server that the supervisor reported last is still checked.
    const isAlone = looked.kind === "unknown";
    const postgres = servedAs(looked);
    const instance = isAlone ? this.#instance : named;
    const isUp = isOpen(postgres) || postgres.kind === "unresponsive" || (isAlone && this.#wasUp);
    this.#wasUp = isUp;
    this.#stoppedSinceMs = postmasterState === "stopped" ? (this.#stoppedSinceMs ?? nowMs) : null;
    if (!isUp || instance !== this.#instance) this.#forget();
    if (instance !== this.#instance) this.#refusing = null;
    this.#noteRefusal(seen ?? this.#answers.refusal ?? null, postgres, nowMs);
    this.#instance = instance;
    const [refusal, admitted] = [this.refusalOf(instance), isPrimaryRefusing ? this.#admitted : null];
    const hindrance = this.#hindrance.look(primaryDisks, nowMs);
    if (isUp && isPaused !== true && !this.#isAsking && nowMs - this.#askedAtMs >= CHECK_MS) {
      const question = this.#questionDue(postgres.kind === "primary", restingMs, nowMs);
      if (question !== null) this.#ask(question, postgres, nowMs);
    }
    const sinceOf = (sinceMs: number | null) => (sinceMs === null ? null : Math.round(nowMs - sinceMs));
    return {
      connectionFailingMs: sinceOf(this.#connectionFailingSinceMs),
      writeFailingMs: sinceOf(this.#writeFailingSinceMs),
      postmasterStoppedMs: sinceOf(this.#stoppedSinceMs),
      detail: this.#detail,
      ...hindrance,
      ...(this.#isReplayStuck(postgres, nowMs) ? { isReplayStuck: true } : {}),
      ...(refusal === null ? {} : { refusal }),
      ...(this.#lockWait === undefined ? {} : { lockWait: this.#lockWait }),
      ...(admitted === null
        ? {}
        : { admitted: { agoMs: Math.round(nowMs - admitted.atMs), replayedLsn: admitted.replayedLsn } }),
    };
  }

  #isReplayStuck(postgres: PostgresStatus, nowMs: number): boolean {
    if (postgres.kind !== "standby" || !shouldReplay(postgres)) this.#replayStill = null;
    else if (this.#replayStill?.lsn !== postgres.replayedLsn)
      // The timer starts only when there is a complete record to replay, because the rest of a partly
      // received record may never arrive.
      this.#replayStill = mayBeInsideRecord(postgres.receivedLsn)
        ? null
        : { lsn: postgres.replayedLsn, sinceMs: nowMs };
    return this.#replayStill !== null && nowMs - this.#replayStill.sinceMs >= REPLAY_STUCK_MS;
  }

  #noteRefusal(refusal: Refusal | null, postgres: PostgresStatus, nowMs: number): void {
    const before = refusal?.cause === this.#refusing?.cause ? this.#refusing : null;
    const sinceMs = before?.sinceMs ?? nowMs;
    const isFlushed = postgres.kind === "primary" && nowMs - sinceMs >= FLUSHED_MS;
    this.#refusing = refusal && {
      ...(isFlushed ? { writtenLsn: postgres.writtenLsn } : {}),
      ...before,
      ...refusal,
      sinceMs,
    };
  }

  /**
   * Restarts the timers of all failures after this process was paused, because nobody has seen the failures
   * last through the pause.
   */
  #countAnew(nowMs: number): void {
    if (this.#connectionFailingSinceMs !== null) this.#connectionFailingSinceMs = nowMs;
    if (this.#writeFailingSinceMs !== null) this.#writeFailingSinceMs = nowMs;
    if (this.#stoppedSinceMs !== null) this.#stoppedSinceMs = nowMs;
    if (this.#refusing !== null) this.#refusing = { ...this.#refusing, sinceMs: nowMs };
  }

  #questionDue(isPrimary: boolean, restingMs: number | null, nowMs: number): CheckQuestion | null {
    const isOwed = this.#answers.limits === undefined || this.#parametersOwed > 0;
    const signs = this.#probe.signs ?? null;
    if (restingMs !== null && signs !== null && !isOwed) {
      const { limits: _, ...warnings } = this.told;
      const isWarning = Object.keys(warnings).length > 0;
      return this.#resting.questionDue({ isPrimary, signs, isWarning, paceMs: restingMs }, nowMs);
    }
    const withParameters = isOwed || this.#checkCount % CHECKS_PER_PENDING === 0;
    this.#parametersOwed = Math.max(0, this.#parametersOwed - 1);
    this.#checkCount += 1;
    return { isPrimary, withParameters };
  }

  #ask(asked: CheckQuestion, postgres: PostgresStatus, nowMs: number): void {
    this.#isAsking = true;
    this.#askedAtMs = nowMs;
    const instance = this.#instance;
    const isFailing = this.#connectionFailingSinceMs !== null || this.#writeFailingSinceMs !== null;
    const deadlineMs = isFailing ? SECOND_DEADLINE_MS : CHECK_DEADLINE_MS;
    const mayBeDeadlocked =
      asked.isPrimary && this.#lockWait !== undefined && this.#locks?.isStandbyKeptOut() === true;
    const question: CheckQuestion = {
      ...asked,
      ...(mayBeDeadlocked && { freesLogins: true }),
      ...(this.#hindrance.isWatching && { withClients: true }),
    };
    void this.#probe.check(question, deadlineMs).then(({ endedPid, ...result }) => {
      if (endedPid !== undefined) this.#locks?.onEnded(endedPid);
      this.#isAsking = false;
      // No check takes much longer than its deadline, unless this process was paused. Such a pause is not
      // charged to the server.
      const askedAtMs = Math.max(nowMs, this.#clock.nowMs() - PAUSED_MS);
      if (instance !== this.#instance) return;
      // The parameters could not be read, so the next check reads them. On an idle host the next reading
      // would otherwise be minutes away.
      if (asked.withParameters && result.connection === "works" && result.limits === undefined)
        this.#parametersOwed ||= 1;
      this.#hindrance.noteTest(result, askedAtMs);
      const { isAdmitted, clients: _clients, ...rest } = result;
      if (isAdmitted === true)
        this.#admitted =
          postgres.kind === "standby" ? { atMs: askedAtMs, replayedLsn: postgres.replayedLsn } : null;
      this.#take(rest, askedAtMs);
    });
  }

  /** Records the result of a check. A failure is dated from the start of the check. */
  #take({ connection, write, detail, lockWait, ...answers }: CheckResult, askedAtMs: number): void {
    const before = this.#news;
    this.#connectionFailingSinceMs =
      connection === "failed" ? (this.#connectionFailingSinceMs ?? askedAtMs) : null;
    this.#writeFailingSinceMs = write === "failed" ? (this.#writeFailingSinceMs ?? askedAtMs) : null;
    this.#detail = detail;
    this.#lockWait = lockWait;
    this.#answers = { ...this.#answers, ...answers };
    if (before !== this.#news) this.#onNews();
  }

  /** A summary of the results. When it changes, the member is notified at once. */
  get #news(): string {
    const { limits, refusal } = this.#answers;
    const failing = [this.#connectionFailingSinceMs, this.#writeFailingSinceMs].map((ms) => ms !== null);
    return [...failing, limits === undefined, refusal?.cause, this.#lockWait === undefined].join(" ");
  }

  #forget(): void {
    this.#connectionFailingSinceMs = null;
    this.#writeFailingSinceMs = null;
    this.#detail = null;
    this.#lockWait = undefined;
    this.#answers = {};
    this.#admitted = null;
  }
}

function shouldReplay({
  receivedLsn,
  replayedLsn,
  isPaused,
  isHeldUp,
  late,
  whyShut,
}: StandbyStatus): boolean {
  // The status of a standby that accepts no session comes from its files, which show only the segment that is
  // being replayed.
  if (whyShut !== undefined) return false;
  const isMeant = isPaused === true || isHeldUp === true || late !== undefined;
  return !isMeant && receivedLsn > replayedLsn;
}

// Decides which check an idle server gets. A test login costs more than everything else that an idle member
// does, and a test write is synced on every host. So each runs only when a change indicator calls for it. In
// addition there is a login every few probes, to find a fault that no client has met yet.

export class RestingChecks {
  #login: { readonly signs: Signs; readonly atMs: number } | null = null;
  readonly #parameters = new Reread();
  #readAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the check that is due, or null if none is. The caller must run the check, because it is recorded
   * as done.
   */
  questionDue({ isPrimary, signs, isWarning, paceMs }: RestingLook, nowMs: number): CheckQuestion | null {
    const last = this.#login;
    // Half an interval is subtracted, because no probe comes exactly on time.
    const everyMs = (LOOKS_PER_LOGIN[isPrimary ? "primary" : "standby"] - 0.5) * paceMs;
    const isReloaded = last?.signs.settings !== signs.settings;
    const isInDoubt = signs.isFlushOwed || signs.isLoginTried;
    const isDue = isReloaded || isInDoubt || last.signs.files !== signs.files || nowMs - last.atMs >= everyMs;
    // A recovery to a time, and a delayed standby, stop only at a later commit. So a primary that archives is
    // checked even when no login is due, and the check commits if nothing else was written.
    const ticks = isPrimary && signs.archives;
    if (!isDue) return ticks ? { isPrimary, withParameters: false, keepsSession: "any" } : null;
    this.#login = { signs, atMs: nowMs };
    const sign = `${signs.settings} ${isWarning ? signs.wal : ""}`;
    const isStale = this.#parameters.isDue(sign, nowMs, ticks ? ARCHIVE_MS : PARAMETERS_MS);
    const withParameters = isStale && nowMs - this.#readAtMs >= (isReloaded ? 0 : everyMs);
    if (withParameters) {
      this.#parameters.note(sign, nowMs);
      this.#readAtMs = nowMs;
    }
    const question = { isPrimary, withParameters, isAfterWal: last?.signs.wal !== signs.wal };
    if (!ticks) return { ...question, writes: signs.isFlushOwed };
    return { ...question, keepsSession: "new", ...(signs.isFlushOwed ? { writes: true } : {}) };
  }
}
