/**
 * The long work of a host, and the rules by which `host-jobs.ts` runs each kind. A new supervisor recovers the kinds in this order.
 *
 * The class of a job gets its `HostJob` from `jobs.add(kind, recover)`. For a request it calls `admit`, `save` and `start`, and at the end
 * `saveResult`: see `backup/rehearsing.ts`.
 */

/** `spare-room`: the disk space beside the data. `backups`: none may be removed. `repository`: pgBackRest's lock. */
export type HostClaim = "spare-room" | "backups" | "repository";

export interface JobRules {
  /** A clause for refusals, and for the warning about a supervisor that is not replaced. */
  readonly doing: string;
  /** Held during a run. Several jobs may hold the same claim. */
  readonly claims?: readonly HostClaim[];
  /** The job is refused while another holds this claim, and ended when another takes it. */
  readonly borrows?: HostClaim;
  /** A run waits for the one before it. Otherwise it is refused. */
  readonly isQueued?: true;
  /** Its sender repeats an interrupted run, so a new supervisor does not wait for it. */
  readonly isExpendable?: true;
  /** Absent: `KIND.json`. A damaged record is logged with the assumption `taken`, or prevents the start with the reason `fatal`. */
  readonly record?: { readonly file: string; readonly taken?: string; readonly fatal?: string };
  /** In the state directory: names the job's program (`HostJob.program`), which the next supervisor ends. */
  readonly programFile: string;
  /** When the supervisor ends. `abort` waits only for a moment, since a storage may hang. `leave` is like a crash. */
  readonly atExit: "abort" | "abort-and-wait" | "wait" | "leave";
}

const OF_TASK = { isQueued: true, programFile: "program.json", atExit: "abort-and-wait" } as const;

export const JOBS = {
  /** Initdb, a takeover, fetching WAL, a start. */
  preparation: { ...OF_TASK, doing: "PostgreSQL is being prepared or started" },
  upgrade: {
    doing: "a step of the major upgrade runs",
    isQueued: true,
    record: {
      file: "upgrade.json",
      fatal:
        "It records which data directory belongs to this member during a major upgrade. Move it and the data directory away, and let the member be cloned again",
    },
    programFile: "upgrade-program.json",
    atExit: "abort-and-wait",
  },
  backup: {
    doing: "a backup is being made here",
    claims: ["repository"],
    record: { file: "complete-backup.json", taken: "no backup was made" },
    programFile: "backup-program.json",
    atExit: "abort",
  },
  expiry: {
    doing: "old backups are being removed",
    isExpendable: true,
    programFile: "backup-program.json",
    atExit: "abort",
  },
  clone: {
    ...OF_TASK,
    doing: "this member is being cloned",
    claims: ["spare-room", "backups"],
    record: { file: "clone-complete.json", taken: "the member must be cloned again" },
  },
  // Half a rewind leaves data that must be cloned.
  rewind: { ...OF_TASK, doing: "this member is being rewound", atExit: "wait" },
  restore: {
    doing: "a restore is under way on this host",
    claims: ["spare-room", "backups"],
    record: { file: "restore.json", taken: "no restore was begun" },
    programFile: "restore-program.json",
    // The next supervisor continues the recovery of data that somebody has brought.
    atExit: "leave",
  },
  rehearsal: {
    doing: "a restore test is running on this host",
    borrows: "spare-room",
    record: { file: "rehearsal.json", taken: "no restore test was run" },
    programFile: "rehearsal-program.json",
    atExit: "abort",
  },
  copy: {
    doing: "a temporary copy or a search of the WAL is running on this host",
    borrows: "spare-room",
    record: { file: "copy.json", taken: "no temporary copy was opened" },
    programFile: "copy-program.json",
    atExit: "abort",
  },
} as const satisfies Record<string, JobRules>;

export type JobKind = keyof typeof JOBS;
