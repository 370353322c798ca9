/** The request and response schemas of the endpoints for a major upgrade. */
import { type Static, t } from "elysia";
import { archiveDirectorySchema } from "../backup/archive-setting.ts";
import { instant, memberName, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";

export const DEFAULT_ROLLBACK_WINDOW_SECONDS = 600;

const shellCommandField = (description: string) =>
  t.Optional(t.String({ maxLength: 1_000, pattern: ONE_LINE, description }));
const flagField = (description: string) => t.Optional(t.Boolean({ default: false, description }));

export const UpgradeRequestSchema = t.Object(
  {
    to: t.Integer({ minimum: 1, maximum: 99, description: "The new major version" }),
    dryRun: flagField("Only check on every host"),
    rehearse: flagField("Run the checks, upgrade a copy, and report the expected downtime"),
    wayBackSeconds: t.Optional(
      t.Integer({
        minimum: 0,
        maximum: 24 * 3600,
        default: DEFAULT_ROLLBACK_WINDOW_SECONDS,
        description:
          "The rollback window: how long one standby stays stopped with the old data, if commits do not need it, and how long a linked standby cluster keeps that data. 0: no rollback",
      }),
    ),
    clone: t.Optional(
      t.Array(memberName, {
        maxItems: 64,
        description:
          "Members that are left out and cloned afterwards. Required for those that are unreachable, stopped or delayed, and for a linked standby cluster that is unreachable or not ready",
      }),
    ),
    archiveDirectory: t.Optional(
      archiveDirectorySchema(
        "An empty directory for the new major's WAL. Default: with `backups.archive.directory`, a new one inside that",
      ),
    ),
    archiveCommand: shellCommandField(
      "The new version's `archive_command`, which must write to an empty location. Not for pgBackRest",
    ),
    restoreCommand: shellCommandField("The `restore_command` that reads the new version's archive"),
    giveUpReplication: flagField(
      "Continue even if slots, replication origins or the positions of subscriptions are lost, which the checks name",
    ),
    allowUntested: flagField("Upgrade to a major version that this release of guacamole is not tested with"),
    interrupt: flagField("Continue if transactions outlast the poolers' pause; those transactions fail"),
  },
  { ...NO_EXTRA_PROPERTIES, title: "UpgradeRequest", examples: [{ to: 18, dryRun: true }] },
);

export type UpgradeRequest = Static<typeof UpgradeRequestSchema>;

export const RollbackRequestSchema = t.Object(
  {
    acceptLoss: flagField(
      "Accept the loss of every commit since the upgrade. Without it, the response reports the data loss",
    ),
  },
  { ...NO_EXTRA_PROPERTIES, title: "RollbackRequest", examples: [{ acceptLoss: true }] },
);

export const CodeAuthorsSchema = t.Object(
  {
    roles: orNull(t.Array(t.String(), { description: "Up to 20 roles. Null if the primary is unreachable" })),
  },
  { title: "CodeAuthors" },
);

export const MajorSchema = t.Object(
  {
    members: t.Array(
      t.Object({
        name: memberName,
        major: orNull(t.Integer({ description: "The major version of its binaries. Null if unknown" })),
      }),
    ),
    upgrade: orNull(
      t.Object({ operationId: t.String(), from: t.Integer(), to: t.Integer(), phase: t.String() }),
    ),
    wayBack: orNull(
      t.Object({
        member: t.String({ description: "The standby that stays stopped with the old version's data" }),
        major: t.Integer(),
        until: instant,
        wouldLose: t.String(),
        rolesNotice: t.Optional(t.String({ description: "What a rollback means for roles" })),
      }),
    ),
    siteWayBack: t.Optional(
      t.Object(
        { site: t.String(), major: t.Integer(), until: instant },
        { description: "The linked site that keeps the old major, which may be this one. Absent: none does" },
      ),
    ),
  },
  { title: "Major" },
);

export type MajorDocument = Static<typeof MajorSchema>;
