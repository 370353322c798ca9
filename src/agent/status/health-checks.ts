/**
 * Checks what a probe over an existing connection cannot show: whether PostgreSQL accepts a *new* connection,
 * and whether it can still write WAL.
 *
 * The checks run beside the member's loop, because a check that hangs must not delay a pledge (a standby's
 * record that it accepts no more WAL of the old primary), which a failover waits for. They run once a second.
 * On an idle host, `IdleCheckSchedule` decides when a check is due.
 */

import type { Clock } from "../../base/clock.ts";
import { type Lsn, mayBeInsideRecord } from "../../base/lsn.ts";
import {
  acceptsSessions,
  asSeenByClients,
  type DiskStatus,
  type HealthCheckStatus,
  type MemberStatus,
  type PostgresStatus,
  type PostmasterState,
  type SharedLimitValues,
  type StandbyStatus,
} from "../../cluster/observation.ts";
import { isStandbyLimit, STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import type { ChangeIndicators, CheckResult, HealthCheckRequest } from "../../cluster/probed-server.ts";
import type { LockWait } from "../../cluster/status/obstacles.ts";
import type { LastingRefusal, Refusal } from "../../cluster/status/refusal.ts";
import type { ProbePort } from "../ports.ts";
import { blamedMs, type Moment } from "./blamed-time.ts";
import { DiskImpairmentWatch } from "./disk-impairment-watch.ts";
import { RereadSchedule } from "./reread.ts";

const CHECK_INTERVAL_MS = 1_000;
const CHECK_DEADLINE_MS = 1_000;
/**
 * The deadline of a check after a failed one. A failover starts after the sum of both deadlines. Only a
 * server that hangs takes that long, not a busy one.
 */
const RETRY_DEADLINE_MS = 3_000;
/**
 * The member's loop runs at least every two seconds. A gap longer than this limit means that this process was
 * paused, and nobody has observed PostgreSQL meanwhile.
 */
const PROCESS_PAUSE_MS = 3_000;
/** An asynchronous commit has reached the disk after this time. */
const ASYNC_FLUSH_MS = 1_000;
/**
 * How long replay must make no progress to be reported as stuck. A single record, such as the copy of a
 * database, can take seconds even on a healthy disk.
 */
const REPLAY_STUCK_MS = 15_000;
/**
 * Only one in this number of checks asks which parameters await a restart, because that reads every
 * parameter.
 */
const CHECKS_PER_PARAMETER_READ = 4;

/** An idle server gets a test login at least once in this number of probes. */
const PROBES_PER_LOGIN = { primary: 4, standby: 8 };
/**
 * The interval at which an idle server's parameters are read if nothing has changed. Reading all parameters
 * costs as much as two more logins.
 */
const PARAMETERS_INTERVAL_MS = 300_000;
/**
 * The interval at which the parameters of an idle primary that archives are read. It is shorter than
 * `PARAMETERS_INTERVAL_MS`, because an archiver that hangs changes nothing that the quick probe reads.
 */
const ARCHIVER_INTERVAL_MS = 30_000;

interface IdleProbe {
  readonly isPrimary: boolean;
  readonly signs: ChangeIndicators;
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
type CheckFindings = Pick<
  MemberStatus,
  | "pendingRestart"
  | "isPendingRestartPartial"
  | "limits"
  | "idleSlots"
  | "lostSlots"
  | "readOnly"
  | "archiveFailure"
  | "entry"
>;

/** Further facts that the member knows at a probe. */
export interface CheckContext {
  /** The probe interval of an idle member. Null if the member is not idle. */
  readonly idleIntervalMs: number | null;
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
  readonly #idleSchedule = new IdleCheckSchedule();
  readonly #diskImpairment = new DiskImpairmentWatch();
  readonly #probe: ProbePort;
  readonly #clock: Clock;
  readonly #onChange: () => void;
  readonly #waitedMs: () => number;
  readonly #readLimitsWithoutSession: () => Promise<SharedLimitValues | null>;
  #isChecking = false;
  #isReadingLimits = false;
  #wasUp = false;
  #wasStandby = false;
  #updatedAtMs = Number.POSITIVE_INFINITY;
  #checkStartedAtMs = Number.NEGATIVE_INFINITY;
  #connectionFailingSince: Moment | null = null;
  #writeFailingSince: Moment | null = null;
  #postmasterStoppedSinceMs: number | null = null;
  #failureDetail: string | null = null;
  #lockWait: LockWait | undefined;
  /** The latest value of each field of the checks' results. */
  #latestResultFields: Partial<CheckResult> & { readonly isPendingRestartPartial?: boolean } = {};
  #currentRefusal: (Omit<LastingRefusal, "forMs"> & { readonly sinceMs: number }) | null = null;
  #lastAcceptedLogin: { readonly atMs: number; readonly replayedLsn: Lsn } | null = null;
  #replayStall: { readonly lsn: Lsn; readonly sinceMs: number } | null = null;
  /** Identifies the server that is being checked. The results of an earlier server do not apply to it. */
  #serverInstance: string | null = null;
  #checkCount = 0;
  /**
   * How many of the next checks must read the parameters. After a reload that is more than one, because
   * PostgreSQL takes a moment to read its files.
   */
  #pendingParameterReads = 0;

  /**
   * @param onChange is called when something starts to fail, or works again.
   * @param waitedMs returns for how long the member has waited for a processor, in total.
   * @param readLimitsWithoutSession is used while the server admits no superuser.
   */
  constructor(
    probe: ProbePort,
    clock: Clock,
    onChange: () => void,
    waitedMs = () => 0,
    readLimitsWithoutSession = (): Promise<SharedLimitValues | null> => Promise.resolve(null),
  ) {
    this.#readLimitsWithoutSession = readLimitsWithoutSession;
    this.#waitedMs = waitedMs;
    this.#probe = probe;
    this.#clock = clock;
    this.#onChange = onChange;
  }

  get findings(): CheckFindings {
    const {
      pendingRestart = [],
      isPendingRestartPartial = false,
      limits,
      idleSlots = [],
      lostSlots = [],
      readOnly = null,
      archiveFailure = null,
      entry = null,
    } = this.#latestResultFields;
    return {
      ...(idleSlots.length === 0 ? {} : { idleSlots }),
      ...(lostSlots.length === 0 ? {} : { lostSlots }),
      ...(readOnly === null ? {} : { readOnly }),
      ...(archiveFailure === null ? {} : { archiveFailure }),
      ...(entry === null ? {} : { entry }),
      ...(pendingRestart.length === 0 ? {} : { pendingRestart }),
      ...(isPendingRestartPartial ? { isPendingRestartPartial } : {}),
      ...(limits === undefined ? {} : { limits }),
    };
  }

  /** True if the last check has failed, was refused, or has waited for a lock. */
  get isFailing(): boolean {
    const { refusal, entry } = this.#latestResultFields;
    const failingSince = this.#connectionFailingSince ?? this.#writeFailingSince;
    return (failingSince ?? this.#lockWait ?? refusal ?? entry) != null;
  }

  /** The lock for which the last check has waited, if any. */
  get lockWait(): LockWait | undefined {
    return this.#lockWait;
  }

  /** Returns since when and why this server refuses sessions, or null if it was not seen to refuse any. */
  refusalOf(instance: string | null): LastingRefusal | null {
    if (this.#currentRefusal === null || instance !== this.#serverInstance) return null;
    const { sinceMs, ...refusal } = this.#currentRefusal;
    return { ...refusal, forMs: Math.round(this.#clock.nowMs() - sinceMs) };
  }

  /** Records that PostgreSQL has just been signalled to reload its configuration. */
  recordReload(): void {
    this.#pendingParameterReads = 2;
  }

  /**
   * Starts another check if one is due, and returns what is failing and for how long.
   *
   * @param probedRefusal a refusal that the probe has shown.
   */
  update(
    probed: PostgresStatus,
    postmasterState: PostmasterState | null,
    reportedInstance: string | null = null,
    probedRefusal: Refusal | null = null,
    { idleIntervalMs, isPrimaryRefusing, isPaused, primaryDisks = [] }: CheckContext = {
      idleIntervalMs: null,
      isPrimaryRefusing: true,
    },
  ): HealthCheckStatus {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#updatedAtMs > PROCESS_PAUSE_MS) this.#restartFailureTimers(nowMs);
    this.#updatedAtMs = nowMs;
    // Whatever makes the supervisor unresponsive, such as a hanging disk, may have stopped PostgreSQL too. So
    // the server that the supervisor reported last is still checked.
    const isSupervisorUnresponsive = probed.kind === "unknown";
    const postgres = asSeenByClients(probed);
    const instance = isSupervisorUnresponsive ? this.#serverInstance : reportedInstance;
    const isUp =
      acceptsSessions(postgres) ||
      postgres.kind === "unresponsive" ||
      (isSupervisorUnresponsive && this.#wasUp);
    this.#wasUp = isUp;
    this.#recordRole(postgres, nowMs);
    this.#postmasterStoppedSinceMs =
      postmasterState === "stopped" ? (this.#postmasterStoppedSinceMs ?? nowMs) : null;
    if (!isUp || instance !== this.#serverInstance) this.#clearResults();
    if (instance !== this.#serverInstance) this.#currentRefusal = null;
    this.#recordRefusal(probedRefusal ?? this.#latestResultFields.refusal ?? null, postgres, nowMs);
    this.#serverInstance = instance;
    const [refusal, admission] = [
      this.refusalOf(instance),
      isPrimaryRefusing ? this.#lastAcceptedLogin : null,
    ];
    const impairment = this.#diskImpairment.update(primaryDisks, nowMs);
    if (
      isUp &&
      isPaused !== true &&
      !this.#isChecking &&
      nowMs - this.#checkStartedAtMs >= CHECK_INTERVAL_MS
    ) {
      const question = this.#dueCheck(postgres.kind === "primary", idleIntervalMs, nowMs);
      if (question !== null) this.#startCheck(question, postgres, nowMs);
    }
    const failingMs = (since: Moment | null) =>
      since === null ? null : blamedMs(since, this.#moment(nowMs));
    const stoppedSinceMs = this.#postmasterStoppedSinceMs;
    return {
      connectionFailingMs: failingMs(this.#connectionFailingSince),
      writeFailingMs: failingMs(this.#writeFailingSince),
      postmasterStoppedMs: stoppedSinceMs === null ? null : Math.round(nowMs - stoppedSinceMs),
      detail: this.#failureDetail,
      ...impairment,
      ...(this.#isReplayStuck(postgres, nowMs) ? { isReplayStuck: true } : {}),
      ...(refusal === null ? {} : { refusal }),
      ...(this.#lockWait === undefined ? {} : { lockWait: this.#lockWait }),
      ...(admission === null
        ? {}
        : { admitted: { agoMs: Math.round(nowMs - admission.atMs), replayedLsn: admission.replayedLsn } }),
    };
  }

  #moment(atMs: number): Moment {
    return { atMs, waitedMs: this.#waitedMs() };
  }

  /**
   * Restarts the timer of failing connections at a promotion, which proves that the postmaster works. A host
   * is busiest during a failover, and slow logins from that time must not cause a second failover at once.
   */
  #recordRole({ kind }: PostgresStatus, nowMs: number): void {
    if (kind !== "primary" && kind !== "standby") return;
    const isPromoted = this.#wasStandby && kind === "primary";
    if (isPromoted && this.#connectionFailingSince !== null)
      this.#connectionFailingSince = this.#moment(nowMs);
    this.#wasStandby = kind === "standby";
  }

  #isReplayStuck(postgres: PostgresStatus, nowMs: number): boolean {
    if (postgres.kind !== "standby" || !shouldReplay(postgres)) this.#replayStall = null;
    else if (this.#replayStall?.lsn !== postgres.replayedLsn)
      // The timer starts only when there is a complete record to replay, because the rest of a partly
      // received record may never arrive.
      this.#replayStall = mayBeInsideRecord(postgres.receivedLsn)
        ? null
        : { lsn: postgres.replayedLsn, sinceMs: nowMs };
    return this.#replayStall !== null && nowMs - this.#replayStall.sinceMs >= REPLAY_STUCK_MS;
  }

  #recordRefusal(refusal: Refusal | null, postgres: PostgresStatus, nowMs: number): void {
    const sameRefusal = refusal?.cause === this.#currentRefusal?.cause ? this.#currentRefusal : null;
    const sinceMs = sameRefusal?.sinceMs ?? nowMs;
    const isFlushed = postgres.kind === "primary" && nowMs - sinceMs >= ASYNC_FLUSH_MS;
    this.#currentRefusal = refusal && {
      ...(isFlushed ? { writtenLsn: postgres.writtenLsn } : {}),
      ...sameRefusal,
      ...refusal,
      sinceMs,
    };
  }

  /**
   * Restarts the timers of failing connections, failing writes, a stopped postmaster and a refusal after this
   * process was paused, because nobody has seen these failures last through the pause.
   */
  #restartFailureTimers(nowMs: number): void {
    if (this.#connectionFailingSince !== null) this.#connectionFailingSince = this.#moment(nowMs);
    if (this.#writeFailingSince !== null) this.#writeFailingSince = this.#moment(nowMs);
    if (this.#postmasterStoppedSinceMs !== null) this.#postmasterStoppedSinceMs = nowMs;
    if (this.#currentRefusal !== null) this.#currentRefusal = { ...this.#currentRefusal, sinceMs: nowMs };
  }

  #dueCheck(isPrimary: boolean, idleIntervalMs: number | null, nowMs: number): HealthCheckRequest | null {
    const mustReadParameters =
      this.#latestResultFields.limits === undefined || this.#pendingParameterReads > 0;
    const signs = this.#probe.signs ?? null;
    if (idleIntervalMs !== null && signs !== null && !mustReadParameters) {
      const { limits: _, ...warnings } = this.findings;
      const isWarning = Object.keys(warnings).length > 0;
      return this.#idleSchedule.dueCheck({ isPrimary, signs, isWarning, paceMs: idleIntervalMs }, nowMs);
    }
    const withParameters = mustReadParameters || this.#checkCount % CHECKS_PER_PARAMETER_READ === 0;
    this.#pendingParameterReads = Math.max(0, this.#pendingParameterReads - 1);
    this.#checkCount += 1;
    return { isPrimary, withParameters };
  }

  #startCheck(dueQuestion: HealthCheckRequest, postgres: PostgresStatus, nowMs: number): void {
    this.#isChecking = true;
    this.#checkStartedAtMs = nowMs;
    const waitedMs = this.#waitedMs();
    const instance = this.#serverInstance;
    const isFailing = this.#connectionFailingSince !== null || this.#writeFailingSince !== null;
    const deadlineMs = isFailing ? RETRY_DEADLINE_MS : CHECK_DEADLINE_MS;
    const question: HealthCheckRequest = {
      ...dueQuestion,
      ...(this.#diskImpairment.isWatching && { withClients: true }),
    };
    void this.#probe.check(question, deadlineMs).then((result) => {
      this.#isChecking = false;
      // No check takes much longer than its deadline, unless this process was paused. Such a pause is not
      // charged to the server.
      const startedAtMs = Math.max(nowMs, this.#clock.nowMs() - PROCESS_PAUSE_MS);
      if (instance !== this.#serverInstance) return;
      if (dueQuestion.withParameters && result.limits === undefined) {
        if ((result.entry ?? result.refusal) != null) void this.#refreshLimits();
        // The parameters could not be read, so the next check reads them. On an idle host the next reading
        // would otherwise be minutes away.
        else if (result.connection === "works") this.#pendingParameterReads ||= 1;
      }
      this.#diskImpairment.recordTest(result, startedAtMs);
      const { isAdmitted, clients: _clients, ...rest } = result;
      if (isAdmitted === true)
        this.#lastAcceptedLogin =
          postgres.kind === "standby" ? { atMs: startedAtMs, replayedLsn: postgres.replayedLsn } : null;
      this.#recordResult(rest, { atMs: startedAtMs, waitedMs });
    });
  }

  /** Reads the limits without a session. This runs beside the checks, so that it delays none of them. */
  async #refreshLimits(): Promise<void> {
    if (this.#isReadingLimits) return;
    this.#isReadingLimits = true;
    const instance = this.#serverInstance;
    const limits = await this.#readLimitsWithoutSession();
    this.#isReadingLimits = false;
    const { pendingRestart: earlierNames = [], entry, refusal } = this.#latestResultFields;
    if (limits === null || instance !== this.#serverInstance || (entry ?? refusal) == null) return;
    const pendingRestart = [
      ...earlierNames.filter((name) => !isStandbyLimit(name)),
      ...STANDBY_LIMITS.filter((name) => limits[name].wanted !== limits[name].running),
    ].sort();
    this.#latestResultFields = {
      ...this.#latestResultFields,
      limits,
      pendingRestart,
      isPendingRestartPartial: true,
    };
    this.#onChange();
  }

  /** Records the result of a check. A failure is dated from the start of the check. */
  #recordResult({ connection, write, detail, lockWait, ...answers }: CheckResult, started: Moment): void {
    const previousSummary = this.#resultSummary;
    this.#connectionFailingSince = connection === "failed" ? (this.#connectionFailingSince ?? started) : null;
    this.#writeFailingSince = write === "failed" ? (this.#writeFailingSince ?? started) : null;
    this.#failureDetail = detail;
    this.#lockWait = lockWait;
    const completeness = answers.limits === undefined ? {} : { isPendingRestartPartial: false };
    this.#latestResultFields = { ...this.#latestResultFields, ...answers, ...completeness };
    if (previousSummary !== this.#resultSummary) this.#onChange();
  }

  /** A summary of the results. When it changes, the member is notified at once. */
  get #resultSummary(): string {
    const { limits, refusal } = this.#latestResultFields;
    const failing = [this.#connectionFailingSince, this.#writeFailingSince].map((since) => since !== null);
    return [...failing, limits === undefined, refusal?.cause, this.#lockWait === undefined].join(" ");
  }

  #clearResults(): void {
    this.#connectionFailingSince = null;
    this.#writeFailingSince = null;
    this.#failureDetail = null;
    this.#lockWait = undefined;
    this.#latestResultFields = {};
    this.#lastAcceptedLogin = null;
  }
}

function shouldReplay({
  receivedLsn,
  replayedLsn,
  isPaused,
  isHeldUp,
  hasStuckReader,
  late,
  whyShut,
}: StandbyStatus): boolean {
  // The status of a standby that accepts no session comes from its files, which show only the segment that is
  // being replayed.
  if (whyShut !== undefined) return false;
  const isLagExpected =
    isPaused === true || (isHeldUp === true && hasStuckReader !== true) || late !== undefined;
  return !isLagExpected && receivedLsn > replayedLsn;
}

// Decides which check an idle server gets. A test login costs more than everything else that an idle member
// does, and a test write is synced on every host. So each runs only when a change indicator calls for it. In
// addition there is a login every few probes, to find a fault that no client has met yet.

export class IdleCheckSchedule {
  #lastLogin: { readonly signs: ChangeIndicators; readonly atMs: number } | null = null;
  readonly #parameterSchedule = new RereadSchedule();
  #parametersReadAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns the check that is due, or null if none is. The caller must run the check, because it is recorded
   * as done.
   */
  dueCheck(
    { isPrimary, signs, isWarning, paceMs: probeIntervalMs }: IdleProbe,
    nowMs: number,
  ): HealthCheckRequest | null {
    const lastLogin = this.#lastLogin;
    // Half an interval is subtracted, because no probe comes exactly on time.
    const loginIntervalMs = (PROBES_PER_LOGIN[isPrimary ? "primary" : "standby"] - 0.5) * probeIntervalMs;
    const isReloaded = lastLogin?.signs.settings !== signs.settings;
    const isInDoubt = signs.isFlushOwed || signs.isLoginTried;
    const isDue =
      isReloaded ||
      isInDoubt ||
      lastLogin.signs.files !== signs.files ||
      nowMs - lastLogin.atMs >= loginIntervalMs;
    // A recovery to a time, and a delayed standby, stop only at a later commit. So a primary that archives is
    // checked even when no login is due, and the check commits if nothing else was written.
    const needsRegularCommits = isPrimary && signs.archives;
    if (!isDue) return needsRegularCommits ? { isPrimary, withParameters: false, keepsSession: "any" } : null;
    this.#lastLogin = { signs, atMs: nowMs };
    const indicator = `${signs.settings} ${isWarning ? signs.wal : ""}`;
    const isStale = this.#parameterSchedule.isDue(
      indicator,
      nowMs,
      needsRegularCommits ? ARCHIVER_INTERVAL_MS : PARAMETERS_INTERVAL_MS,
    );
    const withParameters = isStale && nowMs - this.#parametersReadAtMs >= (isReloaded ? 0 : loginIntervalMs);
    if (withParameters) {
      this.#parameterSchedule.recordRead(indicator, nowMs);
      this.#parametersReadAtMs = nowMs;
    }
    const question = { isPrimary, withParameters, isAfterWal: lastLogin?.signs.wal !== signs.wal };
    if (!needsRegularCommits) return { ...question, writes: signs.isFlushOwed };
    return { ...question, keepsSession: "new", ...(signs.isFlushOwed ? { writes: true } : {}) };
  }
}
