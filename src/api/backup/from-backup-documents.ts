/** The API's schemas for disaster recovery, which creates a new cluster from a backup. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { KEYS_MAX } from "../../cluster/backup/state-keys.ts";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";
import { RestoreRequestSchema } from "./restore-documents.ts";

const singleLine = (description: string) => t.String({ maxLength: 2_000, pattern: ONE_LINE, description });

export const FromBackupRequestSchema = t.Object(
  {
    keys: t.Array(t.String({ maxLength: 200 }), {
      minItems: 1,
      maxItems: KEYS_MAX,
      description: "Secret keys of `guacamole backup key create`. They are not stored",
    }),
    backup: t.Optional(singleLine("The backup's name. Default: the newest that ended before the target")),
    to: RestoreRequestSchema.properties.to,
    timeline: t.Optional(
      t.Integer({ minimum: 1, maximum: 2 ** 32 - 1, description: "Default: the archive's newest timeline" }),
    ),
    restoreCommand: t.Optional(singleLine("For this recovery, in place of the spec's `restore_command`")),
    archiveDirectory: t.Optional(singleLine("For this recovery, the archive is read from this directory")),
    drill: t.Optional(
      t.Literal(true, {
        description:
          "Make a copy with its own name and CA, which never writes to the original or its storage",
      }),
    ),
    name: t.Optional(
      t.String({
        pattern: "^[A-Za-z][A-Za-z0-9_.-]{0,62}$",
        description: "With `drill`: the copy's name. Default: the original's name and `-copy`",
      }),
    ),
    ownBackups: t.Optional(
      singleLine(
        "With `drill`: an absolute directory or a new pgBackRest stanza for the copy's backups and WAL. Default: it has none",
      ),
    ),
    acceptShorter: t.Optional(
      t.Literal(true, { description: "Continue even if WAL is known to be missing" }),
    ),
    confirm: t.Optional(
      t.Literal(true, {
        description:
          "A real recovery, not a drill: members of the lost cluster that come back are told to stop",
      }),
    ),
    skipVerify: RestoreRequestSchema.properties.skipVerify,
    ignoredAddresses: t.Optional(
      t.Array(singleLine("host:port"), {
        maxItems: 64,
        description: "Addresses of former members at which something else now answers",
      }),
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "FromBackupRequest", examples: [{ keys: ["gcm_backup_secret.…"] }] },
);

const NewClusterSchema = t.Object({
  cluster: t.String(),
  member: t.String({ description: "The new primary, which was verified to accept writes" }),
  backup: t.String(),
  stateAt: instant,
  caFingerprint: t.String(),
  timeline: t.Number({ description: "The timeline of the archive that recovery followed" }),
  reached: t.String({ description: "Where recovery ended, in PostgreSQL's words" }),
  endLsn: t.String(),
  missing: orNull(t.String({ description: "The missing WAL, whose loss was accepted" })),
  notes: t.Array(t.String(), { description: "What cannot be known, and what is left to do" }),
  formerMembers: t.Array(t.String()),
  joinsByItself: t.Boolean({ description: 'True if this host has `init = "auto"`' }),
  isDrill: t.Optional(t.Literal(true)),
});

export const FromBackupSchema = t.Object(
  {
    progress: t.String(),
    failure: orNull(
      t.Object({
        message: t.String(),
        hint: orNull(t.String()),
        output: t.String({ description: "What the failed command printed" }),
      }),
    ),
    question: t.Optional(
      t.String({ description: "Why it waits. Retry with `drill`, or without X-Keep-Protections" }),
    ),
    result: orNull(NewClusterSchema),
  },
  { title: "FromBackup", description: "The recovery runs until `failure` or `result` is set" },
);

export type FromBackupBody = Static<typeof FromBackupRequestSchema>;
export type FromBackupDocument = Static<typeof FromBackupSchema>;
export type NewClusterDocument = Static<typeof NewClusterSchema>;
