/** What a following site has found when it tried what it would need as the writer. */
import type { MemberId } from "../../base/ids.ts";

/** `untried`: nothing is known for or against it. */
export type CheckState = "ready" | "lacking" | "untried";

/** One line of the result. */
export interface Check {
  readonly subject: string;
  readonly state: CheckState;
  /** Whole sentences, with the way out. They name the site, so they can be read on both. */
  readonly text: string;
}

/** The whole result. It has no line about what neither site has. */
export interface SiteTrial {
  readonly checks: readonly Check[];
  /** Since its oldest part was tried. */
  readonly ageMs: number;
}

/** The subject whose lack stops a handover: two writers' WAL in one archive cannot be taken apart again. */
export const SEPARATE_ARCHIVE = "separate-archive";

/** Storage that works is tried this often. */
export const STORAGE_TRIAL_MS = 300_000;

/** An older result says nothing of the present. */
export const TRIAL_STALE_MS = 2 * STORAGE_TRIAL_MS;

/** What one host has found of one thing. */
export interface Verdict {
  readonly state: CheckState;
  /** A clause. */
  readonly why: string;
}

/**
 * The files that the hosts of a following site write into their archive for the time of a trial, and that the writing site looks for in its
 * own. Each host has one name, so the next trial replaces what an earlier one has left. No restore asks for such a name.
 */
export interface TrialFiles {
  /** Those of the members. */
  readonly ids: readonly string[];
  /** Their contents, which differ from trial to trial. */
  readonly nonce: string;
}

/** `write` tries the storage and leaves the files, `seek` looks for another site's, and `remove` ends the trial. */
export const TRIAL_STEPS = ["write", "seek", "remove"] as const;

/** A host's answer to one of `TRIAL_STEPS`. */
export interface StorageTrial {
  /** Absent: it has none. */
  readonly archive?: Verdict;
  readonly backups?: Verdict;
  /** After `write`: its file is in the archive. After `seek`: one of the files is. */
  readonly hasFile?: boolean;
  /** After `write`: the file went through pgBackRest's `archive-push`. After `seek`: it knows such files, as releases before 0.6.0 do not. */
  readonly usesPush?: boolean;
  /** Of pgBackRest's repositories. Absent: none was read. */
  readonly isEncrypted?: boolean;
}

/** The limits that standbys share, by name: on the writing site the highest of its members, and on the following one the lowest. */
export interface SiteLimits {
  readonly running: Readonly<Record<string, number>>;
  /** After a restart. */
  readonly wanted: Readonly<Record<string, number>>;
  /** The planned restart that goes on there. */
  readonly restartId?: string;
  /** Why the following site does not reach the writing one's limits in advance, as a clause. */
  readonly whyNotRaised?: string;
}

/** The part of the leader's status in a cluster that follows. */
export interface TrialReport {
  readonly trial?: SiteTrial;
  /** The members that could not archive. Absent: none is known. */
  readonly cannotArchive?: readonly MemberId[];
  /** As in `SiteLimits`. */
  readonly whyNotRaised?: string;
}
