/** Who gets through a pooler, and how the pooler itself logs in. */

/** The role that asks PostgreSQL for the clients' password hashes. */
export const POOLER_ROLE = "guacamole_pooler";

export interface PoolerAccess {
  /** Of `POOLER_ROLE`. */
  readonly password: string;
  /** The database in which that role asks. */
  readonly loginDatabase: string;
}
