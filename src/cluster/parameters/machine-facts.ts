/** The resources of PostgreSQL's host. Limits of a container count. */
export interface MachineFacts {
  readonly memoryBytes: number;
  /** A control group allows less than the machine has. */
  readonly isMemoryLimited: boolean;
  /** Equal for members that use the same memory: that of one host, or one limit. Absent: its supervisor is older than 0.6.0. */
  readonly memoryId?: string;
  /** Whole cores, at least one. */
  readonly cores: number;
  /** The disk of the data directory. `unknown`: the kernel does not say. */
  readonly disk: "ssd" | "rotating" | "unknown";
  /** Size of the file system of the data directory. */
  readonly diskBytes: number;
}
