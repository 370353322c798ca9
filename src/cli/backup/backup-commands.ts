import { Command, Option } from "@commander-js/extra-typings";
import type { BackupsDocument, BegunBackupDocument } from "../../api/backup/backup-documents.ts";
import { explainBackupMarks, renderBackupType } from "../../api/backup/backup-texts.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { BACKUP_TYPES } from "../../cluster/backup/backup-tool.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted } from "../client/wait.ts";
import { renderRecoveryWindow } from "../status/render-status.ts";
import { expireCommand } from "./expire-command.ts";
import { keyCommand } from "./key-commands.ts";
import { setPolicyCommand, showPolicyCommand } from "./policy-commands.ts";
import { restoreTestCommand } from "./restore-test-commands.ts";

const POLL_MS = 500;
/**
 * The deadline for starting a backup. It is long because the primary may have to write a checkpoint first.
 */
const BEGIN_DEADLINE_MS = 70_000;

/** Builds the command `guacamole backup`. */
export function backupCommand(ports: CliPorts) {
  return new Command("backup")
    .summary("backups, WAL archiving and restore tests")
    .description(
      "Takes and lists base backups, and configures WAL archiving, schedules, retention and restore tests. Each host's guacamole.toml selects the tool: pg_basebackup ('backup-dir' under [postgres]) or pgBackRest ([backup]).",
    )
    .addCommand(createCommand(ports), { isDefault: true })
    .addCommand(listCommand(ports))
    .addCommand(keyCommand(ports))
    .addCommand(setPolicyCommand(ports))
    .addCommand(showPolicyCommand(ports))
    .addCommand(expireCommand(ports))
    .addCommand(restoreTestCommand(ports));
}

function createCommand(ports: CliPorts) {
  return clientCommand("create")
    .summary("take a base backup and verify it")
    .description(
      "Takes a base backup. pg_basebackup copies a standby, and pg_verifybackup verifies every file. pgBackRest copies the primary.",
    )
    .option("--member <member>", "the member to back up (default: one that suits the tool)")
    .addOption(
      new Option(
        "--type <type>",
        "the backup type for pgBackRest; pg_basebackup always takes a full backup (default: full)",
      ).choices(BACKUP_TYPES),
    )
    .option("--no-wait", "return once it has started")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole backup create\n  guacamole backup create --type incremental\n  guacamole backup create --member m3 --no-wait",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const started = await client.post("/v1/backups", {
        body: { member: options.member, type: options.type },
        deadlineMs: BEGIN_DEADLINE_MS,
      });
      const backups = options.wait ? await waitForBackup(ports, client, started) : started;
      printResult(ports, options.output, backups, renderBackups);
    });
}

async function waitForBackup(
  ports: CliPorts,
  client: Client,
  started: BegunBackupDocument,
): Promise<BackupsDocument> {
  if (started.operation !== undefined) {
    const operation = await client.get("/v1/operations/:id", { params: { id: started.operation } });
    await followOperation(ports, client, operation);
    return client.get("/v1/backups");
  }
  const { name } = started;
  let backups: BackupsDocument = started;
  while (backups.running.some((each) => each.name === name)) {
    if (!(await sleepUnlessInterrupted(ports, POLL_MS)))
      throw new CliError(EXIT.unknown, "The backup is still running.", "'guacamole backup list' shows it.");
    backups = await client.get("/v1/backups");
  }
  // pgBackRest gives a backup its final name only at the end, so any new backup of the same member is
  // accepted.
  const backupHost = started.running.find((each) => each.name === name)?.member;
  const earlierNames = new Set(started.backups.map((each) => each.name));
  const isComplete = backups.backups.some(
    (each) => each.name === name || (each.member === backupHost && !earlierNames.has(each.name)),
  );
  if (isComplete) return backups;
  const problems = backups.problems.map(({ member, problem }) => `${member}: ${problem}`);
  throw new CliError(EXIT.failed, `The backup failed: ${problems.join("; ") || "it was interrupted"}`);
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list backups and the recovery window for PITR")
    .description(
      "Lists backups and the recovery window: the period to which point-in-time recovery (PITR) is possible.",
    )
    .addHelpText("after", "\nExample:\n  guacamole backup list")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/backups"), renderBackups),
    );
}

function renderBackups({ backups, running, problems, ...recoveryWindow }: BackupsDocument): string {
  const rows = backups.map((backup) => {
    const { name, endedAt, bytes, isVerified, failedRehearsal, stateKeys = [], path } = backup;
    const checked = failedRehearsal == null ? (isVerified ? "yes" : "no") : "restore test failed";
    return [
      name,
      renderBackupType(backup),
      endedAt,
      renderBytes(bytes),
      backup.isOfOtherCluster === true ? "-" : checked,
      stateKeys.length === 0 ? "no" : stateKeys.join(", "),
      path,
    ];
  });
  const notes = [
    renderRecoveryWindow(recoveryWindow),
    ...explainBackupMarks(backups),
    ...running.map(({ member, name }) => `${member} is taking the backup ${name}.`),
    ...problems.map(({ member, problem }) => `${member}: ${problem}`),
  ];
  const table =
    rows.length === 0
      ? ""
      : `${renderTable(["backup", "type", "ended", "size", "checked", "recovery key", "path"], rows)}\n`;
  return `${table}${notes.join("\n")}\n`;
}
