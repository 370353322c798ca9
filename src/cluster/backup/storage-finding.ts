/** What a host without data has seen in a place for backups or WAL. `has`: something of a cluster. `problem`: why it cannot be read. */
export type StorageFinding =
  | { readonly place: string; readonly has: string }
  | { readonly place: string; readonly problem: string };
