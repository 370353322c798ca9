import { messageOf } from "../../base/message-of.ts";
import type { HostFinding } from "../../cli/members/host-finding.ts";
import type { BackupTool, PgBackRest } from "../../cluster/backup/backup-tool.ts";
import { runBlocking, serverEnvironment } from "../../outside/program.ts";
import { asSystemUser } from "../../outside/system-user.ts";
import { backupsInInfo, infoCommand } from "../../postgres/backup/pgbackrest.ts";
import type { PostgresConfig } from "../config/config.ts";
import { STORAGE_MS_MAX, whyNotWritable } from "./postgres.ts";

/** Whether PostgreSQL's system user reaches the storage of backups. A member runs without it, so that is only a doubt. */
export function examineBackups(postgres: PostgresConfig): readonly HostFinding[] {
  const { backupTool: tool } = postgres;
  if (tool === null) return [];
  const flaw =
    tool.kind === "pg_basebackup" ? whyNotWritable(tool.directory, postgres.user) : whyNoInfo(tool, postgres);
  const hint = "No backup can be made on this host until that is mended.";
  const subject = "backups";
  return [
    flaw === null
      ? { subject, state: "good", detail: describe(tool), hint: null }
      : { subject, state: "doubtful", detail: flaw, hint },
  ];
}

function describe(tool: BackupTool): string {
  return tool.kind === "pg_basebackup"
    ? `pg_basebackup, into ${tool.directory}`
    : `pgBackRest reads its stanza ${tool.stanza}`;
}

function whyNoInfo(tool: PgBackRest, { user, dataDir }: PostgresConfig): string | null {
  const command = asSystemUser(user, infoCommand(tool));
  if (!command.ok) return command.error;
  try {
    const environment = serverEnvironment(process.env, dataDir);
    const ran = runBlocking(command.value, { environment, directory: "/", deadlineMs: STORAGE_MS_MAX });
    if (!ran.ok)
      return ran.error.hasTimedOut ? "pgBackRest's repository does not answer" : ran.error.stderr.trim();
    backupsInInfo(tool, ran.value.stdout);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
