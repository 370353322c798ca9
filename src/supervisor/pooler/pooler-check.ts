/**
 * Checks whether the pooler works, in the way that a client would: by sending a query through it to the
 * primary. The same query also reads the primary's databases, its read-only defaults and the revision of its
 * rules.
 */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import type { GroupMembers, GroupsRequest } from "../../cluster/pooler/group-members.ts";
import type { ListeningView, PoolerFailure } from "../../cluster/pooler/listening.ts";
import type { PooledDatabase, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import type { Login } from "../../cluster/pooler/renewal.ts";
import { isServerUnavailableMessage, LIBPQ_REFUSAL } from "../../cluster/status/connection-shortage.ts";
import { CUT_OFF_PARAMETER, READ_ONLY_PARAMETER } from "../../cluster/status/read-only.ts";
import { groupQuery, parseGroups } from "../../postgres/pooler/group-query.ts";
import {
  isUnusableHash,
  LOGIN_FUNCTION,
  REFUSAL_FUNCTION,
  REFUSAL_FUNCTION_SIGNATURE,
} from "../../postgres/pooler/login-function.ts";
import { PoolerSession, type Row } from "../../postgres/pooler/pooler-session.ts";
import { INTERNAL_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { isAccepting, type PsqlRun, psql } from "../../postgres/psql.ts";
import type { RoleLogins } from "./login-watch.ts";
import { ALL_LOGINS, ReadOnlyWatch } from "./read-only-watch.ts";

const QUERY_DEADLINE_MS = 3_000;
/**
 * How long checks must fail before the pooler is reported as failing. A load balancer that takes the pooler
 * out closes its clients' connections, so a failover gets time to be noticed first.
 */
const FAILURE_GRACE_MS = 5_000;
/**
 * The time that is added to the heartbeat timeout for an unresponsive server. When the server answers again,
 * the running check still has to end and the next one has to start.
 */
const NEXT_CHECK_MARGIN_MS = QUERY_DEADLINE_MS + 1_000;

const isOnSql = (name: string) => `(pg_catalog.current_setting('${name}', true) IS NOT DISTINCT FROM 'on')`;
const isFencedSql = ({ marksFence }: Pick<PoolerSettings, "marksFence">) =>
  isOnSql(marksFence ? CUT_OFF_PARAMETER : READ_ONLY_PARAMETER);

/**
 * SQL for the pairs of role and database (`Login`) that are read-only by default. This session's own value is
 * used only if it comes from the server's configuration file, because a value from the session's login may be
 * outdated.
 */
const READ_ONLY_LOGINS = `SELECT json_agg(login) FROM (
  SELECT coalesce(pg_get_userbyid(nullif(setrole, 0)), '') AS role, coalesce(datname, '') AS database
    FROM pg_db_role_setting LEFT JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting
    WHERE setting ~* '^${READ_ONLY_PARAMETER}=(on|[ty1])'
  UNION ALL SELECT '', '' FROM pg_settings
    WHERE ${isOnSql(READ_ONLY_PARAMETER)} AND name = '${READ_ONLY_PARAMETER}' AND source = 'configuration file') AS login`;

/**
 * The check's query, which calls the login function so that it fails if clients' logins would. The `RESET` is
 * needed because PgBouncer may have restored an earlier read-only default for this session, which would hide
 * the server's.
 */
const checkQuery = (fenceSql: string) => `RESET ${READ_ONLY_PARAMETER};
  SELECT datname, oid, datallowconn, pg_catalog.pg_is_in_recovery() AS standby, ${fenceSql} AS fence,
    CASE WHEN row_number() OVER (ORDER BY datname) = 1 THEN (${READ_ONLY_LOGINS}) END AS read_only,
    (SELECT pg_catalog.obj_description('public'::pg_catalog.regnamespace, 'pg_namespace')) AS rules,
    to_regprocedure('${REFUSAL_FUNCTION_SIGNATURE}') IS NOT NULL AS has_standing,
    (SELECT count(*) FROM pg_catalog.pg_stat_get_backend_idset()) AS processes
  FROM pg_catalog.pg_database
  WHERE EXISTS (SELECT FROM ${LOGIN_FUNCTION}('', '')) ORDER BY 1`;

const READ_ONLY_FAILURE = "the server that it connects to is read-only";
/**
 * Matches an error that refuses the pooler's password or certificate. PostgreSQL names the role in every
 * language. An error that mentions `pg_hba` is about a missing rule, not about the password. The other
 * alternatives match OpenSSL's messages.
 */
const CREDENTIALS_REFUSED = new RegExp(`^(?!.*pg_hba).*\\W${POOLER_ROLE}[^\\w.]|certificate|unknown ca`, "s");
/**
 * How many characters of a server's message are compared. PgBouncer truncates such a message, but not to
 * fewer characters than this.
 */
const MESSAGE_PREFIX_CHARS = 24;
/**
 * How long a failure must last before `diagnoseFailure` runs `psql`. Most failures pass sooner, and a
 * failover has no time to spare for starting a program.
 */
const DIAGNOSIS_DELAY_MS = 1_000;

/** What `psql` needs to log in directly to a server as the pooler's role. */
export type PoolerLogin = Pick<PsqlRun, "binDirectory" | "session">;

export class PoolerCheck {
  readonly readOnly = new ReadOnlyWatch();
  /**
   * The revision of the `pg_hba.conf` rules that the primary shows, as `publishedRulesTextOf` formats it.
   * Null if no server has answered yet.
   */
  shownRules: string | null = null;
  /** The number of processes that the primary had at the last check. */
  processCount = "";
  /** When `probeReaders` last succeeded, or null if it never has. */
  servedReadersAtMs: number | null = null;
  readonly #socketPath: string;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  #lastGoodState: "starting" | "serving" | "read-only" = "starting";
  #failure: (PoolerFailure & { readonly why: string }) | null = null;
  /**
   * A counter that `reset` increases. The failure of a check that started under an earlier value is outdated,
   * and is ignored.
   */
  #checkGeneration = 0;
  #isRunning = false;
  #isProbingReaders = false;
  #isDiagnosing = false;
  /** The first characters of each message with which a server has reported that it has no free connection. */
  readonly #serverFullPrefixes = new Set<string>();
  #hasRefusalFunction = false;
  #hasPassed = false;

  constructor(socketPath: string, clock: Clock) {
    this.#session = new PoolerSession(
      { socketPath, user: POOLER_ROLE, database: INTERNAL_NAMES.primary },
      clock,
    );
    this.#socketPath = socketPath;
    this.#clock = clock;
  }

  /** Whether the last check has failed, however recently the failures started. */
  get hasFailed(): boolean {
    return this.#failure !== null;
  }

  /** Why the last check has failed, or null if it has not. */
  get whyFailed(): string | null {
    return this.#failure?.why ?? null;
  }

  get outcome(): ListeningView["check"] {
    return this.#failure ?? (this.#hasPassed ? "passed" : "none-yet");
  }

  get verdict(): {
    readonly state: "starting" | "serving" | "read-only" | "failing";
    readonly problem?: string;
  } {
    const failure = this.#failure;
    if (failure !== null && this.#clock.nowMs() - failure.sinceMs >= failure.borneMs)
      return { state: "failing", problem: failure.why };
    return { state: this.#lastGoodState };
  }

  /**
   * Forgets earlier results. It is called when the pooler pauses, resumes or is routed to another server,
   * because earlier failures mean nothing for the time after that.
   */
  reset(): void {
    this.#checkGeneration += 1;
    this.#hasPassed = false;
    if (this.verdict.state === "failing") this.#lastGoodState = "starting";
    this.#failure = null;
  }

  close(): void {
    this.#session.close();
  }

  /**
   * Runs one check. Never rejects.
   *
   * @returns the primary's databases, or null if the check has failed or another one is still running.
   */
  async run(settings: Partial<PoolerSettings>): Promise<readonly PooledDatabase[] | null> {
    const { isReadOnly, patienceMs = 0 } = settings;
    if (this.#isRunning) return null;
    const [round, startedAtMs] = [this.#checkGeneration, this.#clock.nowMs()];
    this.#isRunning = true;
    try {
      const rows = await this.#session.query(checkQuery(isFencedSql(settings)), QUERY_DEADLINE_MS);
      const { standby, fence, rules = "", read_only: readOnly } = rows[0] ?? {};
      this.shownRules = rules;
      const logins = parseJson(readOnly || "[]") as readonly Login[];
      this.readOnly.record(
        fence === "t" ? [...logins, ALL_LOGINS] : logins,
        this.#clock.nowMs(),
        startedAtMs,
      );
      if (!isReadOnly && (standby !== "f" || fence !== "f")) throw new Error(READ_ONLY_FAILURE);
      this.#hasPassed = true;
      this.#lastGoodState = isReadOnly ? "read-only" : "serving";
      this.#failure = null;
      this.#hasRefusalFunction = rows[0]?.["has_standing"] === "t";
      this.processCount = rows[0]?.["processes"] ?? "";
      return rows.map(({ datname: name = "", oid, datallowconn }) => ({
        name,
        oid: Number(oid),
        isOpen: datallowconn === "t",
      }));
    } catch (error) {
      const why = `a query through it fails: ${messageOf(error)}`;
      // A pooler at `max_client_conn` is busy, not broken, and a load balancer must not disconnect all its
      // clients.
      if (why.includes("max_client_conn")) return null;
      // The factor allows for a timer that fires a little early.
      const hasTimedOut = this.#clock.nowMs() - startedAtMs >= 0.9 * QUERY_DEADLINE_MS;
      const borneMs = Math.max(FAILURE_GRACE_MS, hasTimedOut ? patienceMs + NEXT_CHECK_MARGIN_MS : 0);
      if (round === this.#checkGeneration) this.#recordFailure(why, startedAtMs, borneMs);
      return null;
    } finally {
      this.#isRunning = false;
    }
  }

  #recordFailure(why: string, startedAtMs: number, borneMs: number): void {
    const previous = this.#failure;
    const isCrowded = [...this.#serverFullPrefixes].some((prefix) => why.includes(prefix));
    const hasCrowdingEnded = previous?.kind === "crowded" && !isCrowded;
    this.#failure = {
      why,
      sinceMs: previous?.sinceMs ?? startedAtMs,
      borneMs,
      kind: isCrowded ? "crowded" : failureKindOf(why),
      crowdedUntilMs: hasCrowdingEnded ? startedAtMs : (previous?.crowdedUntilMs ?? null),
    };
  }

  /**
   * Finds out whether the failure means that the server has no free connection. PgBouncer forwards a server's
   * error without its SQLSTATE, so this method logs in directly to learn the server's wording of that error.
   * Never rejects.
   */
  async diagnoseFailure(login: PoolerLogin): Promise<void> {
    const failure = this.#failure;
    if (this.#isDiagnosing || failure?.kind !== "other") return;
    if (this.#clock.nowMs() - failure.sinceMs < DIAGNOSIS_DELAY_MS) return;
    this.#isDiagnosing = true;
    const run = { ...login, deadlineMs: QUERY_DEADLINE_MS };
    const result = await psql({ ...run, script: "" });
    if (!result.ok && isServerUnavailableMessage(result.error.why) && (await isAccepting(run)))
      this.#serverFullPrefixes.add(
        LIBPQ_REFUSAL.exec(result.error.stderr)?.[1]?.slice(0, MESSAGE_PREFIX_CHARS) ?? result.error.why,
      );
    this.#isDiagnosing = false;
  }

  /**
   * Checks whether read-only clients (those of `NAME_ro`) could log in. The result matters only while queries
   * to the primary fail. Never rejects.
   */
  async probeReaders(): Promise<void> {
    if (this.#isProbingReaders) return;
    this.#isProbingReaders = true;
    const target = { socketPath: this.#socketPath, user: POOLER_ROLE, database: INTERNAL_NAMES.standby };
    const session = new PoolerSession(target, this.#clock);
    try {
      await session.query(`SELECT FROM ${LOGIN_FUNCTION}('', '')`, QUERY_DEADLINE_MS);
      this.servedReadersAtMs = this.#clock.nowMs();
    } catch (error) {
      // A failure is not recorded: it shows as the lack of a recent success. A pooler at `max_client_conn` is
      // busy, not broken.
      if (messageOf(error).includes("max_client_conn")) this.servedReadersAtMs = this.#clock.nowMs();
    } finally {
      session.close();
      this.#isProbingReaders = false;
    }
  }

  async readGroups(asked: GroupsRequest): Promise<GroupMembers> {
    return parseGroups(asked, await this.#session.query(groupQuery(asked), QUERY_DEADLINE_MS));
  }

  /** Runs another query on the primary, in the check's session. */
  query(sql: string): Promise<readonly Row[]> {
    return this.#session.query(sql, QUERY_DEADLINE_MS);
  }

  /**
   * Asks the primary whether these roles may log in, and for their password hashes. Each name is sent as its
   * bytes, as in a login.
   */
  async logins(roles: readonly string[]): Promise<RoleLogins> {
    if (roles.length === 0) return new Map();
    const hex = roles.map((role) => Buffer.from(role).toString("hex")).join(",");
    const name = "convert_from(decode(hex, 'hex'), getdatabaseencoding())";
    const rows = await this.#session.query(
      `SELECT secret, oid, standing.* FROM unnest('{${hex}}'::text[]) WITH ORDINALITY AS asked (hex, at)
        CROSS JOIN ${LOGIN_FUNCTION}(${name}, '') AS answer
        CROSS JOIN ${this.#hasRefusalFunction ? `${REFUSAL_FUNCTION}(${name})` : "(SELECT)"} AS standing
        LEFT JOIN pg_catalog.pg_roles ON rolname = answer.login ORDER BY at`,
      QUERY_DEADLINE_MS,
    );
    return new Map(
      rows.map(({ secret = "", oid = "", refusal = "", salt = "" }, index) => [
        roles[index] ?? "",
        isUnusableHash(secret) ? { oid, refusal, password: salt } : { oid, refusal: null, password: secret },
      ]),
    );
  }
}

/** Classifies a failure by its text. PgBouncer forwards the server's error message. */
function failureKindOf(why: string): PoolerFailure["kind"] {
  if (why.endsWith(READ_ONLY_FAILURE)) return "read-only";
  return CREDENTIALS_REFUSED.test(why) ? "refused" : "other";
}

/**
 * Probes a server directly, without PgBouncer. `writable` means that the server is a primary that is not
 * fenced. `refuses` means that it runs but rejects the pooler's credentials; the password changes when a
 * member is removed.
 */
export async function probeServer(
  settings: PoolerSettings,
  login: PoolerLogin,
): Promise<"writable" | "refuses" | "other"> {
  const script = [`SELECT NOT pg_catalog.pg_is_in_recovery() AND NOT ${isFencedSql(settings)}`];
  const result = await psql({ ...login, script, deadlineMs: QUERY_DEADLINE_MS });
  if (result.ok) return result.value.lines[0] === "t" ? "writable" : "other";
  return CREDENTIALS_REFUSED.test(result.error.message) ? "refuses" : "other";
}
