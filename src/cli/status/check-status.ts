/** The verdict of `guacamole status --check`, with the exit codes that Nagios and compatible systems expect. */
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { CliError } from "../client/exit-code.ts";
import { renderHeadline, worstProblemOf } from "./render-status.ts";

export const CHECK_EXIT_CODES = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const;

export interface CheckResult {
  readonly severity: keyof typeof CHECK_EXIT_CODES;
  readonly text: string;
}

export function checkStatus(read: () => Promise<ClusterDocument>): Promise<CheckResult> {
  return read().then(
    (cluster) => worstProblemOf(cluster) ?? { severity: "ok", text: renderHeadline(cluster) },
    unknownResultOf,
  );
}

/** A status that cannot be read is `unknown`, because PostgreSQL may work even though guacamole does not answer. */
export function unknownResultOf(error: unknown): CheckResult {
  if (error instanceof CliError) return { severity: "unknown", text: error.message };
  throw error;
}
