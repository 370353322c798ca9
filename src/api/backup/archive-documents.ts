/** The archive for WAL. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { orNull } from "../http/schema.ts";

export const RestorableSchema = t.Object(
  {
    from: t.String({
      format: "date-time",
      description: "When the oldest usable backup ended, or a restore last replaced the history",
    }),
    until: t.String({
      format: "date-time",
      description: "What was committed by then is in the WAL that was checked",
    }),
  },
  {
    title: "Restorable",
    description:
      "Every moment between these can be restored: the backup is there, and `restore_command` has returned its WAL",
  },
);

/** Stands beside `restorable`, also where that is null. */
export const RestorableNoteSchema = t.String({
  description: "For people: what is known of what can be restored, and what is not",
});

export const ArchiveSchema = t.Object(
  {
    lastWal: orNull(t.String({ description: "The archive has this WAL file and all before it" })),
    archivedAt: orNull(t.String({ format: "date-time", description: "When it took a file last" })),
    waitingFiles: t.Number({ description: "WAL files that wait on the primary" }),
    restorable: orNull(RestorableSchema),
    restorableNote: RestorableNoteSchema,
  },
  { title: "Archive", description: "How far the archive has all WAL (`archive_mode`, `archive_command`)" },
);

export type ArchiveDocument = Static<typeof ArchiveSchema>;
