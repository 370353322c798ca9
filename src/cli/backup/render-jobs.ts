import type { JobDocument } from "../../api/backup/job-documents.ts";
import { toSecond } from "../../api/http/instant.ts";
import { formatDuration } from "../../base/duration.ts";

/** One line for `status`. A failure is a warning there. */
export function renderJob(label: string, { succeeded, nextAt }: JobDocument): string {
  const took = formatDuration(Math.max(1, Math.round((succeeded?.tookMs ?? 0) / 1_000)) * 1_000);
  const last =
    succeeded === null
      ? "none has succeeded yet"
      : `the last succeeded at ${toSecond(succeeded.endedAt)} on ${succeeded.member}, in ${took}`;
  return `${label}: ${last}${nextAt === null ? "" : `; the next is due at ${toSecond(nextAt)}`}`;
}
