/**
 * The tables of the member's SQLite file. The tables `raft_*` hold Raft's log and votes, and the tables
 * `sm_*` hold the state machine.
 *
 * A table with exactly one row gives that row the id 0. SQLite has no checksums, so every row has a checksum
 * column (`row-checksum.ts`), except that the rows of the log have a hash chain instead. Values that may
 * contain secrets are encrypted with the member's key (`row-cipher.ts`).
 */
import { sql } from "drizzle-orm";
import { blob, check, integer, primaryKey, sqliteTable, text } from "drizzle-orm/sqlite-core";

/**
 * The member and the cluster to which this database belongs. The row is written when the member forms or
 * joins a cluster, and again by a recovery or when an operator sets a peer's address.
 */
export const raftIdentity = sqliteTable(
  "raft_identity",
  {
    id: integer().primaryKey(),
    clusterId: text("cluster_id").notNull(),
    memberId: text("member_id").notNull(),
    origin: text({ enum: ["form", "join", "recover"] }).notNull(),
    /** A joining member may not campaign before this index is committed. */
    promotableFrom: integer("promotable_from").notNull(),
    /**
     * The addresses of other members, as JSON. A member uses them while its log does not contain their
     * current addresses, for example while it joins.
     */
    peers: text().notNull(),
    /** The number of times that a new Raft group was created after a majority was lost. */
    recoveryEpoch: integer("recovery_epoch").notNull().default(0),
    checksum: integer(),
  },
  (table) => [check("raft_identity_one_row", sql`${table.id} = 0`)],
);

/** Raft's hard state: the term, the vote and the commit index. */
export const raftHard = sqliteTable(
  "raft_hard",
  {
    id: integer().primaryKey(),
    term: integer().notNull(),
    vote: text(),
    commitIndex: integer("commit_index").notNull(),
    checksum: integer(),
  },
  (table) => [check("raft_hard_one_row", sql`${table.id} = 0`)],
);

export const raftLog = sqliteTable("raft_log", {
  index: integer("idx").primaryKey(),
  term: integer().notNull(),
  kind: text({ enum: ["noop", "command", "config"] }).notNull(),
  /** The entry's data, encrypted. The hash chain covers the unencrypted data. */
  data: blob({ mode: "buffer" }).notNull(),
  /**
   * The hash of this entry and of the previous row's hash. A damaged row therefore breaks the chain for all
   * later rows.
   */
  chain: blob({ mode: "buffer" }).notNull(),
});

/** The floor of the log, which is the last entry that was compacted away. The log starts after that entry. */
export const raftFloor = sqliteTable(
  "raft_floor",
  {
    id: integer().primaryKey(),
    index: integer("idx").notNull(),
    term: integer().notNull(),
    /** The Raft configuration that was in effect at the floor, as JSON. Null if none was stored. */
    config: text(),
    chain: blob({ mode: "buffer" }).notNull(),
    /** The log index of the configuration in `config`. Null if none was stored. */
    configIndex: integer("config_index"),
    checksum: integer(),
  },
  (table) => [check("raft_floor_one_row", sql`${table.id} = 0`)],
);

/** The applied index. It always changes in the same transaction as the state machine. */
export const raftApplied = sqliteTable(
  "raft_applied",
  {
    id: integer().primaryKey(),
    index: integer("idx").notNull(),
    /**
     * The hash of the state machine at the applied index (see `state-hash.ts`). Null until the cluster state
     * exists.
     */
    stateHash: blob("state_hash", { mode: "buffer" }),
    checksum: integer(),
  },
  (table) => [check("raft_applied_one_row", sql`${table.id} = 0`)],
);

/** The `ClusterState` as encrypted JSON, without the long top-level fields that are in `smPart`. */
export const smState = sqliteTable(
  "sm_state",
  { id: integer().primaryKey(), state: blob({ mode: "buffer" }).notNull(), checksum: integer() },
  (table) => [check("sm_state_one_row", sql`${table.id} = 0`)],
);

/**
 * The long top-level fields ("parts") of `ClusterState`, by name. Each has its own row, so that only the
 * changed ones are written.
 */
export const smPart = sqliteTable("sm_part", {
  name: text().primaryKey(),
  /** The field's value as encrypted JSON. */
  part: blob({ mode: "buffer" }).notNull(),
  checksum: integer(),
});

export const smEvent = sqliteTable("sm_event", {
  id: integer().primaryKey(),
  /** The `ClusterEvent` as JSON. */
  event: text().notNull(),
  checksum: integer(),
});

/**
 * The outcomes of the latest commands, so that a repeated command takes effect only once. They are looked up
 * in memory, because an index over random command ids would be most of what a transaction writes.
 */
export const smReply = sqliteTable("sm_reply", {
  sequence: integer().primaryKey(),
  commandId: text("command_id").notNull(),
  /** The command's `Outcome` as JSON. */
  outcome: text().notNull(),
  checksum: integer(),
});

/** The client sessions, with which a retried command takes effect exactly once (see `sessions.ts`). */
export const smSession = sqliteTable("sm_session", {
  client: text().primaryKey(),
  /** The index of the newest log entry that used the session. */
  lastIndex: integer("last_index").notNull(),
  /** The sequence number up to which the client has received all replies. */
  acknowledged: integer().notNull(),
  checksum: integer(),
});

/** The replies that a client has not acknowledged, and may still request again. */
export const smSessionReply = sqliteTable(
  "sm_session_reply",
  {
    client: text().notNull(),
    sequence: integer().notNull(),
    /** The command's `Outcome` as JSON. */
    outcome: text().notNull(),
    checksum: integer(),
  },
  (table) => [primaryKey({ columns: [table.client, table.sequence] })],
);
