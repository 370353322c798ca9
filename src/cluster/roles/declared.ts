import { byName } from "../../base/records.ts";
import type {
  LogicalSlotSpec,
  PublicationSpec,
  SubscriptionSpec,
} from "../replication/logical-replication.ts";
import { type DefaultGrants, MADE_KINDS, type ObjectGrants } from "./grants.ts";

/**
 * The declared roles and databases (`roadmap/0007-declared-roles.md`). Attributes that a declaration does not name
 * stay as they are on the server.
 */
export interface DeclaredSpec {
  /** The generation of the last change. The primary's member reports the revision that it has compared. */
  readonly revision: number;
  /** `report`: manual changes are only reported. Absent: they are reverted. */
  readonly drift?: "report";
  /** By name. */
  readonly roles?: Readonly<Record<string, RoleSpec>>;
  readonly databases?: Readonly<Record<string, DatabaseSpec>>;
}

/** The declaration of a role. */
export interface RoleSpec {
  /** The generation of the last change. */
  readonly since: number;
  /** The declaration was made with the scope `admin`, so it may give or change the rights of a superuser. */
  readonly isTrusted?: true;
  /** The role is to be dropped. The declaration has no other fields then. */
  readonly isAbsent?: true;
  /** A command has ordered the drop, so it means one role, and a later role of that name stays. From feature level 8 on. */
  readonly isOnce?: true;
  readonly login?: boolean;
  readonly superuser?: boolean;
  readonly createdb?: boolean;
  readonly createrole?: boolean;
  readonly replication?: boolean;
  readonly bypassrls?: boolean;
  readonly inherit?: boolean;
  /** -1: no limit. */
  readonly connectionLimit?: number;
  /** UTC with milliseconds, as `Date.toISOString` writes it. Null: no expiry. */
  readonly validUntil?: string | null;
  /** A SCRAM verifier (`base/scram.ts`), never a password. Null: no password, so nobody can log in with one. */
  readonly password?: string | null;
  /** By the other role's name. */
  readonly memberOf?: Readonly<Record<string, Membership>>;
  /** By parameter. Null: the role has no value of its own. */
  readonly settings?: RoleSettings;
  /** Settings of this role in single databases, by the database's name. */
  readonly databaseSettings?: Readonly<Record<string, RoleSettings>>;
  /** Password rotation: the role has two logins, so that an old and a new password work at the same time. */
  readonly rotation?: RotationSpec;
  /** Set by the first rotation: which login has the newest password. */
  readonly logins?: LoginPair;
}

/** The fields that a request can declare. The other fields of a `RoleSpec` are guacamole's own notes. */
export type RoleField = Exclude<keyof RoleSpec, "since" | "isTrusted" | "isAbsent" | "isOnce" | "logins">;
export type DatabaseField = Exclude<keyof DatabaseSpec, "since" | "isTrusted" | "isAbsent">;

/** The role itself, or one of its two logins. */
export type Login = "self" | "a" | "b";

/** The state of the rotation. Only a rotation changes it, and no other declaration of the role. */
export interface LoginPair {
  /** The login with the newest password, which does not expire. */
  readonly newest: Exclude<Login, "self">;
  /**
   * The previous login, whose password works until this time: UTC with milliseconds, as `Date.toISOString` writes it.
   */
  readonly previous: { readonly login: Login; readonly until: string };
  /**
   * These names make `secrets.ts` mask the values. Absent: the login keeps the password that it has on the server.
   */
  readonly selfVerifier?: string;
  readonly aVerifier?: string;
  readonly bVerifier?: string;
}

/** The settings of the password rotation. */
export interface RotationSpec {
  /** How long the previous password works if a rotation names no time. */
  readonly overlapSeconds: number;
}

/** The declaration of a database. */
export interface DatabaseSpec {
  /** See `RoleSpec`. */
  readonly since: number;
  readonly isTrusted?: true;
  /** The database is to be dropped. The declaration has no other fields then. */
  readonly isAbsent?: true;
  readonly owner?: string;
  /** Used when the database is created. Encoding and locale of an existing database cannot be changed. */
  readonly template?: string;
  readonly encoding?: string;
  readonly locale?: string;
  /** -1: no limit. */
  readonly connectionLimit?: number;
  readonly settings?: RoleSettings;
  /** By name. Null: the extension is to be dropped. */
  readonly extensions?: Readonly<Record<string, ExtensionSpec | null>>;
  readonly schemas?: Readonly<Record<string, SchemaSpec | null>>;
  /** By role (`public`: every role): exactly these privileges. */
  readonly privileges?: Readonly<Record<string, readonly DatabasePrivilege[]>>;
  /** Default privileges in all schemas, by the role that creates the objects. */
  readonly defaultPrivileges?: Readonly<Record<string, DefaultGrants>>;
  /** By name. Null: it is dropped. */
  readonly publications?: Readonly<Record<string, PublicationSpec | null>>;
  readonly subscriptions?: Readonly<Record<string, SubscriptionSpec | null>>;
  readonly logicalSlots?: Readonly<Record<string, LogicalSlotSpec | null>>;
}

export interface ExtensionSpec {
  readonly schema?: string;
  readonly version?: string;
}

export interface SchemaSpec {
  readonly owner?: string;
  readonly privileges?: Readonly<Record<string, readonly SchemaPrivilege[]>>;
  readonly tables?: ObjectGrants;
  readonly sequences?: ObjectGrants;
  readonly functions?: ObjectGrants;
  readonly types?: ObjectGrants;
  readonly columns?: ObjectGrants;
  /** Default privileges in this schema, by the role that creates the objects. They add to those for all schemas. */
  readonly defaultPrivileges?: Readonly<Record<string, DefaultGrants>>;
}

export const DATABASE_PRIVILEGES = ["connect", "create", "temporary"] as const;
export type DatabasePrivilege = (typeof DATABASE_PRIVILEGES)[number];
export const SCHEMA_PRIVILEGES = ["usage", "create"] as const;
export type SchemaPrivilege = (typeof SCHEMA_PRIVILEGES)[number];

/** PostgreSQL's name for every role, in privileges. */
export const EVERYBODY = "public";

/** Guacamole or every new database depends on these, so declaring them needs `admin`. */
export const OWN_DATABASES: ReadonlySet<string> = new Set(["postgres", "template1"]);

/** `admin`: can also add other members. */
export type Membership = "member" | "admin" | "none";

export type RoleSettings = Readonly<Record<string, string | null>>;

/** Attributes of a role that are on or off. */
export const ROLE_FLAGS = [
  "login",
  "superuser",
  "createdb",
  "createrole",
  "replication",
  "bypassrls",
  "inherit",
] as const;

export type RoleFlag = (typeof ROLE_FLAGS)[number];

/** Attributes that give the rights of a superuser, or bypass privileges. Only `admin` may give them. */
export const POWERS: readonly RoleFlag[] = ["superuser", "createrole", "replication", "bypassrls"];

/** PostgreSQL's predefined roles whose members have such rights. */
export const POWERFUL_ROLES: ReadonlySet<string> = new Set([
  "pg_checkpoint",
  "pg_create_subscription",
  "pg_execute_server_program",
  "pg_read_all_data",
  "pg_read_server_files",
  "pg_write_all_data",
  "pg_write_server_files",
]);

/** Roles on the server with the rights of a superuser, each with the roles that it is a member of. Null: unknown. */
export type PowerfulRoles = Readonly<Record<string, readonly string[]>> | null;

/** The maximum number of declarations, because each member keeps all of them in memory and in every snapshot. */
export const DECLARED_MAX = 20_000;

/** Several changes of a declaration. Null removes an entry: then the role or database is no longer declared. */
export interface DeclaredChanges {
  readonly roles?: Readonly<Record<string, Omit<RoleSpec, "since"> | null>>;
  readonly databases?: Readonly<Record<string, Omit<DatabaseSpec, "since"> | null>>;
  readonly drift?: "correct" | "report";
  /** Somebody has asked for this one drop by name: it takes whatever has that name now, also if it was carried out before. */
  readonly isOrder?: true;
  /** An operator accepts what this subscription has missed by a restore. */
  readonly resumes?: { readonly database: string; readonly name: string };
}

/** The declaration after a change, with this `revision`. Empty parts are left out; null: nothing is declared. */
export function changedDeclaration(
  present: DeclaredSpec | undefined,
  changes: DeclaredChanges,
  revision: number,
): DeclaredSpec | null {
  const roles = changed(present?.roles, changes.roles, revision);
  const databases = changed(present?.databases, changes.databases, revision);
  const drift = changes.drift ?? present?.drift ?? "correct";
  if (roles === null && databases === null && drift === "correct") return null;
  return {
    revision,
    ...(drift === "report" ? { drift } : {}),
    ...(roles === null ? {} : { roles }),
    ...(databases === null ? {} : { databases }),
  };
}

function changed<Spec extends object>(
  present: Readonly<Record<string, Spec & { readonly since: number }>> = {},
  changes: Readonly<Record<string, Spec | null>> = {},
  since: number,
): Readonly<Record<string, Spec & { readonly since: number }>> | null {
  const names = Object.keys(changes);
  if (names.length === 0) return Object.keys(present).length === 0 ? null : present;
  const after = new Map(Object.entries(present));
  // Keeps the order of thousands of entries if only some of them change.
  const isOrdered = names.every((name) => after.has(name));
  for (const name of names) {
    const spec = changes[name] ?? null;
    if (spec === null) after.delete(name);
    else after.set(name, { ...spec, since });
  }
  if (after.size === 0) return null;
  return Object.fromEntries(isOrdered ? after : [...after].sort(byName));
}

/** How many roles and databases are declared. */
export function countDeclared(declared: DeclaredSpec | null): number {
  return Object.keys(declared?.roles ?? {}).length + Object.keys(declared?.databases ?? {}).length;
}

/** The declaration of a role. Null: there is none. A role may be called `constructor`. */
export function roleSpecOf(declared: DeclaredSpec | undefined, name: string): RoleSpec | null {
  const roles = declared?.roles ?? {};
  return Object.hasOwn(roles, name) ? (roles[name] ?? null) : null;
}

/** The declaration of a database. Null: there is none. */
export function databaseSpecOf(declared: DeclaredSpec | undefined, name: string): DatabaseSpec | null {
  const databases = declared?.databases ?? {};
  return Object.hasOwn(databases, name) ? (databases[name] ?? null) : null;
}

/** The declared logical slots that are to exist, with their databases. */
export function declaredLogicalSlots(
  declared: DeclaredSpec | undefined,
): readonly { readonly name: string; readonly database: string }[] {
  return Object.entries(declared?.databases ?? {}).flatMap(([database, { logicalSlots = {} }]) =>
    Object.entries(logicalSlots).flatMap(([name, spec]) => (spec === null ? [] : [{ name, database }])),
  );
}

/** What must be read from a database to compare it with its declaration. */
export interface InsideQuestion {
  /** Extensions whose availability on the host matters. */
  readonly extensions: readonly string[];
  /** Schemas whose objects' privileges matter. */
  readonly schemas: readonly string[];
  /** Roles whose default privileges matter. */
  readonly creators: readonly string[];
  /** Schemas whose column privileges matter. Others are left out, because there can be many columns. */
  readonly columnsIn: readonly string[];
  /** Absent: no logical replication is declared. */
  readonly logical?: Pick<DatabaseSpec, "publications" | "subscriptions" | "logicalSlots">;
}

/** The databases whose contents are declared. */
export function insideQuestions({ databases = {} }: DeclaredSpec): ReadonlyMap<string, InsideQuestion> {
  return new Map(
    Object.entries(databases).flatMap(([name, spec]) => {
      const { extensions, schemas, defaultPrivileges } = spec;
      const logical = logicalOf(spec);
      if ((extensions ?? schemas ?? defaultPrivileges ?? logical) == null) return [];
      const declared = Object.entries(schemas ?? {});
      const creators = declared.flatMap(([, spec]) => Object.keys(spec?.defaultPrivileges ?? {}));
      const question = {
        extensions: Object.keys(extensions ?? {}),
        schemas: declared.flatMap(([schema, spec]) =>
          MADE_KINDS.some((kind) => spec?.[kind] !== undefined) ? [schema] : [],
        ),
        creators: [...new Set([...Object.keys(defaultPrivileges ?? {}), ...creators])],
        columnsIn: declared.flatMap(([schema, spec]) => (spec?.columns === undefined ? [] : [schema])),
        ...(logical === null ? {} : { logical }),
      };
      return [[name, question] as const];
    }),
  );
}

function logicalOf({
  publications,
  subscriptions,
  logicalSlots,
}: DatabaseSpec): NonNullable<InsideQuestion["logical"]> | null {
  const fields = {
    ...(publications === undefined ? {} : { publications }),
    ...(subscriptions === undefined ? {} : { subscriptions }),
    ...(logicalSlots === undefined ? {} : { logicalSlots }),
  };
  return Object.keys(fields).length === 0 ? null : fields;
}
