/** The resources of PostgreSQL's host, reduced to the limits of its container if it has any. */
export interface MachineResources {
  readonly memoryBytes: number;
  /** True if a control group allows less memory than the machine has. */
  readonly isMemoryLimited: boolean;
  /** The number of whole cores, which is at least one. */
  readonly cores: number;
  /** The kind of disk that holds the data directory. It is `unknown` if the kernel does not report it. */
  readonly disk: "ssd" | "rotating" | "unknown";
  /** The size of the file system that holds the data directory. */
  readonly diskBytes: number;
}

export interface MachineFacts extends MachineResources {
  /** An id that is equal for members that share their memory, because they run on one host or under one limit. */
  readonly memoryId: string;
}
