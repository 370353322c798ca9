/** Roles and databases in a server's catalogs, and the statements that change them, as data. */
import type { Result } from "../../base/result.ts";
import type { OwnPlace } from "../replication/logical-replication.ts";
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
import type { MadeKind, ObjectKind } from "./grants.ts";

/** The result of a cheap look. */
export interface CatalogGlance {
  /** Equal as long as nothing has changed. */
  readonly fingerprint: string;
  /** By the server's clock, which `VALID UNTIL` uses: UTC with milliseconds, as `Date.toISOString` writes it. */
  readonly now: string;
}

export interface ObservedCatalog {
  /** As of a glance. */
  readonly now: string;
  /** PostgreSQL's major version. */
  readonly major: number;
  /** All roles, by name. */
  readonly roles: ReadonlyMap<string, ObservedRole>;
  /** All databases, by name. */
  readonly databases: ReadonlyMap<string, ObservedDatabase>;
}

/** Roles with their privileges. */
export type ObservedPrivileges = ReadonlyMap<string, ReadonlySet<string>>;

export interface ObservedDatabase {
  readonly oid: number;
  readonly owner: string;
  readonly encoding: string;
  /** Of collation. A declared locale applies to all categories. */
  readonly locale: string;
  readonly connectionLimit: number;
  readonly settings: ReadonlyMap<string, string>;
  readonly privileges: ObservedPrivileges;
  /** Null: it was not read. */
  readonly inside: ObservedInside | null;
}

export interface ObservedInside {
  readonly extensions: ReadonlyMap<string, Readonly<{ oid: number; version: string; schema: string }>>;
  /** Installed on the host, by name. */
  readonly available: ReadonlyMap<string, { readonly isTrusted: boolean }>;
  readonly schemas: ReadonlyMap<string, { readonly owner: string; readonly privileges: ObservedPrivileges }>;
  /** By schema, for the requested ones. */
  readonly objects: ReadonlyMap<string, Readonly<Record<ObjectKind, readonly ObservedObject[]>>>;
  /** By the role that creates objects, for the requested ones. */
  readonly defaults: ReadonlyMap<string, ObservedDefaults>;
  /** Absent: nothing of it is declared. */
  readonly logical?: ObservedLogical;
}

/** Declared publications, subscriptions and logical slots, by name, as far as they exist. */
export interface ObservedLogical {
  readonly place: OwnPlace;
  readonly publications: ObservedPublications;
  readonly identities: ObservedIdentities;
  readonly subscriptions: ReadonlyMap<string, ObservedSubscription>;
  /** All of the server. */
  readonly slots: readonly PublisherSlot[];
  /** Those of all its subscriptions. `isOwn`: the publisher is this cluster. */
  readonly subscribedSlots: readonly { readonly slot: string; readonly isOwn: boolean }[];
  /** Of slots that were created once (`slotMark`). */
  readonly slotMarks: ReadonlySet<string>;
  /** By subscription. */
  readonly publishers: ReadonlyMap<string, Result<ObservedPublisher, string>>;
}

export interface ObservedObject extends ObjectName {
  readonly owner: string;
  readonly privileges: ObservedPrivileges;
  /** It runs with its owner's rights, or is in an untrusted language. */
  readonly isDangerous: boolean;
}

export interface ObjectName {
  readonly name: string;
  /** For a function its argument types, as PostgreSQL writes them; for a column its name, while `name` is the table. Otherwise null. */
  readonly detail: string | null;
}

/** Default privileges on the objects that a role creates. */
export interface ObservedDefaults {
  readonly everywhere: Readonly<Record<MadeKind, ObservedPrivileges>>;
  /** For single schemas, in addition. */
  readonly schemas: ReadonlyMap<string, Readonly<Partial<Record<MadeKind, ObservedPrivileges>>>>;
}

export interface ObservedRole extends Readonly<Record<RoleFlag, boolean>> {
  readonly oid: number;
  readonly connectionLimit: number;
  /** UTC with milliseconds. Null: no expiry. */
  readonly validUntil: string | null;
  /** As in `pg_authid`. Null: none. */
  readonly password: string | null;
  /** The roles that this one is a member of. A membership can occur several times, with different grantors. */
  readonly memberOf: readonly ObservedMembership[];
  readonly settings: ReadonlyMap<string, string>;
  /** By database. */
  readonly databaseSettings: ReadonlyMap<string, ReadonlyMap<string, string>>;
}

export interface ObservedMembership {
  readonly role: string;
  readonly isAdmin: boolean;
  readonly grantor: string;
}

/** Attributes of a role that one statement can change. */
export interface RoleAttributes extends Partial<Readonly<Record<RoleFlag, boolean>>> {
  readonly connectionLimit?: number;
  readonly validUntil?: string | null;
  readonly password?: string | null;
}

/** A statement before it becomes SQL. */
export type CatalogStatement = RoleStatement | DatabaseStatement | InsideStatement | LogicalStatement;

/** Changes of a role. */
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
      /** The grantor of the membership. Null: before PostgreSQL 16 there is only one. */
      readonly grantor: string | null;
      /** The role stays a member, but may not add others any more. */
      readonly isAdminOnly: boolean;
    }
  | {
      readonly kind: "set-role";
      readonly role: string;
      /** Null: in every database. */
      readonly database: string | null;
      readonly name: string;
      /** Null: the setting is removed. */
      readonly value: string | null;
    };

/** Changes of a database from outside. */
export type DatabaseStatement =
  | {
      readonly kind: "create-database";
      readonly database: string;
      readonly owner?: string;
      readonly template?: string;
      readonly encoding?: string;
      readonly locale?: string;
    }
  | { readonly kind: "drop-database"; readonly database: string }
  | { readonly kind: "own-database"; readonly database: string; readonly owner: string }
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

/** Changes over a connection to that database. */
export type InsideStatement =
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
      /** Null: in all of them. */
      readonly schema: string | null;
      readonly creator: string;
      readonly objects: MadeKind;
      readonly role: string;
      readonly privileges: readonly string[];
    };

/** Changes of logical replication, over a connection to that database. */
export type LogicalStatement = PublicationStatement | SubscriptionStatement | SlotStatement;

/** Whether it changes a publication, a subscription or a logical slot. */
export function isLogicalStatement(statement: CatalogStatement): statement is LogicalStatement {
  return "inside" in statement && /-(?:publication|subscription|logical-slot)$/.test(statement.kind);
}

/** Why a statement failed. */
export interface CatalogFailure {
  /** It may succeed later: something was in the way. */
  readonly isPassing: boolean;
  /** PostgreSQL's own message, without any secret. */
  readonly message: string;
}

/** The object of a declaration. */
export interface DeclaredItem {
  readonly kind: "role" | "database";
  readonly name: string;
}

/** Why a declaration is not in force on the primary. */
export interface DeclaredProblem extends DeclaredItem {
  /**
   * `impossible`: PostgreSQL refuses it; `drift`: somebody changed it, and the policy is to report only; `pending`: it will be tried
   * again.
   */
  readonly state: "impossible" | "drift" | "pending";
  /** One sentence or more. */
  readonly reason: string;
  /** Which part of it, such as `publication orders`. Absent: no part of its own. */
  readonly what?: string;
}

/** A change by hand that was reverted. */
export interface CorrectedDrift extends DeclaredItem {
  readonly what: string;
  /** By the wall clock of the primary's host. */
  readonly atMs: number;
}

/** The result of the last look of the primary's member. */
export interface DeclaredReport {
  /** The revision of the declaration that was compared. Null: none yet. */
  readonly revision: number | null;
  /** Every other declaration is in force. */
  readonly problems: readonly DeclaredProblem[];
  /** The latest ones, oldest first. */
  readonly corrected: readonly CorrectedDrift[];
}

/** The names on a server, by kind. `schema` and `extension` are those of one database, and absent if it was not read. */
export type ObjectNames = Readonly<
  Partial<Record<"role" | "database" | "schema" | "extension" | "available extension", string[]>>
>;
