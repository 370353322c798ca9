/**
 * What a host without data has found in a storage location for backups or WAL. `place` names the location.
 * `has` names something of a cluster that is stored there, and `problem` says why the location cannot be
 * read.
 */
export type StorageFinding =
  { readonly place: string; readonly has: string } | { readonly place: string; readonly problem: string };
