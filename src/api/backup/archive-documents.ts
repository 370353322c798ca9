/** The API's schemas for the WAL archive and the recovery window. */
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
      description: "The verified WAL has every commit up to this time",
    }),
  },
  {
    title: "Restorable",
    description:
      "The recovery window for point-in-time recovery (PITR): the backup exists, and `restore_command` has returned its WAL",
  },
);

/** The explanation that accompanies the field `restorable`. It is present even if `restorable` is null. */
export const RestorableNoteSchema = t.String({
  description: "In words: what is known about the recovery window, and what is not",
});

export const ArchiveSchema = t.Object(
  {
    lastWal: orNull(t.String({ description: "The archive has this WAL file and all before it" })),
    archivedAt: orNull(t.String({ format: "date-time", description: "When a file was last archived" })),
    waitingFiles: t.Number({ description: "WAL files on the primary that are waiting to be archived" }),
    restorable: orNull(RestorableSchema),
    restorableNote: RestorableNoteSchema,
  },
  { title: "Archive", description: "The progress of WAL archiving (`archive_mode`, `archive_command`)" },
);

export type ArchiveDocument = Static<typeof ArchiveSchema>;
