/**
 * What has vanished from the `pg_wal` of a running primary: `segments` that a crash recovery would need, or only a timeline's `history`,
 * which standbys and clones ask for.
 */
export type VanishedWal = "segments" | "history";
