import type { ClusterDocument } from "./cluster-documents.ts";

/** A warning of `status`. It stays the same one while its code, `member` and `about` do, whatever its text says. */
export type Warning = ClusterDocument["warnings"][number] & {
  /** Absent: it is about no single member. */
  readonly member?: string;
  /** A disk, a slot, a database. Absent: the code and the member say it all. */
  readonly about?: string;
  /** The members that must be heard to know that it has ended. Absent: `member`, or else the primary. */
  readonly reporters?: readonly string[];
};
