/** The resources of PostgreSQL's host. Limits of a container count. */
export interface MachineFacts {
  readonly memoryBytes: number;
  /** A control group allows less than the machine has. */
  readonly isMemoryLimited: boolean;
  /** Whole cores, at least one. */
  readonly cores: number;
  /** The disk of the data directory. `unknown`: the kernel does not say. */
  readonly disk: "ssd" | "rotating" | "unknown";
  /** Size of the file system of the data directory. */
  readonly diskBytes: number;
}
