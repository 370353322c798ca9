/** The API's schemas for the last results and the next scheduled time of backups and restore tests. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, orNull } from "../http/schema.ts";

const JobResultSchema = t.Object(
  {
    operation: t.String(),
    member: t.String({ description: "The member whose host ran it" }),
    endedAt: instant,
    tookMs: t.Number(),
    text: t.String({ description: "The last line of the operation's log" }),
  },
  { title: "JobResult" },
);

export const JobSchema = t.Object(
  {
    succeeded: orNull(JobResultSchema),
    failed: orNull(JobResultSchema),
    nextAt: orNull(t.String({ format: "date-time", description: "Its next scheduled time" })),
  },
  {
    title: "Job",
    description:
      "The last successful run, and the last failure after it. Null if none has run and there is no schedule",
  },
);

export type JobDocument = Static<typeof JobSchema>;
