/**
 * Provides the primary site's part of the standby cluster's readiness test: the requirements of its primary,
 * and a search of its WAL archive.
 */
import { hasLogicalWalLevel } from "../../cluster/replication/logical-slots.ts";
import { TEST_STORAGE } from "../../cluster/site/calls.ts";
import { certificateNeedsOf } from "../../cluster/site/certificate-check.ts";
import { mirrorHashOf } from "../../cluster/site/mirror.ts";
import {
  databaseProblemKey,
  type HandoverRequirements,
  type ReadinessTestAnswer,
} from "../../cluster/site/readiness.ts";
import { possiblePrimaries } from "../../cluster/site/readiness-checks.ts";
import type { StorageTestFiles } from "../../cluster/site/readiness-results.ts";
import {
  type ClusterSnapshot,
  reachablePrimaryOf,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { preloadedLibrariesOf } from "../../job-launch/probe-site.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot } from "../http/read-snapshot.ts";

/**
 * Returns what the standby cluster must match to become the primary site, or a text that says why this site
 * cannot determine that.
 */
export async function handoverRequirementsOf(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<HandoverRequirements | string> {
  const { state } = snapshot;
  const { reign, spec } = state;
  const [primary, status] = [
    reachablePrimaryOf(snapshot),
    reign === null ? null : statusOf(snapshot, reign.primaryId),
  ];
  if (primary === null || status === null || reign?.lineage == null)
    return `this site has no running primary (${writability(snapshot).reason})`;
  const { primaryId, lineage } = reign;
  const libraries = await preloadedLibrariesOf(ports.ask, primaryId);
  if (libraries === null) return "this site's primary did not report its shared_preload_libraries";
  const limits = (kind: "running" | "wanted") =>
    Object.fromEntries(Object.entries(status.limits ?? {}).map(([name, each]) => [name, each[kind]]));
  const hosts = possiblePrimaries(state)
    .toSorted((one, other) => Number(other.id === primaryId) - Number(one.id === primaryId))
    .map((member) => ({ member, status: statusOf(snapshot, member.id) }));
  return {
    systemIdentifier: primary.systemIdentifier,
    major: status.postgresMajor ?? null,
    history: { timeline: lineage.timeline, ancestors: lineage.ancestors, mark: primary.timelineMark ?? null },
    lsn: primary.writtenLsn,
    limits: limits("running"),
    wantedLimits: limits("wanted"),
    libraries,
    troubles: (status.databases?.troubles ?? []).map(databaseProblemKey),
    mirrorHash: mirrorHashOf(state),
    generation: state.generation,
    ...(state.reign?.doubtedLsn !== undefined && { doubtedLsn: state.reign.doubtedLsn }),
    isLogical: hasLogicalWalLevel(spec),
    hasArchive: status.archive !== undefined,
    hasSchedule: spec.backups?.schedule !== undefined,
    hasBackups: hosts.some((host) => (host.status?.backupTool ?? "none") !== "none"),
    hasStateKey: (spec.backups?.publicKeys ?? []).length > 0,
    certificates: certificateNeedsOf(
      hosts.map(({ member, status }) => ({ member, inUse: status?.certificates?.postgres })),
    ),
  };
}

/** Asks the primary's host to search this site's WAL archive for the other site's test files. */
export async function searchArchiveForTestFiles(
  ports: ApiPorts,
  files: StorageTestFiles,
): Promise<ReadinessTestAnswer> {
  const { reign } = readSnapshot(ports).state;
  if (reign === null) return { whyNotSought: "the other site has no primary" };
  const searchResult = await ports.ask(reign.primaryId, TEST_STORAGE, { step: "seek", ...files });
  return searchResult.ok
    ? { sought: searchResult.value }
    : { whyNotSought: `the primary site cannot check its own archive: ${searchResult.error}` };
}
