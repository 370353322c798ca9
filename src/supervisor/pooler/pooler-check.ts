/**
 * Checks whether the pooler works, in the way that a client would: by sending a query through it to the
 * primary. The same query also reads the primary's databases, its read-only defaults and the revision of its
 * rules.
 */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import type { GroupMembers, GroupsQuestion } from "../../cluster/pooler/group-members.ts";
import type { ListeningView, PoolerFailure } from "../../cluster/pooler/listening.ts";
import type { PooledDatabase, PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import type { Login } from "../../cluster/pooler/renewal.ts";
import { lacksConnection, REFUSAL } from "../../cluster/status/crowding.ts";
import { FENCE_MARK, READ_ONLY } from "../../cluster/status/read-only.ts";
import { groupQuery, parseGroups } from "../../postgres/pooler/group-query.ts";
import {
  isRefusal,
  LOGIN_FUNCTION,
  STANDING_FUNCTION,
  STANDING_SIGNATURE,
} from "../../postgres/pooler/login-function.ts";
import { PoolerSession, type Row } from "../../postgres/pooler/pooler-session.ts";
import { OWN_NAMES } from "../../postgres/pooler/render-pooler.ts";
import { isAccepting, type PsqlRun, psql } from "../../postgres/psql.ts";
import type { Logins } from "./login-watch.ts";
import { ALL_LOGINS, ReadOnlyWatch } from "./read-only-watch.ts";

const ANSWER_MS = 3_000;
/**
 * How long checks must fail before the pooler is reported as failing. A load balancer that takes the pooler
 * out closes its clients' connections, so a failover gets time to be noticed first.
 */
const FAILING_MS = 5_000;
/**
 * The time that is added to the heartbeat timeout for an unresponsive server. When the server answers again,
 * the running check still has to end and the next one has to start.
 */
const NEXT_CHECK_MS = ANSWER_MS + 1_000;

const isOn = (name: string) => `(pg_catalog.current_setting('${name}', true) IS NOT DISTINCT FROM 'on')`;
const isFenced = ({ marksFence }: Pick<PoolerSettings, "marksFence">) =>
  isOn(marksFence ? FENCE_MARK : READ_ONLY);

/**
 * SQL for the pairs of role and database (`Login`) that are read-only by default. This session's own value is
 * used only if it comes from the server's configuration file, because a value from the session's login may be
 * outdated.
 */
const READ_ONLY_LOGINS = `SELECT json_agg(login) FROM (
  SELECT coalesce(pg_get_userbyid(nullif(setrole, 0)), '') AS role, coalesce(datname, '') AS database
    FROM pg_db_role_setting LEFT JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting
    WHERE setting ~* '^${READ_ONLY}=(on|[ty1])'
  UNION ALL SELECT '', '' FROM pg_settings
    WHERE ${isOn(READ_ONLY)} AND name = '${READ_ONLY}' AND source = 'configuration file') AS login`;

/**
 * The check's query, which calls the login function so that it fails if clients' logins would. The `RESET` is
 * needed because PgBouncer may have restored an earlier read-only default for this session, which would hide
 * the server's.
 */
const checkQuery = (fence: string) => `RESET ${READ_ONLY};
  SELECT datname, oid, datallowconn, pg_catalog.pg_is_in_recovery() AS standby, ${fence} AS fence,
    CASE WHEN row_number() OVER (ORDER BY datname) = 1 THEN (${READ_ONLY_LOGINS}) END AS read_only,
    (SELECT pg_catalog.obj_description('public'::pg_catalog.regnamespace, 'pg_namespace')) AS rules,
    to_regprocedure('${STANDING_SIGNATURE}') IS NOT NULL AS has_standing,
    (SELECT count(*) FROM pg_catalog.pg_stat_get_backend_idset()) AS processes
  FROM pg_catalog.pg_database
  WHERE EXISTS (SELECT FROM ${LOGIN_FUNCTION}('', '')) ORDER BY 1`;

const TAKES_NO_WRITES = "the server that it connects to is read-only";
/**
 * Matches an error that refuses the pooler's password or certificate. PostgreSQL names the role in every
 * language. An error that mentions `pg_hba` is about a missing rule, not about the password. The other
 * alternatives match OpenSSL's messages.
 */
const REFUSED = new RegExp(`^(?!.*pg_hba).*\\W${POOLER_ROLE}[^\\w.]|certificate|unknown ca`, "s");
/**
 * How many characters of a server's message are compared. PgBouncer truncates such a message, but not to
 * fewer characters than this.
 */
const WORDS_KEPT = 24;
/**
 * How long a failure must last before `explain` runs `psql`. Most failures pass sooner, and a failover has no
 * time to spare for starting a program.
 */
const UNEXPLAINED_MS = 1_000;

/** What `psql` needs to log in directly to a server as the pooler's role. */
export type PoolerLogin = Pick<PsqlRun, "binDirectory" | "session">;

export class PoolerCheck {
  readonly readOnly = new ReadOnlyWatch();
  /**
   * The revision of the rules that the primary shows, as `shownRulesOf` formats it. Null if no server has
   * answered yet.
   */
  shownRules: string | null = null;
  /** The number of processes that the primary had at the last check. */
  processes = "";
  /** When `tryReaders` last succeeded, or null if it never has. */
  servedReadersAtMs: number | null = null;
  readonly #socketPath: string;
  readonly #session: PoolerSession;
  readonly #clock: Clock;
  #found: "starting" | "serving" | "read-only" = "starting";
  #failure: (PoolerFailure & { readonly why: string }) | null = null;
  /** Increases when a failure of the running check would be outdated, so that such a failure is ignored. */
  #round = 0;
  #isUnderWay = false;
  #isTryingReaders = false;
  #isExplaining = false;
  /** The first characters of each message with which a server has reported that it has no free connection. */
  readonly #crowdedWords = new Set<string>();
  #hasStanding = false;
  #hasPassed = false;

  constructor(socketPath: string, clock: Clock) {
    this.#session = new PoolerSession({ socketPath, user: POOLER_ROLE, database: OWN_NAMES.primary }, clock);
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
    return { state: this.#found };
  }

  /**
   * Forgets earlier results. It is called when the pooler pauses, resumes or is routed to another server,
   * because earlier failures mean nothing for the time after that.
   */
  beginAnew(): void {
    this.#round += 1;
    this.#hasPassed = false;
    if (this.verdict.state === "failing") this.#found = "starting";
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
    if (this.#isUnderWay) return null;
    const [round, beganAtMs] = [this.#round, this.#clock.nowMs()];
    this.#isUnderWay = true;
    try {
      const rows = await this.#session.query(checkQuery(isFenced(settings)), ANSWER_MS);
      const { standby, fence, rules = "", read_only: readOnly } = rows[0] ?? {};
      this.shownRules = rules;
      const logins = parseJson(readOnly || "[]") as readonly Login[];
      this.readOnly.note(fence === "t" ? [...logins, ALL_LOGINS] : logins, this.#clock.nowMs(), beganAtMs);
      if (!isReadOnly && (standby !== "f" || fence !== "f")) throw new Error(TAKES_NO_WRITES);
      this.#hasPassed = true;
      this.#found = isReadOnly ? "read-only" : "serving";
      this.#failure = null;
      this.#hasStanding = rows[0]?.["has_standing"] === "t";
      this.processes = rows[0]?.["processes"] ?? "";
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
      const isSilent = this.#clock.nowMs() - beganAtMs >= 0.9 * ANSWER_MS;
      const borneMs = Math.max(FAILING_MS, isSilent ? patienceMs + NEXT_CHECK_MS : 0);
      const kind = [...this.#crowdedWords].some((words) => why.includes(words)) ? "crowded" : kindOf(why);
      if (round === this.#round)
        this.#failure = { why, sinceMs: this.#failure?.sinceMs ?? beganAtMs, borneMs, kind };
      return null;
    } finally {
      this.#isUnderWay = false;
    }
  }

  /**
   * Finds out whether the failure means that the server has no free connection. PgBouncer forwards a server's
   * error without its SQLSTATE, so this method logs in directly to learn the server's wording of that error.
   * Never rejects.
   */
  async explain(login: PoolerLogin): Promise<void> {
    const failure = this.#failure;
    if (this.#isExplaining || failure?.kind !== "other") return;
    if (this.#clock.nowMs() - failure.sinceMs < UNEXPLAINED_MS) return;
    this.#isExplaining = true;
    const run = { ...login, deadlineMs: ANSWER_MS };
    const ran = await psql({ ...run, script: "" });
    if (!ran.ok && lacksConnection(ran.error.why) && (await isAccepting(run)))
      this.#crowdedWords.add(REFUSAL.exec(ran.error.stderr)?.[1]?.slice(0, WORDS_KEPT) ?? ran.error.why);
    this.#isExplaining = false;
  }

  /**
   * Checks whether readers could log in. The result matters only while writers' queries fail. Never rejects.
   */
  async tryReaders(): Promise<void> {
    if (this.#isTryingReaders) return;
    this.#isTryingReaders = true;
    const place = { socketPath: this.#socketPath, user: POOLER_ROLE, database: OWN_NAMES.standby };
    const session = new PoolerSession(place, this.#clock);
    try {
      await session.query(`SELECT FROM ${LOGIN_FUNCTION}('', '')`, ANSWER_MS);
      this.servedReadersAtMs = this.#clock.nowMs();
    } catch (error) {
      // A failure is not recorded: it shows as the lack of a recent success. A pooler at `max_client_conn` is
      // busy, not broken.
      if (messageOf(error).includes("max_client_conn")) this.servedReadersAtMs = this.#clock.nowMs();
    } finally {
      session.close();
      this.#isTryingReaders = false;
    }
  }

  async groups(asked: GroupsQuestion): Promise<GroupMembers> {
    return parseGroups(asked, await this.#session.query(groupQuery(asked), ANSWER_MS));
  }

  /** Runs another query on the primary, in the check's session. */
  ask(sql: string): Promise<readonly Row[]> {
    return this.#session.query(sql, ANSWER_MS);
  }

  /**
   * Asks the primary whether these roles may log in, and for their password hashes. Each name is sent as its
   * bytes, as in a login.
   */
  async logins(roles: readonly string[]): Promise<Logins> {
    if (roles.length === 0) return new Map();
    const hex = roles.map((role) => Buffer.from(role).toString("hex")).join(",");
    const name = "convert_from(decode(hex, 'hex'), getdatabaseencoding())";
    const rows = await this.#session.query(
      `SELECT secret, oid, standing.* FROM unnest('{${hex}}'::text[]) WITH ORDINALITY AS asked (hex, at)
        CROSS JOIN ${LOGIN_FUNCTION}(${name}, '') AS answer
        CROSS JOIN ${this.#hasStanding ? `${STANDING_FUNCTION}(${name})` : "(SELECT)"} AS standing
        LEFT JOIN pg_catalog.pg_roles ON rolname = answer.login ORDER BY at`,
      ANSWER_MS,
    );
    return new Map(
      rows.map(({ secret = "", oid = "", refusal = "", salt = "" }, at) => [
        roles[at] ?? "",
        isRefusal(secret) ? { oid, refusal, password: salt } : { oid, refusal: null, password: secret },
      ]),
    );
  }
}

/** Classifies a failure by its text. PgBouncer forwards the server's error message. */
function kindOf(why: string): PoolerFailure["kind"] {
  if (why.endsWith(TAKES_NO_WRITES)) return "read-only";
  return REFUSED.test(why) ? "refused" : "other";
}

/**
 * Probes a server directly, without PgBouncer. `writable` means that the server is a primary that is not
 * fenced. `refuses` means that it runs but rejects the pooler's credentials; the password changes when a
 * member is removed.
 */
export async function tryServer(
  settings: PoolerSettings,
  login: PoolerLogin,
): Promise<"writable" | "refuses" | "other"> {
  const script = [`SELECT NOT pg_catalog.pg_is_in_recovery() AND NOT ${isFenced(settings)}`];
  const ran = await psql({ ...login, script, deadlineMs: ANSWER_MS });
  if (ran.ok) return ran.value.lines[0] === "t" ? "writable" : "other";
  return REFUSED.test(ran.error.message) ? "refuses" : "other";
}
