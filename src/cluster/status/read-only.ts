/** Where new sessions get `default_transaction_read_only = on` from, as a running server says it. */

export const READ_ONLY = "default_transaction_read_only";

/** A primary that is cut off sets this beside `READ_ONLY`, so that its fence can be told from a user's setting. */
export const FENCE_MARK = "guacamole.cut_off";

/** Below this level the primary may be of release 0.5.0, which fences without the mark. */
export const FENCE_MARK_FEATURE_LEVEL = 8;

export interface ReadOnlyDefaults {
  /** The file whose value the server runs with; empty if no file has set it. Null: it is off. */
  readonly file: string | null;
  /** Only from a primary: the first of ALTER ROLE and ALTER DATABASE, those for any role first. Null: any. */
  readonly overrides: readonly { readonly role: string | null; readonly database: string | null }[];
}
