/** What a host knows of the Patroni that manages its PostgreSQL, or did. It holds no password: only what is named here leaves the host. */
import type { Result } from "../../../base/result.ts";

export interface PatroniFacts {
  /** Of this member in Patroni. Null: its file was not read. */
  readonly name: string | null;
  /** The slot that Patroni keeps for this member on its upstream. Null: as `name`. */
  readonly memberSlot: string | null;
  /** Permanent slots of the whole cluster. One may have the name of a member's slot. */
  readonly slots: readonly PatroniSlot[];
  /** The error is a clause that says why it is not known. */
  readonly dynamic: Result<PatroniDynamic, string>;
  readonly local: Result<PatroniLocal, string>;
  /** A copy of patroni.yml at this path is read, too. */
  readonly copyFile: string;
}

export interface PatroniSlot {
  readonly name: string;
  readonly type: "physical" | "logical";
  /** Null for a physical one, as is `plugin`. */
  readonly database: string | null;
  readonly plugin: string | null;
}

/** From patroni.dynamic.json, Patroni's copy of what `patronictl show-config` shows. */
export interface PatroniDynamic {
  readonly isPaused: boolean;
  /** Null: `synchronous_mode` is off. */
  readonly synchronous: { readonly count: number; readonly isStrict: boolean } | null;
  /** `maximum_lag_on_failover` */
  readonly maxLagBytes: number;
  readonly slots: readonly PatroniSlot[];
  readonly features: readonly PatroniFeature[];
}

/** From patroni.yml. */
export interface PatroniLocal {
  /** Its path, or the variable that held it. */
  readonly source: string;
  readonly name: string | null;
  /** Of `restapi.listen`. Null: the file does not say. */
  readonly apiPort: number | null;
  readonly tags: PatroniTags;
  readonly features: readonly PatroniFeature[];
}

export interface PatroniTags {
  readonly isNoFailover: boolean;
  /** Null: not said, or it means `isNoFailover`. */
  readonly failoverPriority: number | null;
  readonly isNoSync: boolean;
  readonly isNoLoadBalance: boolean;
  readonly isCloneFrom: boolean;
  /** A member's name in Patroni. */
  readonly replicateFrom: string | null;
  readonly custom: Readonly<Record<string, string>>;
  /** Names of the user's own tags that cannot stand in a health check's URL here. */
  readonly unusable: readonly string[];
}

/** What is configured in Patroni, and does not come along by itself. */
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
