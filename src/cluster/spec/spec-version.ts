/** The stored form of the spec's versions, which `spec-history.ts` adds to the cluster state. */
import type { Generation } from "../../base/ids.ts";

/** One version of the spec. */
export interface SpecVersion {
  readonly generation: Generation;
  /** A checksum over all other fields. */
  readonly checksum: string;
  /**
   * The checksum of the previous version. Null if no earlier version was stored when this version was added.
   */
  readonly parent: string | null;
  /** The hash of the spec (`hashJson`). */
  readonly specHash: string;
  /** The author of the change, as in `Command.by`. */
  readonly by: string;
  /**
   * The name that the author's token had at that time, or the author's name at an identity provider. Null if
   * the author had no name.
   */
  readonly byName: string | null;
  readonly reason: string | null;
  /** The HTTP method and path of the request. Null if the change did not come through the API. */
  readonly request: string | null;
  readonly atMs: number;
  /**
   * The changes from the previous version. They are stored without `after`, because each new value is either
   * in the present spec or in the `before` of a later version. `verifiedVersionsOf` adds `after`.
   */
  readonly changes: readonly SpecChange[];
  /**
   * Set if the previous spec cannot be rebuilt from this version: either it is the first version, or its
   * changes were too large to store.
   */
  readonly isFirst?: true;
}

/** A difference from the previous version, at a path of keys. */
export interface SpecChange {
  readonly path: readonly string[];
  /** The old value. Absent if the path had no value. */
  readonly before?: unknown;
  /** The new value. Absent if the value was removed, and in a stored version (see `SpecVersion.changes`). */
  readonly after?: unknown;
  /**
   * For a change inside a list: the index at which the items of `before` were removed and the items of
   * `after` were inserted. Absent if the value is not a list, or was replaced as a whole.
   */
  readonly at?: number;
  /** The number of items that were inserted into a list. It is stored in place of `after`. */
  readonly put?: number;
}
