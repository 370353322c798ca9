/**
 * How a running server takes part in replication. The values are the ones in effect, whichever file they come
 * from.
 */
export interface ReplicationFacts {
  readonly synchronousStandbyNames: string;
  readonly synchronousCommit: string;
  /** The server's `recovery_min_apply_delay`. */
  readonly delayMs: number;
  /**
   * The WAL receiver's `application_name`, and the server that it streams from. Null if the server receives
   * no WAL at present.
   */
  readonly receiver: { readonly name: string; readonly host: string; readonly port: number } | null;
  readonly port: number;
  readonly senders: readonly Sender[];
  /** The addresses of the host's network interfaces. */
  readonly addresses: readonly string[];
}

/** A row of `pg_stat_replication`. */
export interface Sender {
  readonly name: string;
  /** Null if the client is connected over the Unix socket. */
  readonly address: string | null;
  /**
   * True if the client is a PostgreSQL that replays the WAL, and not a backup tool or the consumer of a
   * logical slot.
   */
  readonly isStandby: boolean;
  /** True if `synchronous_standby_names` matches the client's name. */
  readonly isSynchronous: boolean;
}
