/**
 * What a look over a connection that stands cannot tell: whether a *new* connection is taken, and whether WAL can still be
 * written. Asked beside the member's loop: what hangs here must not hold up a pledge. That is once a second, and at rest as
 * `RestingChecks` says.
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
/** After a failure. Both together are the time after which a failover begins: only a server that hangs takes that long, not a busy one. */
const SECOND_DEADLINE_MS = 3_000;
/** The member's loop looks every two seconds at least. After a longer gap this process was paused, and nobody looked at PostgreSQL. */
const PAUSED_MS = 3_000;
/** A commit that did not wait for the disk is on it after this time. */
const FLUSHED_MS = 1_000;
/** Single records, such as the copy of a database, take seconds on a healthy disk, too. */
const REPLAY_STUCK_MS = 15_000;
/** Of so many checks one asks what waits for a start: every parameter is read for that. */
const CHECKS_PER_PENDING = 4;

const LOOKS_PER_LOGIN = { primary: 4, standby: 8 };
/** Reading all parameters costs as much as two more logins. */
const PARAMETERS_MS = 300_000;
/** An archiver that hangs gives no sign. */
const ARCHIVE_MS = 30_000;

interface RestingLook {
  readonly isPrimary: boolean;
  readonly signs: Signs;
  /** The parameters gave a warning, whose figures change with WAL. */
  readonly isWarning: boolean;
  readonly paceMs: number;
}

/** What the running server said when it was asked last. Each is absent if there is nothing to say, or it was not asked yet. */
type Told = Pick<
  MemberStatus,
  "pendingRestart" | "limits" | "idleSlots" | "lostSlots" | "readOnly" | "archiveFailure" | "entry"
>;

/** Of a primary whose logins wait for a lock. */
export interface LoginLocks {
  readonly isStandbyKeptOut: () => boolean;
  readonly onEnded: (pid: number) => void;
}

/** What else the member knows at a look. */
export interface Circumstances {
  /** The pace of its looks. Null: it is not at rest. */
  readonly restingMs: number | null;
  /** Only then anybody asks when a standby has let a session in. */
  readonly isPrimaryRefusing: boolean;
  /** Writes wait for the next primary, and a test login would only delay it. */
  readonly isPaused?: boolean;
  /** The disks of a member that is the appointed primary. Absent: it is not. */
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
  /** The latest answer to each question. */
  #answers: Partial<CheckResult> = {};
  #refusing: (Omit<LastingRefusal, "forMs"> & { readonly sinceMs: number }) | null = null;
  #admitted: { readonly atMs: number; readonly replayedLsn: Lsn } | null = null;
  #replayStill: { readonly lsn: Lsn; readonly sinceMs: number } | null = null;
  /** The server that is asked: what another one said is none of it. */
  #instance: string | null = null;
  #checkCount = 0;
  /** So many checks to come ask for parameters: PostgreSQL takes a moment to read its files. */
  #parametersOwed = 0;

  /** `onNews` is called when something begins to fail, or works again. */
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

  /** The last check has failed, was refused, or has waited for a lock. */
  get isFailing(): boolean {
    const { refusal, entry } = this.#answers;
    const since = this.#connectionFailingSinceMs ?? this.#writeFailingSinceMs;
    return (since ?? this.#lockWait ?? refusal ?? entry) != null;
  }

  /** Null: this server was not seen to refuse sessions. */
  refusalOf(instance: string | null): LastingRefusal | null {
    if (this.#refusing === null || instance !== this.#instance) return null;
    const { sinceMs, ...refusal } = this.#refusing;
    return { ...refusal, forMs: Math.round(this.#clock.nowMs() - sinceMs) };
  }

  /** PostgreSQL was just told to read other settings. */
  noteReload(): void {
    this.#parametersOwed = 2;
  }

  /**
   * Asks again where that is due, and says for how long what has been failing.
   *
   * @param seen a refusal that the look has shown.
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
    // What silences the supervisor, such as a disk, may have stopped PostgreSQL too. So the server that it named last is still asked.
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
      // The time begins with a whole record to replay: the rest of another may never come.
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

  /** What failed before a pause has not been seen to fail since. */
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
      // No check takes much longer than its deadline, unless this process was paused.
      const askedAtMs = Math.max(nowMs, this.#clock.nowMs() - PAUSED_MS);
      if (instance !== this.#instance) return;
      // At rest the next reading would be minutes away.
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

  /** What fails has been failing since it was asked. */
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

  /** A change of it is told at once. */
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
  // Files show only the segment that is being replayed.
  if (whyShut !== undefined) return false;
  const isMeant = isPaused === true || isHeldUp === true || late !== undefined;
  return !isMeant && receivedLsn > replayedLsn;
}

// Which check a server at rest gets. A login costs more than all else that a member does, and a test write is synced on every host. So each
// comes when a sign speaks for it. Behind the signs is a login every few looks, for a fault that no client has met yet.

export class RestingChecks {
  #login: { readonly signs: Signs; readonly atMs: number } | null = null;
  readonly #parameters = new Reread();
  #readAtMs = Number.NEGATIVE_INFINITY;

  /** The caller asks it. Null: none is due. */
  questionDue({ isPrimary, signs, isWarning, paceMs }: RestingLook, nowMs: number): CheckQuestion | null {
    const last = this.#login;
    // Half a look less: none comes exactly on time.
    const everyMs = (LOOKS_PER_LOGIN[isPrimary ? "primary" : "standby"] - 0.5) * paceMs;
    const isReloaded = last?.signs.settings !== signs.settings;
    const isInDoubt = signs.isFlushOwed || signs.isLoginTried;
    const isDue = isReloaded || isInDoubt || last.signs.files !== signs.files || nowMs - last.atMs >= everyMs;
    // Recovery to a time, and a delayed standby, stop only at a later commit. So an archive gets commits all the time.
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
