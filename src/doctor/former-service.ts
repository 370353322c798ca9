import { existsSync } from "node:fs";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { describeUnknownUnits, remainingStartHazards } from "../cluster/adopt/former-starts.ts";
import type { PostgresConfig } from "../config/config.ts";
import { dataGuardFileOf, isDataGuarded, outsideConfigGuardFileOf } from "../postgres/adopt/start-guard.ts";
import { managedDirectoryId } from "../postgres/data-directory.ts";
import { debianPurgeRisks } from "../supervisor/former-service/debian-purge.ts";
import { findFormerStartMethods } from "../supervisor/former-service/disable-start-methods.ts";
import { statePaths } from "../supervisor/state-directory.ts";

/**
 * Checks for anything besides guacamole that would start PostgreSQL on the cluster's data on this host, or
 * delete that data. Data that is not adopted yet is skipped, because the plan of the adoption reports the
 * same.
 */
export async function examineFormerStartMethods({
  dataDir,
}: PostgresConfig): Promise<readonly HostFinding[]> {
  const doubtfulFinding = (detail: string, hint: string | null): HostFinding => ({
    subject: "former service",
    state: "doubtful",
    detail,
    hint,
  });
  try {
    const paths = statePaths(dataDir);
    if (managedDirectoryId(paths.dataDirectory) === null) return [];
    const startMethods = await findFormerStartMethods(paths);
    const hasGuard = existsSync(outsideConfigGuardFileOf(paths));
    const missingGuardFinding = doubtfulFinding(
      `PostgreSQL can be started without guacamole: guacamole's include line in ${paths.dataDirectory}/postgresql.conf is missing, or the included file is`,
      "A running member restores both, or logs why it cannot. Stop your configuration management from replacing that file.",
    );
    return [
      ...((hasGuard || existsSync(dataGuardFileOf(paths))) && !(await isDataGuarded(paths))
        ? [missingGuardFinding]
        : []),
      ...[...remainingStartHazards(startMethods, hasGuard), ...debianPurgeRisks(paths)].map(
        ({ what, remedy }) => doubtfulFinding(what, remedy),
      ),
      ...(startMethods.whyNoUnits === null || !hasGuard
        ? []
        : [doubtfulFinding(describeUnknownUnits(startMethods.whyNoUnits), null)]),
    ];
  } catch (error) {
    return [doubtfulFinding(`it is not known what else starts PostgreSQL: ${messageOf(error)}`, null)];
  }
}
