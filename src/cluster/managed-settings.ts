import type { ClusterId, MemberId, TimelineId } from "../base/ids.ts";
import type { Parameters } from "./parameters/parameters.ts";
import type { SourceLogin } from "./site/standby-cluster.ts";

/** The prefix of the `application_name` with which a member connects to a server outside its cluster. */
export const SITE_APPLICATION_NAME_PREFIX = "guacamole-site:";

/** The PostgreSQL server from which a standby streams. */
export interface Upstream {
  readonly host: string;
  readonly port: number;
  /**
   * If set, connections go to these IP addresses, and `host` is not resolved. If absent, `host` is resolved.
   */
  readonly addresses?: readonly string[];
  /** True if the upstream server asks members for their password (see `Member.asksPassword`). */
  readonly asksPassword?: true;
  /**
   * The login for an upstream that is not a member of this cluster. `name` is the `application_name`, which
   * differs from that of every member of any cluster.
   */
  readonly outside?: SourceLogin & { readonly name: string };
}

/**
 * Returns the upstream with these IP addresses in place of its present ones. Without addresses, its host name
 * will be resolved.
 */
export function withIpAddresses(
  { addresses: _former, ...upstream }: Upstream,
  addresses: readonly string[] | undefined,
): Upstream {
  return addresses === undefined ? upstream : { ...upstream, addresses };
}

/** The lines of `pg_hba.conf` and `pg_ident.conf` that follow guacamole's built-in lines. */
export interface AccessLines {
  /** The revision of the operators' access settings (`AccessSpec`) from which these lines were made. */
  readonly revision: number;
  readonly hba: readonly string[];
  readonly identMaps: readonly string[];
}

/** The settings of a delayed standby, which replays WAL late (`delays.ts`). */
export interface DelayedReplay {
  /** The replay delay in milliseconds. */
  readonly ms: number;
  /**
   * The `restore_command` with which the standby fetches WAL from the archive. If absent, WAL comes only from
   * `upstream`.
   */
  readonly restoreCommand?: string;
  /** The point in time at which replay stops and the server stays. If absent, replay continues. */
  readonly untilMs?: number;
  /**
   * Set if an operator has chosen a point in time for this standby. With `untilMs`, the supervisor reads
   * ahead in the WAL, and stops replay before the locks and drops of transactions that are open at that time.
   * Without `untilMs`, a server that the supervisor starts replays nothing new. This field is not part of the
   * settings' hash.
   */
  readonly ahead?: {
    /**
     * The cluster's `restore_command`, with which the supervisor reads ahead. It is the real command even
     * while the server is configured with one that fails.
     */
    readonly restoreCommand: string;
    /**
     * The id of a transaction before which replay had stopped. The operator has since chosen a later time, so
     * replay may pass this transaction.
     */
    readonly passesXid?: number;
  };
}

/**
 * The settings that make PostgreSQL synchronize logical replication slots to standbys (`logical-slots.ts`).
 */
export interface LogicalSlotSyncSettings {
  /**
   * The physical replication slot through which this server receives WAL. Null if the server uses no slot.
   */
  readonly slotName: string | null;
  /**
   * The value of `synchronized_standby_slots`: the slots of the standbys that must have a change before a
   * logical consumer receives it.
   */
  readonly awaitedSlots: readonly string[];
}

/**
 * All PostgreSQL settings that guacamole manages. `postgres/parameters/render-config.ts` renders them into
 * configuration files.
 */
export interface ManagedSettings {
  /** The name that is used as the WAL receiver's `application_name` and as `cluster_name`. */
  readonly memberName: string;
  readonly clusterId: ClusterId;
  readonly listenAddresses: string;
  readonly port: number;
  readonly socketDirectory: string;
  /** The server to stream WAL from. Null if this server does not stream. */
  readonly upstream: Upstream | null;
  /**
   * The value of `synchronous_standby_names`: a commit waits for any `k` of `names`. If null, the setting is
   * empty.
   */
  readonly synchronousStandbyNames: { readonly k: number; readonly names: readonly string[] } | null;
  /** The PostgreSQL parameters that operators have set. Absent if there are none. */
  readonly parameters?: Parameters;
  /** True if ALTER SYSTEM may override the values in `parameters`. */
  readonly toleratesAlterSystem?: true;
  /**
   * The members whose certificates are accepted for replication connections, sorted. If absent, every member
   * certificate is accepted.
   */
  readonly memberIds?: readonly MemberId[];
  /**
   * True if this server asks members for their password (see `Member.asksPassword`). `memberIds` then has no
   * effect.
   */
  readonly asksPassword?: true;
  /** True if the cluster has poolers, whose role gets its own access rules. */
  readonly admitsPoolers?: true;
  /** True if the cluster has a link to another site, whose role gets its own access rules. */
  readonly admitsLink?: true;
  /** If true, no subscription worker can start (`postgres/replication/hold-workers.ts`). */
  readonly holdsWorkers?: true;
  /** If true, the next start loads the module that holds cancel requests back. */
  readonly holdsCancels?: true;
  /** If true, the server admits no application, because it may show unconfirmed commits. */
  readonly isClosed?: true;
  /** The access rules for clients other than members. If absent, applications log in with a password. */
  readonly access?: AccessLines;
  /** The settings of a delayed standby. If absent, WAL is replayed at once. */
  readonly late?: DelayedReplay;
  /**
   * The timeline beyond which a server that starts must not recover, because its data is kept for the commits
   * on that timeline. If absent, the server follows the newest timeline. This field is not part of the
   * settings' hash.
   */
  readonly keptTimeline?: TimelineId;
  /**
   * The settings for synchronizing logical slots to standbys. If absent, logical slots exist only on the
   * server where they were created.
   */
  readonly logical?: LogicalSlotSyncSettings;
}

/** Checks whether a server with these settings receives new WAL, from an upstream or from the archive. */
export function receivesWal({ upstream, late }: ManagedSettings): boolean {
  return upstream !== null || late?.restoreCommand !== undefined;
}

/**
 * Returns the settings without the upstream, its slot and the `restore_command`, for a server that must
 * receive no more WAL.
 */
export function withoutWalSources({ late, logical, ...settings }: ManagedSettings): ManagedSettings {
  const { restoreCommand: _restoreCommand, ...delay } = late ?? { ms: 0 };
  return {
    ...settings,
    upstream: null,
    ...(late === undefined ? {} : { late: delay }),
    ...(logical === undefined ? {} : { logical: { ...logical, slotName: null } }),
  };
}

/** The addresses, port and socket directory on which a server listens. They change only with a restart. */
export type ListenSettings = Pick<ManagedSettings, "listenAddresses" | "port" | "socketDirectory">;
