/** The calls between hosts that standby clusters and site switchovers use. */
import type { Position } from "../../base/lsn.ts";
import { hostCall, parseEmptyRequest, parseUnchecked } from "../host-call.ts";
import { FRESH_TEST_MS_MAX, type HandoverRequirements } from "./readiness.ts";
import type {
  ReadinessTestResult,
  STORAGE_TEST_STEPS,
  StorageTestFiles,
  StorageTestResult,
} from "./readiness-results.ts";
import type { Source, SourceHost, SourcePrimary } from "./standby-cluster.ts";

/**
 * What one host currently finds when it probes a source, that is, the remote servers from which a standby
 * cluster replicates.
 */
interface SourceSurvey {
  readonly primary: SourcePrimary | null;
  readonly hosts: readonly SourceHost[];
  /**
   * Why this host could not replicate from that primary, each as a sentence with its remedy. The list is also
   * empty if no primary was found.
   */
  readonly objections: readonly string[];
  /** What would work less well with this source, as one sentence each. */
  readonly notices: readonly string[];
}

/** Makes the called host probe every server of a source. The source need not be the cluster's source yet. */
export const SURVEY_SOURCE = hostCall({
  method: "survey-source",
  deadlineMs: 15_000,
  request: parseUnchecked<{ readonly source: Source }>,
  answer: parseUnchecked<SourceSurvey>,
});

/**
 * Returns where a standby's WAL currently ends, and whether its last record is a shutdown checkpoint. The
 * answer is null if no standby responds on the called host.
 */
export const WAL_END = hostCall({
  method: "wal-end",
  deadlineMs: 8_000,
  request: parseEmptyRequest,
  answer: parseUnchecked<(Position & { readonly isShutdown: boolean }) | null>,
});

/** Runs one step of the readiness test of the host's WAL archive and backup storage. */
export const TEST_STORAGE = hostCall({
  method: "try-storage",
  deadlineMs: 50_000,
  request: parseUnchecked<StorageTestFiles & { readonly step: (typeof STORAGE_TEST_STEPS)[number] }>,
  answer: parseUnchecked<StorageTestResult>,
});

/**
 * Makes the Raft leader of a standby cluster run a new readiness test of what the site would need to accept
 * writes. Without `needs`, the leader returns its last result. The answer is null if the called member runs
 * no such tests.
 */
export const TEST_SITE_READINESS = hostCall({
  method: "try-site",
  deadlineMs: FRESH_TEST_MS_MAX + 1_000,
  request: parseUnchecked<{ readonly needs?: HandoverRequirements }>,
  answer: parseUnchecked<ReadinessTestResult | null>,
  answerField: "trial",
});
