/**
 * The types for roles and databases as they are read from a server's catalogs, and for the statements that
 * change them.
 */
import type { Result } from "../../base/result.ts";
import type { LocalSocket } from "../replication/logical-replication.ts";
import type { ObservedPublications, PublicationStatement } from "../replication/publications.ts";
import type { ObservedIdentities } from "../replication/replica-identity.ts";
import type {
  ObservedPublisher,
  ObservedSubscription,
  PublisherSlot,
  SlotStatement,
  SubscriptionStatement,
} from "../replication/subscriptions.ts";
import type { RoleFlag } from "./declared.ts";
import type { CreatableKind, ObjectKind } from "./grants.ts";

/** The result of a cheap query that detects changes in the catalogs of roles and databases. */
export interface CatalogFingerprint {
  /** A value that stays the same as long as those catalogs do not change. */
  readonly fingerprint: string;
  /**
   * The time by the server's clock, which is the clock that `VALID UNTIL` uses. It is in UTC with
   * milliseconds, as `Date.toISOString` writes it.
   */
  readonly now: string;
}

export interface ObservedCatalog {
  /** The time by the server's clock, in the same format as `CatalogFingerprint.now`. */
  readonly now: string;
  /** PostgreSQL's major version. */
  readonly major: number;
  /** All roles, by name. */
  readonly roles: ReadonlyMap<string, ObservedRole>;
  /** All databases, by name. */
  readonly databases: ReadonlyMap<string, ObservedDatabase>;
}

/** Maps each role's name to its privileges on one object. */
export type ObservedPrivileges = ReadonlyMap<string, ReadonlySet<string>>;

/**
 * The connection limit that marks a database whose creation is not finished. `CREATE DATABASE` can neither set
 * privileges nor share a transaction, so it creates the database with this limit, and closed to all connections.
 * After a crash, the limit tells that database from one that somebody else has created. No declaration can have it.
 */
export const UNFINISHED_DATABASE_LIMIT = 2_147_480_561;

export interface ObservedDatabase {
  readonly oid: number;
  readonly owner: string;
  readonly encoding: string;
  /** The database's collation (`datcollate`). A declared locale applies to all locale categories. */
  readonly locale: string;
  readonly connectionLimit: number;
  readonly settings: ReadonlyMap<string, string>;
  readonly privileges: ObservedPrivileges;
  /** The contents of the database. Null if they were not read. */
  readonly inside: ObservedDatabaseContents | null;
}

/** The objects inside one database, which can be read only over a connection to that database. */
export interface ObservedDatabaseContents {
  readonly extensions: ReadonlyMap<string, Readonly<{ oid: number; version: string; schema: string }>>;
  /** The extensions that are installed on the host and so can be created, by name. */
  readonly available: ReadonlyMap<string, { readonly isTrusted: boolean }>;
  readonly schemas: ReadonlyMap<string, { readonly owner: string; readonly privileges: ObservedPrivileges }>;
  /** The objects in each schema that the query asked for, by the schema's name. */
  readonly objects: ReadonlyMap<string, Readonly<Record<ObjectKind, readonly ObservedObject[]>>>;
  /**
   * The default privileges of each role that the query asked for, by the name of the role that creates the
   * objects.
   */
  readonly defaults: ReadonlyMap<string, ObservedDefaultPrivileges>;
  /**
   * The state of logical replication. Absent if the database declares no publication, subscription or logical
   * slot.
   */
  readonly logical?: ObservedLogicalReplication;
}

/**
 * The state on the server of a database's declared publications, subscriptions and logical slots. The maps
 * contain, by name, those that exist.
 */
export interface ObservedLogicalReplication {
  /** The socket directory and the port on which this server listens. */
  readonly place: LocalSocket;
  readonly publications: ObservedPublications;
  /**
   * The publications and tables from which guacamole judges whether published tables have a replica identity.
   */
  readonly identities: ObservedIdentities;
  readonly subscriptions: ReadonlyMap<string, ObservedSubscription>;
  /** The replication slots of the whole server, not only those of this database. */
  readonly slots: readonly PublisherSlot[];
  /**
   * The slots that the server's subscriptions use, in all databases. `isOwn` is true if the publisher is this
   * cluster.
   */
  readonly subscribedSlots: readonly { readonly slot: string; readonly isOwn: boolean }[];
  /**
   * The names of the replication origins that guacamole uses as markers. Each records that a declared slot
   * was once created, so that a lost slot is not recreated without its consumer noticing the gap
   * (`slotCreationOriginOf`).
   */
  readonly slotMarks: ReadonlySet<string>;
  /**
   * What each subscription's publisher reported, or why it could not be asked, by the subscription's name.
   */
  readonly publishers: ReadonlyMap<string, Result<ObservedPublisher, string>>;
}

export interface ObservedObject extends ObjectName {
  /** The object's OID, or its table's for a column. */
  readonly oid: number;
  readonly owner: string;
  readonly privileges: ObservedPrivileges;
  /**
   * True for a function that runs with its owner's rights (`SECURITY DEFINER`), or that is written in an
   * untrusted language.
   */
  readonly isDangerous: boolean;
}

export interface ObjectName {
  readonly name: string;
  /**
   * For a function, its argument types as PostgreSQL writes them. For a column, the column's name, while
   * `name` is the table's name. Null for other objects.
   */
  readonly detail: string | null;
  /** True if `detail` lists several columns of the table, quoted by PostgreSQL and separated by commas. */
  readonly isList?: boolean;
}

/** The default privileges on the objects that a role creates. */
export interface ObservedDefaultPrivileges {
  readonly everywhere: Readonly<Record<CreatableKind, ObservedPrivileges>>;
  /** The additional default privileges in single schemas, by the schema's name. */
  readonly schemas: ReadonlyMap<string, Readonly<Partial<Record<CreatableKind, ObservedPrivileges>>>>;
}

export interface ObservedRole extends Readonly<Record<RoleFlag, boolean>> {
  readonly oid: number;
  readonly connectionLimit: number;
  /** The role's `VALID UNTIL`, in UTC with milliseconds. Null if the password does not expire. */
  readonly validUntil: string | null;
  /** The password hash as in `pg_authid`. Null if the role has no password. */
  readonly password: string | null;
  /**
   * The memberships of this role in other roles. A membership can occur several times, with different
   * grantors.
   */
  readonly memberOf: readonly ObservedMembership[];
  readonly settings: ReadonlyMap<string, string>;
  /** The role's settings in single databases, by the database's name. */
  readonly databaseSettings: ReadonlyMap<string, ReadonlyMap<string, string>>;
}

export interface ObservedMembership {
  readonly role: string;
  readonly isAdmin: boolean;
  readonly grantor: string;
  /**
   * Whether the member has the role's privileges without `SET ROLE`, and whether it may use `SET ROLE`. Both are
   * absent before PostgreSQL 16, where the member's attribute `INHERIT` decides for all its memberships.
   */
  readonly inherits?: boolean;
  readonly maySet?: boolean;
}

/** The attributes of a role that one statement can change. */
export interface RoleAttributes extends Partial<Readonly<Record<RoleFlag, boolean>>> {
  readonly connectionLimit?: number;
  readonly validUntil?: string | null;
  readonly password?: string | null;
}

/** A statement as data, before it is rendered as SQL. */
export type CatalogStatement = RoleStatement | DatabaseStatement | InDatabaseStatement | LogicalStatement;

/** A statement that changes a role. */
export type RoleStatement =
  | { readonly kind: "create-role"; readonly role: string; readonly attributes: RoleAttributes }
  | { readonly kind: "alter-role"; readonly role: string; readonly attributes: RoleAttributes }
  | { readonly kind: "drop-role"; readonly role: string }
  | {
      readonly kind: "grant-role";
      readonly role: string;
      readonly member: string;
      readonly isAdmin: boolean;
    }
  | {
      readonly kind: "revoke-role";
      readonly role: string;
      readonly member: string;
      /**
       * The grantor of the membership. Null before PostgreSQL 16, where a membership has only one grantor.
       */
      readonly grantor: string | null;
      /** If true, only the `ADMIN OPTION` is revoked, and the role stays a member. */
      readonly isAdminOnly: boolean;
    }
  | {
      readonly kind: "inherit-role";
      readonly role: string;
      readonly member: string;
      readonly grantor: string;
      readonly inherits: boolean;
    }
  | {
      readonly kind: "set-role";
      readonly role: string;
      /** The database in which the setting applies. Null if it applies in every database. */
      readonly database: string | null;
      readonly name: string;
      /** The new value, or null to remove the setting. */
      readonly value: string | null;
    };

/** A statement that changes a database without connecting to it. */
export type DatabaseStatement =
  | {
      readonly kind: "create-database";
      readonly database: string;
      readonly owner?: string;
      readonly template?: string;
      readonly encoding?: string;
      readonly locale?: string;
      /** The roles that get `CONNECT` when the creation is finished. */
      readonly admitted?: readonly string[];
    }
  | { readonly kind: "finish-database"; readonly database: string; readonly admitted?: readonly string[] }
  | { readonly kind: "drop-database"; readonly database: string }
  | {
      readonly kind: "own-database";
      readonly database: string;
      readonly owner: string;
      /** This role keeps `CONNECT` if it has objects or privileges in the database. */
      readonly formerOwner?: string;
    }
  | { readonly kind: "limit-database"; readonly database: string; readonly connectionLimit: number }
  | {
      readonly kind: "set-database";
      readonly database: string;
      readonly name: string;
      readonly value: string | null;
    }
  | {
      readonly kind: "grant-database" | "revoke-database";
      readonly database: string;
      readonly role: string;
      readonly privileges: readonly string[];
    };

/** A statement that runs over a connection to the database named in `inside`. */
export type InDatabaseStatement =
  | {
      readonly kind: "create-schema" | "own-schema";
      readonly inside: string;
      readonly schema: string;
      readonly owner: string | null;
    }
  | { readonly kind: "drop-schema"; readonly inside: string; readonly schema: string }
  | {
      readonly kind: "grant-schema" | "revoke-schema";
      readonly inside: string;
      readonly schema: string;
      readonly role: string;
      readonly privileges: readonly string[];
    }
  | {
      readonly kind: "create-extension";
      readonly inside: string;
      readonly extension: string;
      readonly schema: string | null;
      readonly version: string | null;
    }
  | {
      readonly kind: "update-extension";
      readonly inside: string;
      readonly extension: string;
      readonly version: string;
    }
  | {
      readonly kind: "move-extension";
      readonly inside: string;
      readonly extension: string;
      readonly schema: string;
    }
  | { readonly kind: "drop-extension"; readonly inside: string; readonly extension: string }
  | {
      readonly kind: "grant-objects" | "revoke-objects";
      readonly inside: string;
      readonly schema: string;
      readonly objects: ObjectKind;
      readonly names: readonly ObjectName[];
      readonly role: string;
      readonly privileges: readonly string[];
    }
  | {
      readonly kind: "grant-default" | "revoke-default";
      readonly inside: string;
      /** The schema in which the default privileges apply. Null if they apply in all schemas. */
      readonly schema: string | null;
      readonly creator: string;
      readonly objects: CreatableKind;
      readonly role: string;
      readonly privileges: readonly string[];
    };

/**
 * A statement that changes logical replication. It runs over a connection to the database named in `inside`.
 */
export type LogicalStatement = PublicationStatement | SubscriptionStatement | SlotStatement;

/** Checks whether a statement changes a publication, a subscription or a logical slot. */
export function isLogicalStatement(statement: CatalogStatement): statement is LogicalStatement {
  return "inside" in statement && /-(?:publication|subscription|logical-slot)$/.test(statement.kind);
}

/** Why a statement failed. */
export interface CatalogFailure {
  /**
   * True if the failure is temporary, for example because of a lock, so that the statement may succeed later.
   */
  readonly isPassing: boolean;
  /** PostgreSQL's own message, without any secret. */
  readonly message: string;
}

/** The role or database to which a declaration refers. */
export interface DeclaredItem {
  readonly kind: "role" | "database";
  readonly name: string;
}

/** Why a declaration is not in effect on the primary. */
export interface DeclaredProblem extends DeclaredItem {
  /**
   * With `impossible`, the declaration cannot be carried out, for example because PostgreSQL refuses it. With
   * `drift`, the server differs from the declaration, and the difference is only reported. With `pending`,
   * guacamole will try again.
   */
  readonly state: "impossible" | "drift" | "pending";
  /** The explanation, in one or more sentences. */
  readonly reason: string;
  /**
   * The affected part of the declaration, such as `publication orders`. Absent if the problem concerns no
   * particular part.
   */
  readonly what?: string;
  /** The name of the declared logical slot, if the problem is that the slot is gone. */
  readonly missingSlot?: string;
  /** Set if the part that is not in effect would take access away. */
  readonly isWithdrawal?: true;
  /** Set if the difference is no manual change, but a dropped role that restored data has brought back. */
  readonly restored?: RestoredRole;
}

/** A dropped role that exists again since a restore or the rollback of a major upgrade. */
export interface RestoredRole {
  readonly role: string;
  readonly canLogIn: boolean;
}

/** A manual change that guacamole has reverted. */
export interface CorrectedDrift extends DeclaredItem {
  /** The part of the declaration that differed. */
  readonly what: string;
  /** When the change was reverted, by the wall clock of the primary's host. */
  readonly atMs: number;
}

/**
 * The result of the last comparison of the declarations with the catalogs, which the primary's member makes.
 */
export interface DeclaredReport {
  /** The revision of the declarations that was compared. Null if no comparison has finished yet. */
  readonly revision: number | null;
  /** The declarations that are not in effect. Every other declaration is in effect. */
  readonly problems: readonly DeclaredProblem[];
  /** The latest reverted changes, oldest first. */
  readonly corrected: readonly CorrectedDrift[];
  /** A later revision with which only the roles were compared, and the roles that were not in effect then. */
  readonly roles?: { readonly revision: number; readonly unmet: readonly string[] };
  /** A sentence that says how far a slow comparison has come. It changes whenever the work advances. */
  readonly progress?: string;
}

/** How the declarations compare with the catalogs at the time of a request. */
export interface DeclaredComparison {
  /** The declarations that need a statement. */
  readonly differing: readonly DeclaredItem[];
  /** The declarations with a part that no statement can carry out. */
  readonly impossible: readonly DeclaredItem[];
}

/**
 * The names of the objects on a server, by kind. `schema`, `extension`, `publication` and `subscription`
 * refer to one database, and are absent if that database was not read.
 */
export type ObjectNames = Readonly<
  Partial<
    Record<
      | "role"
      | "superuser"
      | "database"
      | "schema"
      | "extension"
      | "available extension"
      | "slot"
      | "publication"
      | "subscription",
      string[]
    >
  >
>;
