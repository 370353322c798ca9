import type { ClusterId, MemberId } from "../base/ids.ts";
import type { Parameters } from "./parameters/parameters.ts";
import type { SourceLogin } from "./site/following.ts";

/** Begins the `application_name` of a member's connections to a server that is no member. */
export const SITE_NAME_PREFIX = "guacamole-site:";

/** The PostgreSQL to stream from. */
export interface Upstream {
  readonly host: string;
  readonly port: number;
  /** Connections go to these IP addresses, and `host` is not looked up. Absent: it is, as by supervisors before 0.6.0. */
  readonly addresses?: readonly string[];
  /** As in `Member`. */
  readonly asksPassword?: true;
  /** It is no member. `name`: the `application_name`, which no member of any cluster has. */
  readonly outside?: SourceLogin & { readonly name: string };
}

/** The same server at these addresses. Without any, its name is looked up. */
export function atAddresses(
  { addresses: _former, ...upstream }: Upstream,
  addresses: readonly string[] | undefined,
): Upstream {
  return addresses === undefined ? upstream : { ...upstream, addresses };
}

/** Lines of `pg_hba.conf` and `pg_ident.conf` after guacamole's own. */
export interface AccessLines {
  /** Identifies the operators' settings (`AccessSpec`). */
  readonly revision: number;
  readonly hba: readonly string[];
  readonly identMaps: readonly string[];
}

/** A standby that replays WAL late (`delays.ts`). */
export interface LateReplay {
  readonly ms: number;
  /** It brings WAL from the archive. Absent: there is only `upstream`. */
  readonly restoreCommand?: string;
  /** Replay ends at this time, and the server stays there. Absent: it goes on. */
  readonly untilMs?: number;
  /**
   * An operator has chosen a moment. With `untilMs` the supervisor reads the WAL first, and stops before the locks and drops of open
   * transactions. Without, a server that it starts replays nothing new. It is no part of the settings' hash, and supervisors before 0.5.0
   * ignore it.
   */
  readonly ahead?: {
    /** The cluster's, also while the server's own is one that fails. */
    readonly restoreCommand: string;
    /** The operator has moved on from a stop before this transaction. */
    readonly passesXid?: number;
  };
}

/** Has PostgreSQL copy logical replication slots to standbys (`logical-slots.ts`). */
export interface LogicalSettings {
  /** The physical slot through which this server receives WAL. Null: it does without. */
  readonly slotName: string | null;
  /** Slots of the standbys that must have a change before a consumer gets it. */
  readonly awaitedSlots: readonly string[];
}

/** All settings of PostgreSQL that guacamole owns. `postgres/parameters/render-config.ts` writes them into files. */
export interface ManagedSettings {
  /** `application_name` of the WAL receiver, and `cluster_name`. */
  readonly memberName: string;
  readonly clusterId: ClusterId;
  readonly listenAddresses: string;
  readonly port: number;
  readonly socketDirectory: string;
  /** Where to stream from. Null: nowhere. */
  readonly upstream: Upstream | null;
  /** For `synchronous_standby_names`. Null: empty. */
  readonly synchronousStandbyNames: { readonly k: number; readonly names: readonly string[] } | null;
  /** The operators' parameters. Absent: none. */
  readonly parameters?: Parameters;
  /** ALTER SYSTEM may override those parameters. Absent: it may not. */
  readonly toleratesAlterSystem?: true;
  /** Whose certificates let replication in, sorted. Absent: every certificate of a member, as in release 0.2.0. */
  readonly memberIds?: readonly MemberId[];
  /** As in `Member`. Then `memberIds` has no effect. */
  readonly asksPassword?: true;
  /** The cluster has poolers, whose role has rules of its own. */
  readonly admitsPoolers?: true;
  /** The cluster has a link to another site, whose role has rules of its own. */
  readonly admitsLink?: true;
  /** No worker of a subscription can start (`postgres/replication/hold-workers.ts`). */
  readonly holdsWorkers?: true;
  /** Who may connect besides members. Absent: applications by password. */
  readonly access?: AccessLines;
  /** Absent: WAL is replayed at once. */
  readonly late?: LateReplay;
  /** Absent: logical slots stay on the server where they were created. */
  readonly logical?: LogicalSettings;
}

/** Whether a server with these settings gets more WAL than it has. */
export function receivesWal({ upstream, late }: ManagedSettings): boolean {
  return upstream !== null || late?.restoreCommand !== undefined;
}

/** The same for a server that must get no more WAL. */
export function withoutSources({ late, logical, ...settings }: ManagedSettings): ManagedSettings {
  const { restoreCommand: _restoreCommand, ...delay } = late ?? { ms: 0 };
  return {
    ...settings,
    upstream: null,
    ...(late === undefined ? {} : { late: delay }),
    ...(logical === undefined ? {} : { logical: { ...logical, slotName: null } }),
  };
}

/** Where a server listens. It changes only with a restart. */
export type ServerPlace = Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">;
