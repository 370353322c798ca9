/** A member's report on forwarding the audit trail to syslog. */
export interface SyslogStatus {
  /** The address of the syslog daemon, as configured. */
  readonly target: string;
  /** Why no message can be sent at the moment. Null if sending works. */
  readonly problem: string | null;
  /**
   * The number of entries, such as refusals, that wait in memory to be sent. Committed changes are not
   * included, because they are read from the audit trail when they are sent.
   */
  readonly waiting: number;
  /**
   * An upper bound for the number of entries that were never sent since the process started, because the
   * queue was full or the audit trail had already dropped them.
   */
  readonly lost: number;
}
