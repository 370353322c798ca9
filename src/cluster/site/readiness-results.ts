/**
 * Defines the results of a readiness test, in which a standby cluster tests what it would need as the primary
 * site. Stored and sent fields call this test a `trial`.
 */
import type { MemberId } from "../../base/ids.ts";

/** The outcome of one check. `untried` means that it could not be tested, so nothing is known either way. */
export type CheckState = "ready" | "lacking" | "untried";

/** The result of a readiness test for one subject. */
export interface ReadinessCheck {
  readonly subject: string;
  readonly state: CheckState;
  /** Whole sentences that include the remedy. They name the site, so that they can be read on both sites. */
  readonly text: string;
}

/** The complete result of a readiness test. It has no check for a feature that neither site uses. */
export interface ReadinessTestResult {
  readonly checks: readonly ReadinessCheck[];
  /** The time since the oldest part of the test was run. */
  readonly ageMs: number;
}

/**
 * The subject of the one check whose failure prevents a site switchover. WAL from two primaries in one
 * archive cannot be separated again.
 */
export const SEPARATE_ARCHIVE_SUBJECT = "separate-archive";

/** The interval at which working storage is tested. */
export const STORAGE_TEST_INTERVAL_MS = 300_000;

/** The age after which a test result says nothing about the present. */
export const READINESS_AGE_MS_MAX = 2 * STORAGE_TEST_INTERVAL_MS;

/** One host's result for one check. */
export interface Verdict {
  readonly state: CheckState;
  /** The reason for the result, as a clause. */
  readonly why: string;
}

/**
 * The test files that the hosts of a standby cluster write into their WAL archive during a test, and that the
 * primary site searches for in its own archive. Each host always uses the same file name, so the next test
 * replaces any leftover file. No restore asks for such a name.
 */
export interface StorageTestFiles {
  /** The ids of the members, from which the file names are derived. */
  readonly ids: readonly string[];
  /** The contents of the files, which differ from test to test. */
  readonly nonce: string;
}

/**
 * The steps of a storage test. `write` tests the storage and leaves the test files in it, `seek` searches for
 * another site's files, and `remove` deletes the files.
 */
export const STORAGE_TEST_STEPS = ["write", "seek", "remove"] as const;

/** A host's answer to one of `STORAGE_TEST_STEPS`. */
export interface StorageTestResult {
  /** The result for the WAL archive. Absent if the host has no archive. */
  readonly archive?: Verdict;
  readonly backups?: Verdict;
  /**
   * After `write`, whether the host's test file is in the archive. After `seek`, whether one of the other
   * site's files is.
   */
  readonly hasFile?: boolean;
  /** Whether pgBackRest's repositories are encrypted. Absent if no repository was read. */
  readonly isEncrypted?: boolean;
}

/**
 * A site's values of the parameters that must be at least as high on a standby as on its primary
 * (`STANDBY_LIMITS`), by name. The primary site reports the highest value among its members, and a standby
 * cluster the lowest.
 */
export interface SiteLimits {
  readonly running: Readonly<Record<string, number>>;
  /** The values after a restart. */
  readonly wanted: Readonly<Record<string, number>>;
  /** The operation id of the planned restart that is in progress on the site. */
  readonly restartId?: string;
  /** Why the standby cluster cannot raise its limits to the primary site's in advance, as a clause. */
  readonly whyNotRaised?: string;
}

/** The fields that the Raft leader of a standby cluster adds to its status. */
export interface ReadinessStatus {
  readonly trial?: ReadinessTestResult;
  /** The members that failed the test of the WAL archive. Absent if none is known to have failed. */
  readonly cannotArchive?: readonly MemberId[];
  /**
   * Why the standby cluster cannot raise `max_connections` and the other `STANDBY_LIMITS` to the primary
   * site's values in advance, as a clause.
   */
  readonly whyNotRaised?: string;
}
