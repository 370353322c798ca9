/**
 * What a host knows about the Patroni that manages or has managed its PostgreSQL. Only the fields declared in
 * this file leave the host, so none of Patroni's passwords does.
 */
import type { Result } from "../../../base/result.ts";

export interface PatroniFacts {
  /** This member's name in Patroni. Null if Patroni's configuration was not read, or has no name. */
  readonly name: string | null;
  /** The name of the slot that Patroni maintains for this member on its upstream. Null if `name` is null. */
  readonly memberSlot: string | null;
  /** Patroni's permanent slots, for the whole cluster. One of them may have the name of a member's slot. */
  readonly slots: readonly PatroniSlot[];
  /**
   * Patroni's cluster-wide configuration. The error is a clause that says why the configuration is not known.
   */
  readonly dynamic: Result<PatroniDynamic, string>;
  readonly local: Result<PatroniLocal, string>;
  /** The path at which an operator can put a copy of patroni.yml for guacamole to read. */
  readonly copyFile: string;
}

export interface PatroniSlot {
  readonly name: string;
  readonly type: "physical" | "logical";
  /** Null for a physical slot, as is `plugin`. */
  readonly database: string | null;
  readonly plugin: string | null;
}

/**
 * Patroni's cluster-wide configuration, as `patronictl show-config` shows it. It is read from Patroni's copy
 * in patroni.dynamic.json.
 */
export interface PatroniDynamic {
  readonly isPaused: boolean;
  /** Null if Patroni's synchronous replication is off. */
  readonly synchronous: { readonly count: number; readonly isStrict: boolean } | null;
  /** Patroni's `maximum_lag_on_failover`. */
  readonly maxLagBytes: number;
  readonly slots: readonly PatroniSlot[];
  readonly features: readonly PatroniFeature[];
}

/** Patroni's configuration of one host, from patroni.yml. */
export interface PatroniLocal {
  /** Where the configuration was read: its path, or the environment of the Patroni process. */
  readonly source: string;
  readonly name: string | null;
  /** The port of `restapi.listen`. Null if the file does not set it. */
  readonly apiPort: number | null;
  readonly tags: PatroniTags;
  readonly features: readonly PatroniFeature[];
}

export interface PatroniTags {
  readonly isNoFailover: boolean;
  /** Null if `failover_priority` is not set to a positive number, or if `isNoFailover` is true. */
  readonly failoverPriority: number | null;
  readonly isNoSync: boolean;
  readonly isNoLoadBalance: boolean;
  readonly isCloneFrom: boolean;
  /** The Patroni name of the member that the tag `replicatefrom` names. Null without that tag. */
  readonly replicateFrom: string | null;
  readonly custom: Readonly<Record<string, string>>;
  /**
   * The names of the custom tags that guacamole cannot carry over, because they do not fit into the URL of a
   * health check.
   */
  readonly unusable: readonly string[];
}

/** A feature that is configured in Patroni, and that the adoption does not carry over. */
export type PatroniFeature =
  | "callbacks"
  | "check_timeline"
  | "citus"
  | "create_replica_methods"
  | "failsafe_mode"
  | "maximum_lag_on_syncnode"
  | "nostream"
  | "pre_promote"
  | "before_stop"
  | "primary_start_timeout"
  | "restapi.certfile"
  | "settings by role"
  | "standby_cluster"
  | "sync_priority"
  | "ttl"
  | "watchdog";
