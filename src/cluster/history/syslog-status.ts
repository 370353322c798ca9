export interface SyslogStatus {
  /** The address of the daemon, as configured. */
  readonly target: string;
  /** Why nothing can be sent now. Null: it works. */
  readonly problem: string | null;
  /** Refusals that wait to be sent. Changes are read from the trail when it is their turn. */
  readonly waiting: number;
  /**
   * The maximum number of entries that were never sent since the process started: the queue was full, or the trail
   * had dropped them.
   */
  readonly lost: number;
}
