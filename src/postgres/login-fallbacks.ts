/**
 * How a member gets into its own PostgreSQL, whatever people do to roles and databases: which ways there are, which one is taken, and
 * why none before it is.
 */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import type { EntryProblem } from "../cluster/observation.ts";
import type { Refusal } from "../cluster/status/refusal.ts";
import { refusalOf } from "./status/refusals.ts";

export const SUPERUSER = "postgres";

export interface WayIn {
  readonly user: string;
  readonly database: string;
  /**
   * Over a connection of the replication protocol, which takes SQL, too. It needs none of the connections that others can take up, and
   * loads no library for sessions.
   */
  readonly isWalSender?: true;
}

const WAYS: readonly WayIn[] = [
  { user: SUPERUSER, database: "postgres" },
  { user: SUPERUSER, database: "template1" },
  { user: SUPERUSER, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "postgres", isWalSender: true },
  { user: REPLICATION_ROLE, database: "template1", isWalSender: true },
];

/** Each way that is refused is a line in PostgreSQL's log: the first ones are tried again this often while a later one works. */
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

/** PostgreSQL answers, and does not let the member in. */
export class ShutOut extends Error {
  override readonly name = "ShutOut";
}

/** The way is open, and its role may not see what is asked. */
export class NotTrusted extends Error {
  override readonly name = "NotTrusted";
}

export class LoginFallbacks {
  readonly #clock: Clock;
  /** The first that let us in last. */
  #open = 0;
  /** What was said on each way that did not. */
  readonly #refusals = new Map<WayIn, { readonly why: string; readonly refusal: Refusal | null }>();
  #triedFirstAtMs = Number.NEGATIVE_INFINITY;
  #shut: { readonly error: ShutOut; readonly untilMs: number; readonly pauseMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Where the superuser gets in, as far as that is known. */
  get database(): string {
    const way = WAYS[this.#open];
    return way?.user === SUPERUSER ? way.database : "postgres";
  }

  /** Null: the superuser gets in, or others do not either. */
  get problem(): EntryProblem | null {
    const isSuperuser = this.#shut === null && WAYS[this.#open]?.user === SUPERUSER;
    const [first] = this.#refusals.values();
    if (isSuperuser || first === undefined || first.refusal !== null) return null;
    return { why: first.why, remedy: remedyFor(first.why) };
  }

  /** What others are told, too. A fault counts only if no way is open: it may be of one database. Null: nothing. */
  get refusal(): Refusal | null {
    const told = [...this.#refusals.values()].flatMap(({ refusal }) => refusal ?? []);
    const of = (cause: Refusal["cause"]) => told.find((each) => each.cause === cause);
    return of("memory") ?? (this.#shut === null ? null : of("fault")) ?? of("full") ?? null;
  }

  /** Another server runs now: what the one before said of itself is not held against it. */
  noteNewServer(): void {
    if (this.refusal === null) return;
    this.#refusals.clear();
    this.#open = 0;
    this.#shut = null;
  }

  /** Whether there is a better way by now than the one that was taken. */
  isBetterThan(way: WayIn): boolean {
    return this.#shut === null && this.#open < WAYS.indexOf(way);
  }

  /**
   * Takes the first way on which `enter` gets what it wants.
   *
   * @param enter rejects with what PostgreSQL says, where it says something.
   * @throws {ShutOut} where PostgreSQL refuses it on each; whatever else `enter` rejects with.
   */
  async take<T>(enter: (way: WayIn) => Promise<T>, needsSuperuser = false): Promise<T> {
    const nowMs = this.#clock.nowMs();
    if (!needsSuperuser && this.#shut !== null && nowMs < this.#shut.untilMs) throw this.#shut.error;
    const againMs = this.refusal === null ? FIRST_AGAIN_MS : TROUBLE_AGAIN_MS;
    const isFirstDue = needsSuperuser || nowMs - this.#triedFirstAtMs >= againMs;
    if (isFirstDue) this.#triedFirstAtMs = nowMs;
    const from = isFirstDue || this.#shut !== null ? 0 : this.#open;
    for (const way of WAYS.slice(from)) {
      if (needsSuperuser && way.user !== SUPERUSER) break;
      try {
        const result = await enter(way);
        this.#isOpen(way);
        return result;
      } catch (error) {
        if (!isRefusal(error)) throw error;
        const refusal = refusalOf(error);
        this.#refusals.set(way, { why: refusal?.why ?? whyRefused(way, error), refusal });
      }
    }
    const [first] = this.#refusals.values();
    const error = new ShutOut(first?.why ?? "PostgreSQL refuses the member");
    if (!needsSuperuser) this.#isShut(error, nowMs);
    throw error;
  }

  #isOpen(way: WayIn): void {
    this.#open = WAYS.indexOf(way);
    this.#shut = null;
    for (const later of WAYS.slice(this.#open)) this.#refusals.delete(later);
  }

  #isShut(error: ShutOut, nowMs: number): void {
    const isTrouble = [...this.#refusals.values()].some(({ refusal }) => refusal !== null);
    const pauseMs = Math.min(
      isTrouble ? TROUBLE_AGAIN_MS : NONE_AGAIN_MS_MAX,
      2 * (this.#shut?.pauseMs ?? NONE_AGAIN_MS / 2),
    );
    this.#shut = { error, untilMs: nowMs + pauseMs, pauseMs };
  }
}

/** The server is there and says no: whatever it is that people changed. */
function isRefusal(error: unknown): error is Error {
  if (error instanceof NotTrusted) return true;
  return error instanceof postgres.PostgresError && !NOT_ACCEPTING.has(error.code) && !STALE.has(error.code);
}

/** What a superuser may not do, one that was made an ordinary role is refused first: of all things, a setting of its session. */
function whyRefused({ user }: WayIn, error: Error): string {
  const isDenied = error instanceof NotTrusted || ("code" in error && error.code === "42501");
  return user === SUPERUSER && isDenied ? `role "${user}" is not a superuser` : error.message;
}

/** By what PostgreSQL says, where it says it in English; the last holds in any language. */
function remedyFor(why: string): string {
  if (/is not permitted to log in/.test(why)) return `ALTER ROLE ${SUPERUSER} LOGIN`;
  if (/is not a superuser/.test(why)) return `ALTER ROLE ${SUPERUSER} SUPERUSER`;
  if (/role .* does not exist/.test(why))
    return `the superuser was renamed: ALTER ROLE … RENAME TO ${SUPERUSER}`;
  return `have the role ${SUPERUSER} log in as superuser to the database postgres or template1`;
}
