/**
 * The table of which roles a pooler refuses, and why. The SQL login function is generated from this table
 * (`login-function.ts`), and commands evaluate a change against the same table before they make it.
 */
import { quoteShellArgument } from "../replication/slot-advice.ts";
import type { ObservedRole } from "../roles/catalog.ts";
import {
  type DeclaredChanges,
  type DeclaredSpec,
  PRIVILEGED_PREDEFINED_ROLES,
  PRIVILEGED_ROLE_FLAGS,
  roleSpecOf,
} from "../roles/declared.ts";
import { loginName, namesOfRole, roleOfLogin } from "../roles/login-pair.ts";
import type { PoolerSpec } from "./pooler-spec.ts";

/** The attributes of an existing role that decide whether a pooler refuses it. */
export interface RoleLoginFacts
  extends Pick<ObservedRole, "login" | "connectionLimit" | "password" | "validUntil"> {
  readonly name: string;
  readonly isPowerful: boolean;
  /**
   * Whether an admin has admitted the role to the poolers. `own` means that the admission is for this role,
   * and `former` that it was for an earlier role of the same name.
   */
  readonly admission: "none" | "own" | "former";
}

interface RefusalRule {
  /**
   * The condition in SQL. In it, `asked` is the role's row of `pg_authid`, and `admitted` is the OID of the
   * role for which this name was admitted.
   */
  readonly sql: string;
  /** The same condition in TypeScript. @param now the current time, in the format of `validUntil`. */
  readonly holds: (role: RoleLoginFacts, now: string) => boolean;
  /** The reason, as a clause that follows the word "because". */
  readonly because: string;
  /** Returns the remedy. @param role the role's name, quoted for a shell. */
  readonly wayOut: (role: string) => string;
  /**
   * If set, connected clients stay connected, as they would on PostgreSQL's own port. The pooler already
   * knows their password.
   */
  readonly keepsClients?: true;
}

const RESERVED_ROLE_PREFIX = "guacamole_";
const CONNECT_DIRECTLY = "connect directly to PostgreSQL's port";

/**
 * An SQL condition that is true if a role is privileged, by itself or through a group. `asked` is the alias
 * of the role's row of `pg_authid`.
 */
const IS_PRIVILEGED_SQL = `EXISTS (
      WITH RECURSIVE held(id) AS (
        SELECT asked.oid UNION SELECT roleid FROM pg_catalog.pg_auth_members JOIN held ON member = id)
      SELECT FROM held JOIN pg_catalog.pg_authid ON oid = id
      WHERE ${PRIVILEGED_ROLE_FLAGS.map((power) => `rol${power === "superuser" ? "super" : power}`).join(" OR ")}
        OR rolname IN (${[...PRIVILEGED_PREDEFINED_ROLES].map((name) => `'${name}'`).join(", ")}))`;

/**
 * The reasons for refusing a role. The first one that applies is reported, so the reasons that leave clients
 * connected come last.
 */
export const REFUSAL_RULES = {
  missing: {
    sql: "asked.oid IS NULL",
    holds: () => false,
    because: "it does not exist",
    wayOut: () => "give its clients another role",
  },
  own: {
    sql: `starts_with(asked.rolname, '${RESERVED_ROLE_PREFIX}')`,
    holds: ({ name }) => name.startsWith(RESERVED_ROLE_PREFIX),
    because: "it is a break-glass role, or one of guacamole's own roles",
    wayOut: () => CONNECT_DIRECTLY,
  },
  "no-login": {
    sql: "NOT asked.rolcanlogin",
    holds: ({ login }) => !login,
    because: "it has NOLOGIN",
    wayOut: (role) => `run 'guacamole role set ${role} --login'`,
  },
  "no-connections": {
    sql: "asked.rolconnlimit = 0",
    holds: ({ connectionLimit }) => connectionLimit === 0,
    because: "it has CONNECTION LIMIT 0",
    wayOut: (role) => `run 'guacamole role set ${role} --connection-limit -1'`,
  },
  "no-password": {
    sql: "asked.rolpassword IS NULL",
    holds: ({ password }) => password === null,
    because: "it has no password",
    wayOut: (role) => `run 'guacamole role password ${role}'`,
  },
  expired: {
    sql: "asked.rolvaliduntil < statement_timestamp()",
    holds: ({ validUntil }, now) => validUntil !== null && validUntil < now,
    because: "its password has expired (VALID UNTIL)",
    wayOut: (role) => `run 'guacamole role set ${role} --valid-until forever'`,
    keepsClients: true,
  },
  powerful: {
    sql: `admitted IS NULL AND ${IS_PRIVILEGED_SQL}`,
    holds: ({ isPowerful, admission }) => isPowerful && admission === "none",
    because: "it is privileged, through an attribute such as CREATEROLE or a group such as pg_read_all_data",
    wayOut: (role) => `run 'guacamole pooler admit ${role}' as an admin, or ${CONNECT_DIRECTLY}`,
    keepsClients: true,
  },
  "admitted-former": {
    sql: `admitted <> asked.oid::text AND ${IS_PRIVILEGED_SQL}`,
    holds: ({ isPowerful, admission }) => isPowerful && admission === "former",
    because: "it is privileged, and only an earlier role of that name was admitted",
    wayOut: (role) => `run 'guacamole pooler admit ${role} --revoke' and 'guacamole pooler admit ${role}'`,
    keepsClients: true,
  },
} as const satisfies Readonly<Record<string, RefusalRule>>;

export type Refusal = keyof typeof REFUSAL_RULES;

/**
 * Returns why a pooler refuses the role, or null if the role may log in.
 * @param role null if no role of that name exists.
 */
export function refusalOf(role: RoleLoginFacts | null, now: string): Refusal | null {
  if (role === null) return "missing";
  return (
    (Object.keys(REFUSAL_RULES) as Refusal[]).find((each) => REFUSAL_RULES[each].holds(role, now)) ?? null
  );
}

/**
 * Returns the texts for a reason of refusal. The login function of another release may give an unknown reason
 * or no reason, which gets a general text.
 */
export function refusalRuleOf(refusal: string): Omit<RefusalRule, "sql" | "holds"> {
  if (Object.hasOwn(REFUSAL_RULES, refusal)) return REFUSAL_RULES[refusal as Refusal];
  return { because: "it is locked or privileged", wayOut: () => CONNECT_DIRECTLY };
}

/**
 * Returns the remedy for a refused role or login. An earlier login of a rotated password must not be opened
 * again, because its password may have leaked.
 */
export function remedyForRefusal(declared: DeclaredSpec | undefined, role: string, refusal: string): string {
  const owner = roleOfLogin(declared, role);
  const logins = roleSpecOf(declared, owner)?.logins;
  const newest = logins === undefined ? role : loginName(owner, logins.newest);
  return newest === role
    ? refusalRuleOf(refusal).wayOut(quoteShellArgument(owner))
    : `give its clients the login ${newest}`;
}

/**
 * Returns the names that may log in although they are privileged. A role with password rotation logs in under
 * its two login names, so those are included.
 */
export function admittedNames(spec: {
  readonly pooler?: PoolerSpec;
  readonly declared?: DeclaredSpec;
}): readonly string[] {
  return Object.entries(spec.pooler?.roles ?? {})
    .flatMap(([name, { admit }]) => (admit === true ? namesOfRole(spec.declared, name) : []))
    .sort();
}

/** Whether the poolers admit a role, and what the role's access depends on. */
export interface RoleAccess {
  readonly refusal: Refusal | null;
  readonly isPowerful: boolean;
  /** The password hash, as in `pg_authid`. It never leaves the members. */
  readonly password: string | null;
  /** The role's `VALID UNTIL`. Absent if it has none. */
  readonly validUntil?: string;
  /** The roles of which this role is a direct or indirect member. */
  readonly groups: readonly string[];
  /**
   * Of the database names that clients ask for (`RoleAccessRequest.used`), those on which the role has no
   * `CONNECT` privilege.
   */
  readonly closed: readonly string[];
}

/** A role whose clients a pooler has refused recently. */
export interface RefusedRole {
  readonly role: string;
  /** Either a `Refusal` or `PASSWORD_CHANGED`. */
  readonly why: string;
}

export const PASSWORD_CHANGED = "password-changed";

/**
 * How long a refused role is reported after its last client or login attempt, unless it is admitted again
 * earlier.
 */
export const REFUSAL_REPORTED_MS = 600_000;

/** The roles to evaluate, and a planned change to evaluate them against. */
export interface RoleAccessRequest {
  readonly names: readonly string[];
  /** The planned changes of declared roles and databases. If absent, no declaration changes. */
  readonly roles?: DeclaredChanges["roles"];
  readonly databases?: DeclaredChanges["databases"];
  /**
   * The database names that clients ask for, including names with the readers' suffix. If absent, no name is
   * checked.
   */
  readonly used?: readonly string[];
  /**
   * The privileged roles and logins that may log in through the poolers after the planned change
   * (`admittedNames`). If absent, the admissions stay as they are on the server.
   */
  readonly admitted?: readonly string[];
}

/** A role's access to the poolers before (`now`) and after a planned change. */
export interface RoleAccessChange {
  readonly name: string;
  readonly now: RoleAccess;
  readonly after: RoleAccess;
}
