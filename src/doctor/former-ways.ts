import { existsSync } from "node:fs";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { openWays, unknownUnits } from "../cluster/adopt/former-starts.ts";
import type { PostgresConfig } from "../config/config.ts";
import { guardFileOf, isDataGuarded, ownGuardFileOf } from "../postgres/adopt/start-guard.ts";
import { ownDirectory } from "../postgres/data-directory.ts";
import { findFormerWays } from "../supervisor/former-service/closing.ts";
import { debiansReach } from "../supervisor/former-service/debians-reach.ts";
import { statePaths } from "../supervisor/state-directory.ts";

/**
 * Checks for anything besides guacamole that would start PostgreSQL on the cluster's data on this host, or
 * delete that data. Data that is not adopted yet is skipped, because the plan of the adoption reports the
 * same.
 */
export async function examineFormerWays({ dataDir }: PostgresConfig): Promise<readonly HostFinding[]> {
  const doubt = (detail: string, hint: string | null): HostFinding => ({
    subject: "former service",
    state: "doubtful",
    detail,
    hint,
  });
  try {
    const paths = statePaths(dataDir);
    if (ownDirectory(paths.dataDirectory) === null) return [];
    const ways = await findFormerWays(paths);
    const hasGuard = existsSync(guardFileOf(paths));
    const unguarded = doubt(
      `PostgreSQL can be started without guacamole: guacamole's include line in ${paths.dataDirectory}/postgresql.conf is missing, or the included file is`,
      "A running member restores both, or logs why it cannot. Stop your configuration management from replacing that file.",
    );
    return [
      ...((hasGuard || existsSync(ownGuardFileOf(paths))) && !(await isDataGuarded(paths))
        ? [unguarded]
        : []),
      ...[...openWays(ways, hasGuard), ...debiansReach(paths)].map(({ what, remedy }) => doubt(what, remedy)),
      ...(ways.whyNoUnits === null || !hasGuard ? [] : [doubt(unknownUnits(ways.whyNoUnits), null)]),
    ];
  } catch (error) {
    return [doubt(`it is not known what else starts PostgreSQL: ${messageOf(error)}`, null)];
  }
}
