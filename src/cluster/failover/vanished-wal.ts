/**
 * What has vanished from the `pg_wal` of a running primary. `segments` means WAL segments that a crash
 * recovery would need. `history` means only a timeline history file, which standbys and clones request.
 */
export type VanishedWal = "segments" | "history";
