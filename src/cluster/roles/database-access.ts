/** The types that say who can enter a database. */

/** A database on which `PUBLIC` has `CONNECT`. */
export interface OpenDatabase {
  readonly name: string;
  /**
   * The privileges of `PUBLIC`. If the request has `withUsers`, also those of each ordinary role that has objects or
   * privileges in the database, but no `CONNECT` of its own.
   */
  readonly privileges: readonly { readonly role: string; readonly has: readonly string[] }[];
}

/** A database that a change creates, with the login roles that cannot enter it. */
export interface Outsiders {
  readonly database: string;
  readonly roles: readonly string[];
}

/** What a change of the declarations means for the databases that it creates. */
export interface OutsidersForecast {
  /** The first databases that leave a login role outside. */
  readonly first: readonly Outsiders[];
  /** How many more closed databases the change creates, which were not examined. */
  readonly more: number;
}
