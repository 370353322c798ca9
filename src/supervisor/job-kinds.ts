/**
 * The kinds of long work on a host, and the rules by which `host-jobs.ts` runs each. A new supervisor
 * recovers the kinds in the order of `JOBS`.
 *
 * The class that implements a job gets its `HostJob` from `jobs.add(kind, recover)`. For a request it calls
 * `admit`, `save` and `start`, and at the end `saveResult`. `backup/restore-test-manager.ts` is an example.
 */

/**
 * A resource that a job can claim:
 * - `spare-room` is the free disk space beside the data.
 * - `backups` means that no backup may be removed.
 * - `repository` is pgBackRest's lock.
 */
export type HostClaim = "spare-room" | "backups" | "repository";

export interface JobRules {
  /**
   * A clause that says what the job is doing. It is used in refusals, and in the warning about a supervisor
   * that cannot be replaced yet.
   */
  readonly doing: string;
  /** The claims that the job holds while it runs. Several jobs may hold the same claim. */
  readonly claims?: readonly HostClaim[];
  /**
   * A claim that the job uses only while no other job holds it. The job is refused while another job holds
   * the claim, and is aborted when another job takes it.
   */
  readonly borrows?: HostClaim;
  /** If set, a new run waits for the previous one. Otherwise a new run is refused while one is running. */
  readonly isQueued?: true;
  /** Set if the requester repeats an interrupted run, so that a new supervisor need not wait for the job. */
  readonly isExpendable?: true;
  /**
   * The job's record file, which is `KIND.json` by default. If the file is damaged and `fatal` is set, the
   * supervisor does not start, and gives the text of `fatal` as the reason. Otherwise the supervisor logs the
   * damage, together with the text of `taken`, which says what it assumes instead.
   */
  readonly record?: { readonly file: string; readonly taken?: string; readonly fatal?: string };
  /**
   * The file in the state directory that identifies the job's running program (`HostJob.program`), so that
   * the next supervisor can terminate it.
   */
  readonly programFile: string;
  /**
   * What happens to a running job when the supervisor exits. `abort` waits only briefly after aborting,
   * because the storage may hang. `leave` neither aborts nor waits, as in a crash.
   */
  readonly atExit: "abort" | "abort-and-wait" | "wait" | "leave";
}

/** The rules that all jobs of `CurrentTask` share. */
const QUEUED_TASK_RULES = { isQueued: true, programFile: "program.json", atExit: "abort-and-wait" } as const;

export const JOBS = {
  /** This job covers initdb, an adoption, fetching WAL, and a start of PostgreSQL. */
  preparation: { ...QUEUED_TASK_RULES, doing: "PostgreSQL is being prepared or started" },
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
    ...QUEUED_TASK_RULES,
    doing: "this member is being cloned",
    claims: ["spare-room", "backups"],
    record: { file: "clone-complete.json", taken: "the member must be cloned again" },
  },
  // A rewind is awaited at exit, because an interrupted rewind leaves data that must be cloned.
  rewind: { ...QUEUED_TASK_RULES, doing: "this member is being rewound", atExit: "wait" },
  restore: {
    doing: "a restore is under way on this host",
    claims: ["spare-room", "backups"],
    record: { file: "restore.json", taken: "no restore was begun" },
    programFile: "restore-program.json",
    // The next supervisor continues the recovery of data that somebody has put there by hand.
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
