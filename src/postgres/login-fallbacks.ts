/**
 * Lets a member log in to its local PostgreSQL, whatever users have done to roles and databases. The member
 * tries a fixed list of logins in order, and remembers which one works and why the earlier ones were refused.
 */

import type { Clock } from "../base/clock.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import type { SuperuserLoginProblem } from "../cluster/observation.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import { isServerAnswer } from "./driver.ts";
import { isLockTimeout } from "./status/lock-free-queries.ts";
import { refusalOf } from "./status/refusals.ts";

export const SUPERUSER = "postgres";

export interface Login {
  readonly user: string;
  readonly database: string;
  /**
   * Set if the login uses a replication connection, which also accepts SQL. A WAL sender needs none of the
   * ordinary connection slots, which other clients can use up, and loads no session libraries.
   */
  readonly isWalSender?: true;
}

/** The logins to try, with the preferred one first. */
const LOGINS: readonly Login[] = [
  { user: SUPERUSER, database: "postgres" },
  { user: SUPERUSER, database: "template1" },
  { user: SUPERUSER, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "template1", isWalSender: true },
];

/**
 * How often the preferred logins are retried while a later one works. The interval is long, because each
 * refused login adds a line to PostgreSQL's log.
 */
const PREFERRED_LOGIN_RETRY_MS = 60_000;
/**
 * The retry interval if the refusal affects other clients too. Such a refusal raises a warning, which has to
 * clear soon after its cause is gone.
 */
const SERVER_REFUSAL_RETRY_MS = 2_000;
/** The first pause before a retry while no login works. It doubles after each failure. */
const ALL_REFUSED_RETRY_MS = 500;
const ALL_REFUSED_RETRY_MS_MAX = 15_000;

/** The error codes that mean that the server cannot accept connections at the moment. */
export const NOT_ACCEPTING_CODES: ReadonlySet<string> = new Set(["ENOENT", "ECONNREFUSED", "57P03"]);

/** Thrown if PostgreSQL answers, but refuses every login of the member. */
export class AllLoginsRefused extends Error {
  override readonly name = "AllLoginsRefused";
}

/** Thrown if the login works, but its role may not see the queried values. */
export class LacksPrivilege extends Error {
  override readonly name = "LacksPrivilege";
}

/** Chooses the first of `LOGINS` that PostgreSQL accepts, and remembers why the earlier ones were refused. */
export class LoginFallbacks {
  readonly #clock: Clock;
  /** The index in `LOGINS` of the login that worked last. */
  #currentIndex = 0;
  /** PostgreSQL's error for each refused login. `refusal` is null if the error concerns only that login. */
  readonly #refusals = new Map<Login, { readonly why: string; readonly refusal: Refusal | null }>();
  #firstLoginTriedAtMs = Number.NEGATIVE_INFINITY;
  /** Set while every login is refused. Until `untilMs`, the error is thrown again without a new attempt. */
  #allRefused: {
    readonly error: AllLoginsRefused;
    readonly untilMs: number;
    readonly pauseMs: number;
  } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The database in which the superuser can log in, as far as is known. */
  get database(): string {
    const login = LOGINS[this.#currentIndex];
    return login?.user === SUPERUSER ? login.database : "postgres";
  }

  /**
   * Why the superuser cannot log in, with the remedy. Null if the superuser can log in, or if other clients
   * are refused as well.
   */
  get problem(): SuperuserLoginProblem | null {
    const isSuperuser = this.#allRefused === null && LOGINS[this.#currentIndex]?.user === SUPERUSER;
    const [first] = this.#refusals.values();
    if (isSuperuser || first === undefined || first.refusal !== null) return null;
    return { why: first.why, remedy: remedyFor(first.why) };
  }

  /**
   * A refusal that affects other clients too, or null if there is none. A refusal with the cause `fault`
   * (something that the server needs is missing or damaged) is reported only if no login works, because it
   * may be limited to one database.
   */
  get refusal(): Refusal | null {
    const refusals = [...this.#refusals.values()].flatMap(({ refusal }) => refusal ?? []);
    const withCause = (cause: Refusal["cause"]) => refusals.find((each) => each.cause === cause);
    return (
      withCause("memory") ??
      (this.#allRefused === null ? null : withCause("fault")) ??
      withCause("full") ??
      null
    );
  }

  /**
   * Forgets the previous server's refusals if they affected other clients too. Call it when another server
   * process has started. The preferred login is tried again, since it may have been repaired in single-user mode.
   */
  resetForNewServer(): void {
    this.#firstLoginTriedAtMs = Number.NEGATIVE_INFINITY;
    if (this.refusal === null) return;
    this.#refusals.clear();
    this.#currentIndex = 0;
    this.#allRefused = null;
  }

  /**
   * Skips the first login for a while. Call it when the database `postgres` is about to be dropped, because a
   * login there would block until the drop has finished.
   */
  skipFirstLogin(): void {
    this.#currentIndex ||= 1;
    this.#firstLoginTriedAtMs = this.#clock.nowMs();
  }

  /** Checks whether a login that is preferred over `login` is known to work. */
  hasBetterLoginThan(login: Login): boolean {
    return this.#allRefused === null && this.#currentIndex < LOGINS.indexOf(login);
  }

  /**
   * Calls `attempt` with one login after the other, and returns the first successful result.
   *
   * @param attempt rejects with PostgreSQL's error, if there is one.
   * @throws {AllLoginsRefused} if PostgreSQL refuses every login. Any other error of `attempt` is passed on.
   */
  async withFirstWorkingLogin<T>(attempt: (login: Login) => Promise<T>, needsSuperuser = false): Promise<T> {
    const nowMs = this.#clock.nowMs();
    if (!needsSuperuser && this.#allRefused !== null && nowMs < this.#allRefused.untilMs)
      throw this.#allRefused.error;
    const retryMs = this.refusal === null ? PREFERRED_LOGIN_RETRY_MS : SERVER_REFUSAL_RETRY_MS;
    const isFirstDue = needsSuperuser || nowMs - this.#firstLoginTriedAtMs >= retryMs;
    if (isFirstDue) this.#firstLoginTriedAtMs = nowMs;
    const startIndex = isFirstDue || this.#allRefused !== null ? 0 : this.#currentIndex;
    for (const login of LOGINS.slice(startIndex)) {
      if (needsSuperuser && login.user !== SUPERUSER) break;
      try {
        const result = await attempt(login);
        this.#recordAccepted(login);
        return result;
      } catch (error) {
        if (!isRefusal(error)) throw error;
        const refusal = refusalOf(error);
        this.#refusals.set(login, { why: refusal?.why ?? whyRefused(login, error), refusal });
      }
    }
    const [first] = this.#refusals.values();
    const error = new AllLoginsRefused(first?.why ?? "PostgreSQL refuses guacamole's connections");
    if (!needsSuperuser) this.#recordAllRefused(error, nowMs);
    throw error;
  }

  #recordAccepted(login: Login): void {
    this.#currentIndex = LOGINS.indexOf(login);
    this.#allRefused = null;
    for (const later of LOGINS.slice(this.#currentIndex)) this.#refusals.delete(later);
  }

  #recordAllRefused(error: AllLoginsRefused, nowMs: number): void {
    const affectsOtherClients = [...this.#refusals.values()].some(({ refusal }) => refusal !== null);
    const pauseMs = Math.min(
      affectsOtherClients ? SERVER_REFUSAL_RETRY_MS : ALL_REFUSED_RETRY_MS_MAX,
      2 * (this.#allRefused?.pauseMs ?? ALL_REFUSED_RETRY_MS / 2),
    );
    this.#allRefused = { error, untilMs: nowMs + pauseMs, pauseMs };
  }
}

/** Checks whether the error means that the server is running, and refuses this login. */
function isRefusal(error: unknown): error is Error {
  if (error instanceof LacksPrivilege) return true;
  if (isLockTimeout(error)) return false;
  return isServerAnswer(error) && !NOT_ACCEPTING_CODES.has(error.code);
}

/**
 * Returns the message for a refused login. A superuser that was demoted to an ordinary role first fails on
 * one of its session's settings, so a permission error is reworded.
 */
function whyRefused({ user }: Login, error: Error): string {
  const isDenied = error instanceof LacksPrivilege || ("code" in error && error.code === "42501");
  return user === SUPERUSER && isDenied ? `role "${user}" is not a superuser` : error.message;
}

/**
 * Chooses the remedy by PostgreSQL's message, which works only if that is in English. The last remedy applies
 * in any language.
 */
function remedyFor(why: string): string {
  if (/is not permitted to log in/.test(why)) return `ALTER ROLE ${SUPERUSER} LOGIN`;
  if (/is not a superuser/.test(why)) return `ALTER ROLE ${SUPERUSER} SUPERUSER`;
  if (/role .* does not exist/.test(why))
    return `the superuser was renamed: ALTER ROLE … RENAME TO ${SUPERUSER}`;
  return `allow the role ${SUPERUSER} to log in as superuser to the database postgres or template1`;
}
