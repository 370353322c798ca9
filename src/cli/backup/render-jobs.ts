import type { JobDocument } from "../../api/backup/job-documents.ts";
import { toWholeSecondInstant } from "../../api/http/instant.ts";
import { formatDuration } from "../../base/duration.ts";

/**
 * Renders a job's last success and next scheduled time as one line for `guacamole status`. A failure is left
 * out, because that command shows it as a warning.
 */
export function renderJob(label: string, { succeeded, nextAt }: JobDocument): string {
  const took = formatDuration(Math.max(1, Math.round((succeeded?.tookMs ?? 0) / 1_000)) * 1_000);
  const lastSuccessText =
    succeeded === null
      ? "none has succeeded yet"
      : `the last succeeded at ${toWholeSecondInstant(succeeded.endedAt)} on ${succeeded.member}, in ${took}`;
  return `${label}: ${lastSuccessText}${nextAt === null ? "" : `; the next is due at ${toWholeSecondInstant(nextAt)}`}`;
}
