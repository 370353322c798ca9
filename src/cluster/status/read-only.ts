/** Where new sessions get `default_transaction_read_only = on` from, as a running server says it. */

export const READ_ONLY = "default_transaction_read_only";

export interface ReadOnlyDefaults {
  /** The file whose value the server runs with; empty if no file has set it. Null: it is off. */
  readonly file: string | null;
  /** Only from a primary: the first of ALTER ROLE and ALTER DATABASE, those for any role first. Null: any. */
  readonly overrides: readonly { readonly role: string | null; readonly database: string | null }[];
}
