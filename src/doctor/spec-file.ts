/**
 * Checks the spec file as the member will read it: its schema, the block for this cluster, and the files of
 * its secrets.
 */
import { statSync } from "node:fs";
import type { ResolvedSiteSpec } from "../bootstrap/bootstrapper-options.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { MemberConfig } from "../config/config.ts";
import { readBootstrapPlan } from "../host/members/read-plan.ts";
import { runBlocking, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";
import { asSystemUser } from "../system/system-user.ts";

/**
 * Returns the findings on the spec file. Values that only PostgreSQL can validate are not checked until the
 * file is applied.
 */
export async function examineSpecFile(config: MemberConfig): Promise<readonly HostFinding[]> {
  if (config.founding === null) return [];
  const subject = "spec file";
  const { clusterName, specFile = "the chart's spec" } = config.founding;
  const plan = await readBootstrapPlan(config, clusterName);
  if (!plan.ok) return [{ subject, state: "wrong", detail: plan.error, hint: null }];
  if (plan.value === null) return [];
  const problem = whyUnreadable(config, [config.founding.specFile ?? [], plan.value.files].flat());
  if (problem !== null)
    return [
      {
        subject,
        state: "wrong",
        detail: problem,
        hint: "The member runs as that user: change the owner or the mode.",
      },
    ];
  const hint =
    "Its settings apply until the cluster is initialized. After that, apply changes with 'guacamole apply -f FILE'.";
  const detail = `${specFile}, for ${clusterName}${describeSiteLinks(plan.value)}`;
  return [{ subject, state: "good", detail, hint: config.founding.specFile === undefined ? null : hint }];
}

/**
 * Returns a sentence on the files that the member's system user cannot read, or null. Only root needs this
 * check, because root itself can read every file. The member is assumed to run as PostgreSQL's system user,
 * unless root owns its `data-dir`.
 */
function whyUnreadable({ dataDir, postgres }: MemberConfig, files: readonly string[]): string | null {
  if (process.getuid?.() !== 0 || statSync(dataDir, { throwIfNoEntry: false })?.uid === 0) return null;
  const user = postgres?.user ?? "postgres";
  const unreadableFiles = [...new Set(files)].filter((file) => {
    const command = asSystemUser(user, ["test", "-r", file]);
    // A missing system user is reported by the check of PostgreSQL's data directory.
    return command.ok && !runBlocking(command.value, { deadlineMs: SHORT_PROGRAM_MS_MAX }).ok;
  });
  return unreadableFiles.length === 0
    ? null
    : `the system user ${user} cannot read ${unreadableFiles.join(", ")}`;
}

function describeSiteLinks({ follow, followers }: ResolvedSiteSpec): string {
  if (follow !== null) return `, a standby cluster of ${"site" in follow ? follow.site : "a server"}`;
  return followers.map(({ site }) => `, with the standby cluster ${site}`).join("");
}
