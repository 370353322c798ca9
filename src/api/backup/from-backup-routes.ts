/**
 * The routes that create a new cluster from a backup, on a host that belongs to no cluster. Like `guacamole
 * form`, they work only over the Unix socket.
 */

import { t } from "elysia";
import { STANZA_NAME_PATTERN } from "../../cluster/backup/backup-tool.ts";
import { action, plain } from "../http/endpoint.ts";
import { KEEP_PROTECTIONS_HEADER } from "../http/keep-protections.ts";
import { invalidInput, notFound, refusalProblem } from "../http/problem.ts";
import { archiveDirectoryFrom } from "./archive-setting.ts";
import { FromBackupRequestSchema, FromBackupSchema } from "./from-backup-documents.ts";
import { parseRecoveryTarget } from "./restore-request.ts";

export const fromBackupRoutes = [
  action("POST /v1/recover", {
    scope: "local",
    group: "setup",
    summary: "Disaster recovery: rebuild the cluster from a backup after the loss of all hosts",
    description:
      "The member must belong to no cluster, and have no data. The same request attaches to a running recovery, or resumes it.",
    body: FromBackupRequestSchema,
    answers: { 202: FromBackupSchema },
    takesKey: false,
    headers: {
      [KEEP_PROTECTIONS_HEADER]: t.Optional(
        t.String({ description: "With `true`, it waits with a `question` if another server still archives" }),
      ),
    },
    async run({ ports, body, request }) {
      if (body.drill === true && body.confirm === true)
        throw invalidInput("Give either drill or confirm: a drill does not replace the original cluster.");
      if (body.drill !== true && (body.name ?? body.ownBackups) !== undefined)
        throw invalidInput(
          "Give name and ownBackups only with drill: a real recovery keeps its name and storage.",
        );
      const { ownBackups = "/" } = body;
      if (!ownBackups.startsWith("/") && !STANZA_NAME_PATTERN.test(ownBackups))
        throw invalidInput("Give an absolute path or the name of a new pgBackRest stanza as ownBackups.");
      if (body.archiveDirectory !== undefined && body.restoreCommand !== undefined)
        throw invalidInput("Give either archiveDirectory or restoreCommand, not both.");
      if (body.archiveDirectory !== undefined)
        archiveDirectoryFrom("archiveDirectory", body.archiveDirectory);
      const target = parseRecoveryTarget(
        body.to === undefined ? { latest: true } : { to: body.to },
        ports.clock.wallMs(),
      );
      const started = ports.fromBackup.begin(
        body,
        target,
        request.headers.get(KEEP_PROTECTIONS_HEADER) === "true",
      );
      if (!started.ok) throw refusalProblem(started.error);
      return started.value;
    },
  }),
  plain("GET /v1/recover", {
    scope: "local",
    group: "setup",
    summary: "Show the progress of the recovery from a backup",
    answers: { 200: FromBackupSchema },
    handle({ ports }) {
      const recovery = ports.fromBackup.show();
      if (recovery !== null) return recovery;
      throw notFound(
        "operation-unknown",
        "No recovery from a backup has been started since guacamole started on this host.",
        "Run 'guacamole recover from-backup' again.",
      );
    },
  }),
];
