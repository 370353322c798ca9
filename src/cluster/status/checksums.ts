/**
 * Data checksums are a setting of each single server: `pg_checksums` changes the setting, and the WAL does
 * not replicate that change.
 */
import { acceptsSessions, type MemberStatus } from "../observation.ts";

/** Members below this feature level do not report whether they have data checksums. */
const CHECKSUMS_FEATURE_LEVEL = 7;

/**
 * Returns whether a member's server has data checksums, or null if that is unknown. The answer comes from the
 * member's last SQL probe, so the release of its supervisor does not matter.
 */
export function hasChecksums(status: MemberStatus | null | undefined): boolean | null {
  if (
    status == null ||
    (status.featureLevel ?? 0) < CHECKSUMS_FEATURE_LEVEL ||
    !acceptsSessions(status.postgres)
  )
    return null;
  return !("lacksChecksums" in status.postgres);
}
