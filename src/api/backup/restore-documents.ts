/** The API's schemas for restoring PostgreSQL's data to an earlier time. */
import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { memberName, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";

export const singleLine = (description: string) =>
  t.String({ maxLength: 2_500, pattern: ONE_LINE, description });

export const RestoreRequestSchema = t.Object(
  {
    member: t.Optional(memberName),
    to: t.Optional(singleLine("The recovery target time, like `2027-01-31 14:03`. Without a zone: UTC")),
    toLsn: t.Optional(
      t.String({ pattern: "^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$", description: "A WAL position" }),
    ),
    toName: t.Optional(singleLine("A restore point of `pg_create_restore_point()`")),
    latest: t.Optional(t.Literal(true, { description: "Recover to the end of the archive" })),
    timeline: t.Optional(
      t.Integer({
        minimum: 1,
        maximum: 2 ** 32 - 1,
        description:
          "The timeline to follow. Default: the cluster's timeline at the target time, or its present one for other targets",
      }),
    ),
    acceptShorter: t.Optional(
      t.Literal(true, {
        description:
          "Continue even if the WAL ends before the target, or the end of the archive is unknown. `missing` then says so",
      }),
    ),
    skipVerify: t.Optional(
      t.Literal(true, {
        description:
          "Continue even if files differ from the manifest of `pg_basebackup`, or a restore test has failed",
      }),
    ),
    from: t.Optional(
      singleLine("A base backup that `pg_basebackup` made: its directory on the member's host"),
    ),
    command: t.Optional(singleLine("A command that fetches a base backup into the directory %p")),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    title: "RestoreRequest",
    description:
      "One target (`to`, `toLsn`, `toName` or `latest`), and at most one source (`from` or `command`). Without one, guacamole chooses among its own backups",
    examples: [{ to: "2027-01-31 14:03" }, { to: "2027-01-31 14:03", from: "/backup/base" }],
  },
);

export const RestoreSchema = t.Object(
  {
    member: t.String(),
    phase: t.Union(
      [
        t.Literal("copying"),
        t.Literal("recovering"),
        t.Literal("ready"),
        t.Literal("moving"),
        t.Literal("in-place"),
        t.Literal("adopted"),
        t.Literal("failed"),
        t.Literal("open"),
      ],
      {
        description:
          "`ready`: the data is recovered into a separate directory, and the cluster is unchanged. `in-place`: it has replaced the member's data. `adopted`: the cluster has switched to it. `open`: a temporary copy runs",
      },
    ),
    target: t.String(),
    reached: orNull(t.String({ description: "Where recovery ended, in PostgreSQL's words" })),
    position: orNull(t.String()),
    problem: orNull(t.String({ description: "Why it failed" })),
    keptIn: orNull(t.String({ description: "Directory of the data that the member had before" })),
    operation: t.Optional(t.String({ description: "The operation that recovers the backup" })),
    backup: t.Optional(
      t.String({ description: "The backup's directory. Absent if a command or a person restored it" }),
    ),
    timeline: t.Optional(t.Number({ description: "The timeline that recovery follows" })),
    progress: t.Optional(t.String({ description: "The progress, and how long it has been stalled" })),
    missing: t.Optional(t.String({ description: "What recovery did not reach, or why that is not known" })),
    rolesNotice: t.Optional(
      t.String({
        description: "What switching to this data means for roles. Only in the phases `ready` and `in-place`",
      }),
    ),
    output: t.Optional(
      t.String({ description: "What the failed command printed. Only for the scope `admin`" }),
    ),
    copyIn: t.Optional(
      t.String({ description: "Directory of the backup's copy, until it is adopted or removed" }),
    ),
    isTemporary: t.Optional(t.Literal(true, { description: "It is a temporary copy of the data" })),
    instructions: t.Optional(t.Array(t.String(), { description: "How an `admin` uses an open copy" })),
  },
  { title: "Restore" },
);

export type RestoreDocument = Static<typeof RestoreSchema>;

export const AdoptRestoreSchema = t.Object(
  { member: memberName },
  { ...NO_EXTRA_PROPERTIES, title: "AdoptRestore", examples: [{ member: "m2" }] },
);
