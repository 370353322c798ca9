/** How a running server takes part in replication: the values in force, whichever file they are from. */
export interface ReplicationFacts {
  readonly synchronousStandbyNames: string;
  readonly synchronousCommit: string;
  /** `recovery_min_apply_delay` */
  readonly delayMs: number;
  /** Null: it receives no WAL now. */
  readonly receiver: { readonly name: string; readonly host: string; readonly port: number } | null;
  readonly port: number;
  readonly senders: readonly Sender[];
  /** Of its host's network interfaces. */
  readonly addresses: readonly string[];
}

/** A row of `pg_stat_replication`. */
export interface Sender {
  readonly name: string;
  /** Null: over the Unix socket. */
  readonly address: string | null;
  /** It is a PostgreSQL that replays the WAL: no backup tool, and no consumer of a logical slot. */
  readonly isStandby: boolean;
  /** `synchronous_standby_names` names it. */
  readonly isSynchronous: boolean;
}
