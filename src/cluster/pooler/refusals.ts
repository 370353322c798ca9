/**
 * Which roles a pooler refuses, and why. The login function is made of this table (`login-function.ts`), and commands judge a change by it
 * before the change is made.
 */
import type { ObservedRole } from "../roles/catalog.ts";
import {
  type DeclaredChanges,
  type DeclaredSpec,
  POWERFUL_ROLES,
  POWERS,
  roleSpecOf,
} from "../roles/declared.ts";
import { loginName } from "../roles/login-pair.ts";
import type { PoolerSpec } from "./pooler-spec.ts";

/** A role that exists. */
export interface JudgedRole
  extends Pick<ObservedRole, "login" | "connectionLimit" | "password" | "validUntil"> {
  readonly name: string;
  readonly isPowerful: boolean;
  /** `former`: the admission was for an earlier role of this name. */
  readonly admission: "none" | "own" | "former";
}

interface Ground {
  /** `asked` is the role's row of `pg_authid`, and `admitted` the oid that an admission of its name is for. */
  readonly sql: string;
  /** @param now as in `validUntil`. */
  readonly holds: (role: JudgedRole, now: string) => boolean;
  /** Continues "because". */
  readonly because: string;
  /** @param role as a shell takes it. */
  readonly wayOut: (role: string) => string;
  /** Connected clients stay, as on PostgreSQL's own port. The pooler knows their password already. */
  readonly keepsClients?: true;
}

const OWN_PREFIX = "guacamole_";
const DIRECTLY = "connect directly to PostgreSQL's port";

const IS_POWERFUL = `EXISTS (
      WITH RECURSIVE held(id) AS (
        SELECT asked.oid UNION SELECT roleid FROM pg_catalog.pg_auth_members JOIN held ON member = id)
      SELECT FROM held JOIN pg_catalog.pg_authid ON oid = id
      WHERE ${POWERS.map((power) => `rol${power === "superuser" ? "super" : power}`).join(" OR ")}
        OR rolname IN (${[...POWERFUL_ROLES].map((name) => `'${name}'`).join(", ")}))`;

/** The first that holds is the reason, so those that keep clients come last. */
export const GROUNDS = {
  missing: {
    sql: "asked.oid IS NULL",
    holds: () => false,
    because: "it does not exist",
    wayOut: () => "give its clients another role",
  },
  own: {
    sql: `starts_with(asked.rolname, '${OWN_PREFIX}')`,
    holds: ({ name }) => name.startsWith(OWN_PREFIX),
    because: "it is a break-glass role, or one of guacamole's own roles",
    wayOut: () => DIRECTLY,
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
    sql: `admitted IS NULL AND ${IS_POWERFUL}`,
    holds: ({ isPowerful, admission }) => isPowerful && admission === "none",
    because: "it is privileged, through an attribute such as CREATEROLE or a group such as pg_read_all_data",
    wayOut: (role) => `run 'guacamole pooler admit ${role}' as an admin, or ${DIRECTLY}`,
    keepsClients: true,
  },
  "admitted-former": {
    sql: `admitted <> asked.oid::text AND ${IS_POWERFUL}`,
    holds: ({ isPowerful, admission }) => isPowerful && admission === "former",
    because: "it is privileged, and only an earlier role of that name was admitted",
    wayOut: (role) => `run 'guacamole pooler admit ${role} --revoke' and 'guacamole pooler admit ${role}'`,
    keepsClients: true,
  },
} as const satisfies Readonly<Record<string, Ground>>;

export type Refusal = keyof typeof GROUNDS;

/** Null: it comes. @param role null: there is none of that name. */
export function refusalOf(role: JudgedRole | null, now: string): Refusal | null {
  if (role === null) return "missing";
  return (Object.keys(GROUNDS) as Refusal[]).find((each) => GROUNDS[each].holds(role, now)) ?? null;
}

/** The function of another release may give a reason that is not known here, or none. */
export function groundOf(refusal: string): Omit<Ground, "sql" | "holds"> {
  if (Object.hasOwn(GROUNDS, refusal)) return GROUNDS[refusal as Refusal];
  return { because: "it is locked or privileged", wayOut: () => DIRECTLY };
}

/** The names that may come although they are powerful. A role whose password is rotated comes by its two logins. */
export function admittedNames(spec: {
  readonly pooler?: PoolerSpec;
  readonly declared?: DeclaredSpec;
}): readonly string[] {
  return Object.entries(spec.pooler?.roles ?? {})
    .flatMap(([name, { admit }]) => {
      if (admit !== true) return [];
      const isRotated = roleSpecOf(spec.declared, name)?.logins !== undefined;
      return isRotated ? [name, loginName(name, "a"), loginName(name, "b")] : [name];
    })
    .sort();
}

/** How a role stands with the poolers. */
export interface Standing {
  readonly refusal: Refusal | null;
  readonly isPowerful: boolean;
  /** As in `pg_authid`. It never leaves the members. */
  readonly password: string | null;
  /** The roles that it is a member of, directly or not. */
  readonly groups: readonly string[];
  /** Those of the question's `used` on which it has no `CONNECT`. */
  readonly closed: readonly string[];
}

/** A role whose clients a pooler has turned away lately. */
export interface TurnedAway {
  readonly role: string;
  /** A `Refusal`, or `PASSWORD_CHANGED`. */
  readonly why: string;
}

export const PASSWORD_CHANGED = "password-changed";

/** A role is reported for so long after its last client or attempt, unless it may come again before. */
export const TURNED_AWAY_MS = 600_000;

/** Roles, and a change that is not made yet. */
export interface RolesQuestion {
  readonly names: readonly string[];
  /** Absent: no declaration changes. */
  readonly roles?: DeclaredChanges["roles"];
  readonly databases?: DeclaredChanges["databases"];
  /** The names that clients ask for, also those of readers. Absent: none. */
  readonly used?: readonly string[];
  /** `admittedNames` after the change. Absent: as on the server. */
  readonly admitted?: readonly string[];
}

export interface JudgedChange {
  readonly name: string;
  readonly now: Standing;
  readonly after: Standing;
}
