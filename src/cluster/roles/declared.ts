/**
 * Declares the part of the spec that lists the roles and databases which guacamole manages. The primary's
 * member compares these declarations with PostgreSQL's catalogs, and creates, changes or drops the objects.
 */
import { byName } from "../../base/records.ts";
import type {
  LogicalSlotSpec,
  PublicationSpec,
  SubscriptionSpec,
} from "../replication/logical-replication.ts";
import {
  type DefaultGrants,
  namesInKey,
  OBJECT_KINDS,
  type ObjectGrants,
  type ObjectKind,
} from "./grants.ts";

/**
 * The declared roles and databases (`roadmap/0007-declared-roles.md`). Attributes that a declaration does not
 * name stay as they are on the server.
 */
export interface DeclaredSpec {
  /**
   * The generation of the spec in which the declarations last changed. The primary's member reports which
   * revision it has compared with the catalogs.
   */
  readonly revision: number;
  /** With `report`, manual changes on the server are only reported. If absent, they are reverted. */
  readonly drift?: "report";
  /** The declared roles, by name. */
  readonly roles?: Readonly<Record<string, RoleSpec>>;
  readonly databases?: Readonly<Record<string, DatabaseSpec>>;
}

/** The declaration of a role. */
export interface RoleSpec {
  /** The generation of the spec in which this declaration last changed. */
  readonly since: number;
  /**
   * Set if the declaration was made with the scope `admin`, so that it may give or change the rights of a
   * superuser.
   */
  readonly isTrusted?: true;
  /** Set if the role is to be dropped. The declaration then sets no attributes. */
  readonly isAbsent?: true;
  /**
   * Set if the drop was requested explicitly by name, not by a spec file. The drop then refers to one
   * particular role, and a later role of that name is not dropped.
   */
  readonly isOnce?: true;
  readonly login?: boolean;
  readonly superuser?: boolean;
  readonly createdb?: boolean;
  readonly createrole?: boolean;
  readonly replication?: boolean;
  readonly bypassrls?: boolean;
  readonly inherit?: boolean;
  /** The role's `CONNECTION LIMIT`, or -1 for no limit. */
  readonly connectionLimit?: number;
  /**
   * The role's `VALID UNTIL`, in UTC with milliseconds, as `Date.toISOString` writes it. Null if the password
   * does not expire.
   */
  readonly validUntil?: string | null;
  /**
   * A SCRAM verifier (`base/scram.ts`), never a plain-text password. With null the role has no password, so
   * nobody can log in with one.
   */
  readonly password?: string | null;
  /** The role's memberships, by the name of the other role. */
  readonly memberOf?: Readonly<Record<string, Membership>>;
  /**
   * The role's settings, by the parameter's name. A null value means that the role has no value of its own
   * for that parameter.
   */
  readonly settings?: RoleSettings;
  /** The settings of this role in single databases, by the database's name. */
  readonly databaseSettings?: Readonly<Record<string, RoleSettings>>;
  /**
   * Enables password rotation, in which the role has two login roles, so that an old and a new password work
   * at the same time.
   */
  readonly rotation?: RotationSpec;
  /**
   * The state of the password rotation, such as which login has the newest password. It is set by the first
   * rotation.
   */
  readonly logins?: LoginPair;
}

/** The fields that a request can declare. guacamole sets the other fields of a `RoleSpec` itself. */
export type RoleField = Exclude<keyof RoleSpec, "since" | "isTrusted" | "isAbsent" | "isOnce" | "logins">;
export type DatabaseField = Exclude<
  keyof DatabaseSpec,
  "since" | "isTrusted" | "isAbsent" | "impliedConnect"
>;

/**
 * One of the roles with which a rotated role's clients log in: the role itself (`self`), or one of its two
 * logins.
 */
export type Login = "self" | "a" | "b";

/**
 * The state of a role's password rotation. Only a rotation changes it. Other changes of the role's
 * declaration do not.
 */
export interface LoginPair {
  /** The login that has the newest password. That password expires only with the role's `validUntil`. */
  readonly newest: Exclude<Login, "self">;
  /**
   * The previous login, and the time until which its password works. The time is in UTC with milliseconds, as
   * `Date.toISOString` writes it.
   */
  readonly previous: { readonly login: Login; readonly until: string };
  /**
   * The SCRAM verifier of each login. `secrets.ts` masks these three fields by their names. If a field is
   * absent, that login keeps the password that it has on the server.
   *
   * `selfVerifier` outlives its login, because spec files from before the first rotation still have that
   * password. Null records that no password was declared then. Before the second rotation, `bVerifier` records
   * that a forgotten rotation has left that login, which ends with the overlap.
   */
  readonly selfVerifier?: string | null;
  readonly aVerifier?: string;
  readonly bVerifier?: string;
}

/** The settings of the password rotation. */
export interface RotationSpec {
  /** How long the previous password keeps working if the request for a rotation specifies no time. */
  readonly overlapSeconds: number;
}

/** The declaration of a database. */
export interface DatabaseSpec {
  /** `since` and `isTrusted` have the same meaning as in `RoleSpec`. */
  readonly since: number;
  readonly isTrusted?: true;
  /** Set if the database is to be dropped. The declaration then needs no other fields. */
  readonly isAbsent?: true;
  readonly owner?: string;
  /**
   * `template`, `encoding` and `locale` are used when the database is created. The encoding and locale of an
   * existing database cannot be changed.
   */
  readonly template?: string;
  readonly encoding?: string;
  readonly locale?: string;
  /** The database's `CONNECTION LIMIT`, or -1 for no limit. */
  readonly connectionLimit?: number;
  readonly settings?: RoleSettings;
  /** The extensions, by name. A null value means that the extension is to be dropped. */
  readonly extensions?: Readonly<Record<string, ExtensionSpec | null>>;
  readonly schemas?: Readonly<Record<string, SchemaSpec | null>>;
  /** The exact privileges on the database for each listed role. The name `public` stands for every role. */
  readonly privileges?: Readonly<Record<string, readonly DatabasePrivilege[]>>;
  /**
   * The roles that get `CONNECT` because of their grants inside the database (`implied-connect.ts`). guacamole
   * sets this field itself, and does not show it.
   */
  readonly impliedConnect?: readonly string[];
  /** The default privileges in all schemas, by the role that creates the objects. */
  readonly defaultPrivileges?: Readonly<Record<string, DefaultGrants>>;
  /**
   * The publications, by name. In this map and the next two, a null value means that the object is to be
   * dropped.
   */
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
  /**
   * The default privileges in this schema, by the role that creates the objects. They add to the default
   * privileges for all schemas.
   */
  readonly defaultPrivileges?: Readonly<Record<string, DefaultGrants>>;
}

export const DATABASE_PRIVILEGES = ["connect", "create", "temporary"] as const;
export type DatabasePrivilege = (typeof DATABASE_PRIVILEGES)[number];
export const SCHEMA_PRIVILEGES = ["usage", "create"] as const;
export type SchemaPrivilege = (typeof SCHEMA_PRIVILEGES)[number];

/** The name that stands for every role in PostgreSQL's privileges. */
export const PUBLIC_ROLE = "public";

/** The databases on which guacamole or every new database depends. Declaring them needs the scope `admin`. */
export const SYSTEM_DATABASES: ReadonlySet<string> = new Set(["postgres", "template1"]);

/**
 * A role's membership in another role. `admin` means `WITH ADMIN OPTION`, and `none` revokes the membership.
 */
export type Membership = "member" | "admin" | "none";

export type RoleSettings = Readonly<Record<string, string | null>>;

/** The attributes of a role that are either on or off. */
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

/**
 * The attributes that give the rights of a superuser, or bypass privileges. Only a caller with the scope
 * `admin` may give them.
 */
export const PRIVILEGED_ROLE_FLAGS: readonly RoleFlag[] = [
  "superuser",
  "createrole",
  "replication",
  "bypassrls",
];

/** PostgreSQL's predefined roles whose members have rights like a superuser's, or bypass privileges. */
export const PRIVILEGED_PREDEFINED_ROLES: ReadonlySet<string> = new Set([
  "pg_checkpoint",
  "pg_create_subscription",
  "pg_execute_server_program",
  "pg_read_all_data",
  "pg_read_server_files",
  "pg_write_all_data",
  "pg_write_server_files",
]);

/**
 * Maps each role on the server that has the rights of a superuser to the roles of which it is a member. Null
 * if these roles are not known.
 */
export type PowerfulRoles = Readonly<Record<string, readonly string[]>> | null;

/**
 * The maximum number of declarations. They are limited because each member holds all of them in memory and in
 * every snapshot.
 */
export const DECLARATIONS_MAX = 20_000;

/**
 * A set of changes to the declarations. A null value removes an entry, so that the role or database is not
 * managed any more.
 */
export interface DeclaredChanges {
  readonly roles?: Readonly<Record<string, Omit<RoleSpec, "since"> | null>>;
  readonly databases?: Readonly<Record<string, Omit<DatabaseSpec, "since"> | null>>;
  readonly drift?: "correct" | "report";
  /**
   * Set if a caller has explicitly requested this one drop by name. The drop then applies to whichever object
   * has that name at present, even if an earlier drop of that name was already carried out.
   */
  readonly isOrder?: true;
  /**
   * A subscription that a restore has paused, and for which an operator accepts the loss of the changes that
   * it has missed.
   */
  readonly resumes?: { readonly database: string; readonly name: string };
}

/**
 * Returns the declarations after a change, with this `revision`. Empty parts are omitted, and the result is
 * null if nothing is declared.
 */
export function changedDeclaration(
  present: DeclaredSpec | undefined,
  changes: DeclaredChanges,
  revision: number,
): DeclaredSpec | null {
  const roles = changedEntries(present?.roles, changes.roles, revision);
  const databases = changedEntries(present?.databases, changes.databases, revision);
  const drift = changes.drift ?? present?.drift ?? "correct";
  if (roles === null && databases === null && drift === "correct") return null;
  return {
    revision,
    ...(drift === "report" ? { drift } : {}),
    ...(roles === null ? {} : { roles }),
    ...(databases === null ? {} : { databases }),
  };
}

function changedEntries<Spec extends object>(
  present: Readonly<Record<string, Spec & { readonly since: number }>> = {},
  changes: Readonly<Record<string, Spec | null>> = {},
  since: number,
): Readonly<Record<string, Spec & { readonly since: number }>> | null {
  const names = Object.keys(changes);
  if (names.length === 0) return Object.keys(present).length === 0 ? null : present;
  const after = new Map(Object.entries(present));
  // If no name is new, the entries are still sorted, so thousands of them need not be sorted again.
  const isOrdered = names.every((name) => after.has(name));
  for (const name of names) {
    const spec = changes[name] ?? null;
    if (spec === null) after.delete(name);
    else after.set(name, { ...spec, since });
  }
  if (after.size === 0) return null;
  return Object.fromEntries(isOrdered ? after : [...after].sort(byName));
}

/** Returns how many roles and databases are declared. */
export function countDeclared(declared: DeclaredSpec | null): number {
  return Object.keys(declared?.roles ?? {}).length + Object.keys(declared?.databases ?? {}).length;
}

/**
 * Returns the declaration of a role, or null if there is none. Only own properties are read, because a role
 * may be called `constructor`.
 */
export function roleSpecOf(declared: DeclaredSpec | undefined, name: string): RoleSpec | null {
  const roles = declared?.roles ?? {};
  return Object.hasOwn(roles, name) ? (roles[name] ?? null) : null;
}

/** Returns the declaration of a database, or null if there is none. */
export function databaseSpecOf(declared: DeclaredSpec | undefined, name: string): DatabaseSpec | null {
  const databases = declared?.databases ?? {};
  return Object.hasOwn(databases, name) ? (databases[name] ?? null) : null;
}

/** Returns the declared logical slots that are to exist, with their databases. */
export function declaredLogicalSlots(
  declared: DeclaredSpec | undefined,
): readonly { readonly name: string; readonly database: string }[] {
  return Object.entries(declared?.databases ?? {}).flatMap(([database, { logicalSlots = {} }]) =>
    Object.entries(logicalSlots).flatMap(([name, spec]) => (spec === null ? [] : [{ name, database }])),
  );
}

/** What must be read from inside a database to compare the database with its declaration. */
export interface DatabaseContentsRequest {
  /** The extensions for which to check whether they are available on the host. */
  readonly extensions: readonly string[];
  /** The objects whose privileges must be read. The name is `*` for all, and the table's name for columns. */
  readonly objects: readonly (readonly [schema: string, kind: ObjectKind, name: string])[];
  /** The roles whose default privileges must be read. */
  readonly creators: readonly string[];
  /** The declared logical replication. Absent if the database declares none. */
  readonly logical?: Pick<DatabaseSpec, "publications" | "subscriptions" | "logicalSlots">;
}

/** Returns what must be read from each database whose contents are declared, by the database's name. */
export function contentsRequestsOf({
  databases = {},
}: DeclaredSpec): ReadonlyMap<string, DatabaseContentsRequest> {
  return new Map(
    Object.entries(databases).flatMap(([name, spec]) => {
      const { extensions, schemas, defaultPrivileges } = spec;
      const logical = declaredLogicalReplicationOf(spec);
      if ((extensions ?? schemas ?? defaultPrivileges ?? logical) == null) return [];
      const schemaEntries = Object.entries(schemas ?? {});
      const creators = schemaEntries.flatMap(([, spec]) => Object.keys(spec?.defaultPrivileges ?? {}));
      const request = {
        extensions: Object.keys(extensions ?? {}),
        objects: schemaEntries.flatMap(([schema, spec]) =>
          OBJECT_KINDS.flatMap((kind) =>
            [...new Set(Object.keys(spec?.[kind] ?? {}).flatMap(namesInKey))].map(
              (name) => [schema, kind, name] as const,
            ),
          ),
        ),
        creators: [...new Set([...Object.keys(defaultPrivileges ?? {}), ...creators])],
        ...(logical === null ? {} : { logical }),
      };
      return [[name, request] as const];
    }),
  );
}

function declaredLogicalReplicationOf({
  publications,
  subscriptions,
  logicalSlots,
}: DatabaseSpec): NonNullable<DatabaseContentsRequest["logical"]> | null {
  const fields = {
    ...(publications === undefined ? {} : { publications }),
    ...(subscriptions === undefined ? {} : { subscriptions }),
    ...(logicalSlots === undefined ? {} : { logicalSlots }),
  };
  return Object.keys(fields).length === 0 ? null : fields;
}
