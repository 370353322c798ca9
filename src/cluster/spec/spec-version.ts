/** The form of the versions that `spec-history.ts` keeps. */
import type { Generation } from "../../base/ids.ts";

/** One version of the spec. */
export interface SpecVersion {
  readonly generation: Generation;
  /** A checksum over all other fields. */
  readonly checksum: string;
  /** The checksum of the previous version. Null: none was kept. */
  readonly parent: string | null;
  /** The hash of the spec (`hashJson`). */
  readonly specHash: string;
  readonly by: string;
  /** The name of the token at that time, or from an identity provider. Null: there was none. */
  readonly byName: string | null;
  readonly reason: string | null;
  /** Method and path. Null: the change did not come through the API. */
  readonly request: string | null;
  readonly atMs: number;
  /**
   * The changes from the previous version, without `after`: the new values are in this version's spec, and so in the present one or in
   * what a later version replaced. `versionsOf` adds them.
   */
  readonly changes: readonly SpecChange[];
  /** The version cannot be undone: it is the first one, or its changes were too large. Absent: it can. */
  readonly isFirst?: true;
}

/** A difference from the previous version, at a path of keys. */
export interface SpecChange {
  readonly path: readonly string[];
  /** Absent: there was no value. */
  readonly before?: unknown;
  /** Absent: the value was removed. */
  readonly after?: unknown;
  /** In a list, from this index on: `before` was removed, `after` was inserted. Absent: it is no list, or all of it changed. */
  readonly at?: number;
  /** For a list without `after`: how many items were inserted. */
  readonly put?: number;
}
