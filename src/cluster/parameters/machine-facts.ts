/** The resources of PostgreSQL's host, reduced to the limits of its container if it has any. */
export interface MachineFacts {
  readonly memoryBytes: number;
  /** True if a control group allows less memory than the machine has. */
  readonly isMemoryLimited: boolean;
  /**
   * An id that is equal for members that share their memory, because they run on one host or under one limit.
   * Absent if the member's supervisor is older than 0.6.0.
   */
  readonly memoryId?: string;
  /** The number of whole cores, which is at least one. */
  readonly cores: number;
  /** The kind of disk that holds the data directory. It is `unknown` if the kernel does not report it. */
  readonly disk: "ssd" | "rotating" | "unknown";
  /** The size of the file system that holds the data directory. */
  readonly diskBytes: number;
}
