/** `guacamole status --check`: one line and an exit code, as Nagios and its relatives expect them of a plugin. */
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { CliError } from "../client/exit-code.ts";
import { renderHeadline, worstOf } from "./render-status.ts";

export const CHECK_EXIT = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const;

interface Checked {
  readonly severity: keyof typeof CHECK_EXIT;
  readonly text: string;
}

/** Whatever keeps the status from being read is `unknown`, because PostgreSQL may work where guacamole does not answer. */
export async function checkStatus(read: () => Promise<ClusterDocument>): Promise<Checked> {
  try {
    const cluster = await read();
    // Only members that list every warning send this field.
    if (cluster.recentFailover === undefined)
      return { severity: "unknown", text: `${cluster.freshness.answeredBy} runs a release before 0.6.0.` };
    return worstOf(cluster) ?? { severity: "ok", text: renderHeadline(cluster) };
  } catch (error) {
    if (error instanceof CliError) return { severity: "unknown", text: error.message };
    throw error;
  }
}
