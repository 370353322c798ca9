import type { JobDocument } from "../../api/backup/job-documents.ts";
import { Status, Tile } from "../parts/blocks.tsx";
import { formatTimeSpan } from "../parts/format-text.ts";
import { AbsoluteTime, RelativeTime } from "../parts/time.tsx";

/** Shows the last backup or restore test that guacamole has recorded, and the time of the next one. */
export function JobTile({ label, job }: { readonly label: string; readonly job: JobDocument | null }) {
  const { succeeded = null, failed = null, nextAt = null } = job ?? {};
  const ago = succeeded !== null && (
    <>
      <RelativeTime at={succeeded.endedAt} /> ago
    </>
  );
  return (
    <Tile label={label} value={failed === null ? ago || "None recorded" : <Status tone="bad">Failed</Status>}>
      {failed === null
        ? succeeded !== null &&
          `On ${succeeded.member}, in ${formatTimeSpan(Math.max(1_000, succeeded.tookMs))}. `
        : ago && <>The last good one was {ago}. </>}
      {nextAt === null ? (
        "There is no schedule."
      ) : (
        <>
          Next: <AbsoluteTime at={nextAt} />.
        </>
      )}
    </Tile>
  );
}
