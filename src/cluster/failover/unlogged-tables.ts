/** Tables whose rows are in no WAL, so that no standby has them. */
export interface UnloggedTables {
  readonly count: number;
  /** The first few, as `database.schema.table`. */
  readonly first: readonly string[];
  /** How many databases could not be read in time. */
  readonly unreadDatabases: number;
}
