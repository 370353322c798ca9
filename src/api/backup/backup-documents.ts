/** The API's schemas for base backups. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { instant, memberName, NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { RestorableNoteSchema, RestorableSchema } from "./archive-documents.ts";

const backupType = t.Union([t.Literal("full"), t.Literal("differential"), t.Literal("incremental")]);

export const BackupSchema = t.Object(
  {
    name: t.String(),
    member: t.String({
      description: "The member whose host took the backup. Empty if guacamole did not take it",
    }),
    type: t.Optional(backupType),
    prior: t.Optional(t.String({ description: "The backup that it builds on. Absent if it is full" })),
    startedAt: instant,
    endedAt: instant,
    bytes: t.Number(),
    isVerified: t.Boolean({
      description:
        "`pg_verifybackup` has checked every file, or pgBackRest has found no page with a wrong checksum",
    }),
    failedRehearsal: t.Optional(
      orNull(
        t.String({
          description: "The last restore test that failed on this backup, or on backups or WAL that it needs",
        }),
      ),
    ),
    stateKeys: t.Optional(
      t.Array(t.String(), {
        description:
          "The ids of the keys that decrypt the cluster state in it. Empty: it has no cluster state",
      }),
    ),
    isOfOtherMajor: t.Optional(
      t.Boolean({
        description:
          "A backup of data that a major version upgrade or its rollback has replaced. Restores and the retention skip it",
      }),
    ),
    isOfOtherCluster: t.Optional(
      t.Boolean({
        description:
          "A backup with another system identifier, as of an earlier cluster that used this storage. Restores and the retention skip it",
      }),
    ),
    seenBy: t.Array(t.String(), { description: "The members whose hosts have it" }),
    path: t.String({ description: "Its directory on those hosts, or pgBackRest's stanza" }),
  },
  { title: "Backup" },
);

export const BackupsSchema = t.Object(
  {
    backups: t.Array(BackupSchema, { description: "Oldest first" }),
    running: t.Array(
      t.Object({
        member: t.String(),
        name: t.String(),
        doneBytes: orNull(t.Number()),
        totalBytes: orNull(t.Number()),
        percent: t.Optional(t.Number({ description: "How much pgBackRest has copied" })),
      }),
    ),
    problems: t.Array(t.Object({ member: t.String(), problem: t.String() }), {
      description: "Members whose last backup failed, that see a damaged one, or that cannot be asked",
    }),
    restorable: orNull(RestorableSchema),
    restorableNote: RestorableNoteSchema,
  },
  { title: "Backups" },
);

export type BackupsDocument = Static<typeof BackupsSchema>;

export const BegunBackupSchema = t.Object(
  {
    ...BackupsSchema.properties,
    name: t.Optional(
      t.String({
        description:
          "The backup's name, which pgBackRest replaces when the backup ends. Absent if the request was a retry",
      }),
    ),
    operation: t.Optional(t.String({ description: "Its operation. Absent without a Raft leader" })),
  },
  { title: "BegunBackup" },
);

export type BegunBackupDocument = Static<typeof BegunBackupSchema>;

export const BackupRequestSchema = t.Object(
  { member: t.Optional(memberName), type: t.Optional(backupType) },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "BackupRequest",
    examples: [{}, { member: "m2" }, { type: "incremental" }],
  },
);
