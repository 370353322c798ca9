/**
 * How a member logs in to its own PostgreSQL, whatever people do to roles and databases: the logins in their order, the one in use, and
 * why those before it are refused.
 */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import type { EntryProblem } from "../cluster/observation.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import { isLockTimeout } from "./status/lock-witness.ts";
import { refusalOf } from "./status/refusals.ts";

export const SUPERUSER = "postgres";

export interface Login {
  readonly user: string;
  readonly database: string;
  /**
   * Over a connection of the replication protocol, which takes SQL, too. It needs none of the connections that others can take up, and
   * loads no library for sessions.
   */
  readonly isWalSender?: true;
}

const LOGINS: readonly Login[] = [
  { user: SUPERUSER, database: "postgres" },
  { user: SUPERUSER, database: "template1" },
  { user: SUPERUSER, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "template1", isWalSender: true },
];

/** Each login that is refused is a line in PostgreSQL's log: the first ones are tried again this often while a later one works. */
const FIRST_AGAIN_MS = 60_000;
/** The same if the refusal is not about our login: that is a warning, which has to end soon after its cause. */
const TROUBLE_AGAIN_MS = 2_000;
/** While none works: doubled each time. */
const NONE_AGAIN_MS = 500;
const NONE_AGAIN_MS_MAX = 15_000;

/** It cannot take connections now. */
export const NOT_ACCEPTING: ReadonlySet<string> = new Set(["ENOENT", "ECONNREFUSED", "57P03"]);
/** A connection that ended under us: the next one tells how the server is. */
export const STALE: ReadonlySet<string> = new Set([
  "57P01",
  "57P02",
  "CONNECTION_CLOSED",
  "CONNECTION_ENDED",
  "CONNECTION_DESTROYED",
  "ECONNRESET",
  "EPIPE",
]);

/** PostgreSQL answers, and refuses every login of the member. */
export class AllLoginsRefused extends Error {
  override readonly name = "AllLoginsRefused";
}

/** The login works, but its role may not see the queried values. */
export class LacksPrivilege extends Error {
  override readonly name = "LacksPrivilege";
}

export class LoginFallbacks {
  readonly #clock: Clock;
  /** The index of the login that worked last. */
  #current = 0;
  /** PostgreSQL's error for each refused login. */
  readonly #refusals = new Map<Login, { readonly why: string; readonly refusal: Refusal | null }>();
  #triedFirstAtMs = Number.NEGATIVE_INFINITY;
  #allRefused: {
    readonly error: AllLoginsRefused;
    readonly untilMs: number;
    readonly pauseMs: number;
  } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Where the superuser gets in, as far as that is known. */
  get database(): string {
    const login = LOGINS[this.#current];
    return login?.user === SUPERUSER ? login.database : "postgres";
  }

  /** Null: the superuser gets in, or others do not either. */
  get problem(): EntryProblem | null {
    const isSuperuser = this.#allRefused === null && LOGINS[this.#current]?.user === SUPERUSER;
    const [first] = this.#refusals.values();
    if (isSuperuser || first === undefined || first.refusal !== null) return null;
    return { why: first.why, remedy: remedyFor(first.why) };
  }

  /** A refusal that other clients get, too. A fault counts only if no login works: it may be of one database. Null: none. */
  get refusal(): Refusal | null {
    const refusals = [...this.#refusals.values()].flatMap(({ refusal }) => refusal ?? []);
    const of = (cause: Refusal["cause"]) => refusals.find((each) => each.cause === cause);
    return of("memory") ?? (this.#allRefused === null ? null : of("fault")) ?? of("full") ?? null;
  }

  /** Another server runs now: the refusals of the previous one no longer count. */
  noteNewServer(): void {
    if (this.refusal === null) return;
    this.#refusals.clear();
    this.#current = 0;
    this.#allRefused = null;
  }

  /** The database `postgres` is about to be dropped, and a login there would wait for the end of that. */
  avoidFirst(): void {
    this.#current ||= 1;
    this.#triedFirstAtMs = this.#clock.nowMs();
  }

  /** Whether there is a better login by now than this one. */
  isBetterThan(login: Login): boolean {
    return this.#allRefused === null && this.#current < LOGINS.indexOf(login);
  }

  /**
   * Uses the first login with which `enter` succeeds.
   *
   * @param enter rejects with PostgreSQL's error, if there is one.
   * @throws {AllLoginsRefused} where PostgreSQL refuses every login; whatever else `enter` rejects with.
   */
  async take<T>(enter: (login: Login) => Promise<T>, needsSuperuser = false): Promise<T> {
    const nowMs = this.#clock.nowMs();
    if (!needsSuperuser && this.#allRefused !== null && nowMs < this.#allRefused.untilMs)
      throw this.#allRefused.error;
    const againMs = this.refusal === null ? FIRST_AGAIN_MS : TROUBLE_AGAIN_MS;
    const isFirstDue = needsSuperuser || nowMs - this.#triedFirstAtMs >= againMs;
    if (isFirstDue) this.#triedFirstAtMs = nowMs;
    const from = isFirstDue || this.#allRefused !== null ? 0 : this.#current;
    for (const login of LOGINS.slice(from)) {
      if (needsSuperuser && login.user !== SUPERUSER) break;
      try {
        const result = await enter(login);
        this.#noteAccepted(login);
        return result;
      } catch (error) {
        if (!isRefusal(error)) throw error;
        const refusal = refusalOf(error);
        this.#refusals.set(login, { why: refusal?.why ?? whyRefused(login, error), refusal });
      }
    }
    const [first] = this.#refusals.values();
    const error = new AllLoginsRefused(first?.why ?? "PostgreSQL refuses guacamole's connections");
    if (!needsSuperuser) this.#noteAllRefused(error, nowMs);
    throw error;
  }

  #noteAccepted(login: Login): void {
    this.#current = LOGINS.indexOf(login);
    this.#allRefused = null;
    for (const later of LOGINS.slice(this.#current)) this.#refusals.delete(later);
  }

  #noteAllRefused(error: AllLoginsRefused, nowMs: number): void {
    const isTrouble = [...this.#refusals.values()].some(({ refusal }) => refusal !== null);
    const pauseMs = Math.min(
      isTrouble ? TROUBLE_AGAIN_MS : NONE_AGAIN_MS_MAX,
      2 * (this.#allRefused?.pauseMs ?? NONE_AGAIN_MS / 2),
    );
    this.#allRefused = { error, untilMs: nowMs + pauseMs, pauseMs };
  }
}

/** The server runs, and refuses this login. */
function isRefusal(error: unknown): error is Error {
  if (error instanceof LacksPrivilege) return true;
  if (isLockTimeout(error)) return false;
  return error instanceof postgres.PostgresError && !NOT_ACCEPTING.has(error.code) && !STALE.has(error.code);
}

/** A superuser that was made an ordinary role fails first on a setting of its session. */
function whyRefused({ user }: Login, error: Error): string {
  const isDenied = error instanceof LacksPrivilege || ("code" in error && error.code === "42501");
  return user === SUPERUSER && isDenied ? `role "${user}" is not a superuser` : error.message;
}

/** By PostgreSQL's message, if that is in English; the last remedy holds in any language. */
function remedyFor(why: string): string {
  if (/is not permitted to log in/.test(why)) return `ALTER ROLE ${SUPERUSER} LOGIN`;
  if (/is not a superuser/.test(why)) return `ALTER ROLE ${SUPERUSER} SUPERUSER`;
  if (/role .* does not exist/.test(why))
    return `the superuser was renamed: ALTER ROLE … RENAME TO ${SUPERUSER}`;
  return `allow the role ${SUPERUSER} to log in as superuser to the database postgres or template1`;
}
