import type { FromBackupDocument, NewClusterDocument } from "../../api/backup/from-backup-documents.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { resolveConnection } from "../client/connection.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted } from "../client/wait.ts";
import { shouldAskUser, warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { joinCommandOf } from "../members/member-commands.ts";
import { describeTargetTime } from "./describe-target.ts";
import { readKeyFile } from "./key-file.ts";
import { parseTimeline } from "./restore-commands.ts";

const POLL_MS = 250;
const PROGRESS_INTERVAL_MS = 5_000;
const REQUEST_DEADLINE_MS = 30_000;
const RERUN_HINT = "Run the same command again.";

/** Builds the command `guacamole recover from-backup`. */
export function fromBackupCommand(ports: CliPorts) {
  return clientCommand("from-backup")
    .summary("rebuild a lost cluster from a backup, or make a copy of a cluster")
    .description(
      "Disaster recovery: makes this host the primary of a new cluster, with the data, spec, tokens and CA from a backup. guacamole must be running here, with no cluster and no PostgreSQL data, and its guacamole.toml must give the location of the backups. Prints the commands that join the other hosts. After Ctrl-C or a crash, run it again.",
    )
    .requiredOption("--key <file>", "the key file from 'guacamole backup key create'; - for standard input")
    .option("--backup <name>", "the backup (default: the newest that ended before the target)")
    .option(
      "--to <time>",
      "recover to this time, UTC unless it names a zone (default: the end of the archive)",
    )
    .option(
      "--timeline <number>",
      "recover along this timeline (default: the newest in the archive)",
      parseTimeline,
    )
    .option(
      "--archive-dir <directory>",
      "read the archive from this directory (default: from the spec in the backup)",
    )
    .option(
      "--restore-command <command>",
      "fetch WAL with this command (default: from the spec in the backup)",
    )
    .option(
      "--drill",
      "make a copy for a drill or for staging: it has its own name, CA and tokens, and never writes to the original's storage",
    )
    .option("--name <name>", "with --drill: the copy's name (default: the original's name and -copy)")
    .option(
      "--own-backups <directory|stanza>",
      "with --drill: store the copy's backups and WAL inside this directory, or in this new pgBackRest stanza (default: it has none)",
    )
    .option(
      "--confirm",
      "a real recovery, not a drill: members of the lost cluster that come back are told to stop",
    )
    .option("--skip-verify", "use a backup from pg_basebackup even if its files are damaged")
    .option("--accept-shorter", "continue if the archive has a gap or ends before the target")
    .option(
      "--ignore-address <host:port...>",
      "ignore this address of a former member, because something else now answers there",
    )
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole recover from-backup --key orders.key\n  guacamole recover from-backup --key orders.key --to '2027-01-31 14:03'\n  guacamole recover from-backup --key orders.key --drill\n  guacamole recover from-backup --key orders.key --drill --name staging --own-backups /backup/staging",
    )
    .action(async (options) => {
      // Only a target time needs a confirmation. Recovering to the end of the archive loses nothing, and a
      // drill replaces no cluster.
      const lossWarning =
        options.to === undefined || options.drill === true
          ? null
          : `This recovers the cluster to ${describeTargetTime(ports, options, options.to)}, without anything that was committed later.`;
      // The prompt comes first, because reading the key may consume all of standard input.
      if (lossWarning !== null) await confirmDataLoss(ports, options, lossWarning);
      const keys = [...(await readKeyFile(options.key))];
      const { targets } = await resolveConnection(ports, options);
      if (targets.some(({ kind }) => kind !== "unix"))
        throw new CliError(
          EXIT.usage,
          "this command works only through the local socket, because the key must not cross the network",
          "Run this on the new host itself, without an endpoint.",
        );
      const client = await openClient(ports, options);
      const { backup, to, timeline, restoreCommand, acceptShorter, skipVerify } = options;
      const body = {
        keys,
        backup,
        to,
        timeline,
        restoreCommand,
        archiveDirectory: options.archiveDir,
        acceptShorter,
        skipVerify,
        ignoredAddresses: options.ignoreAddress,
        drill: options.drill,
        name: options.name,
        ownBackups: options.ownBackups,
        confirm: options.confirm,
      };
      await client.post("/v1/recover", { body, takesKey: false });
      if (lossWarning !== null && !shouldAskUser(ports, options))
        ports.terminal.err(renderLines([lossWarning]));
      const newCluster = await waitForNewCluster(ports, client, async (question) => {
        await requireConfirmation(ports, question);
        // The request is repeated without the header `X-Keep-Protections`, by which an interactive client has
        // the member wait for a confirmation.
        await client.transport.post("/v1/recover", body, {});
      });
      const joinCommands: string[] = [];
      try {
        for (const _other of newCluster.joinsByItself ? [] : newCluster.formerMembers.slice(1))
          joinCommands.push(joinCommandOf(await client.post("/v1/members", { takesKey: false })));
      } finally {
        // The result is printed even if creating a join command fails, because this is the only report of
        // where recovery ended.
        printResult(ports, options.output, { ...newCluster, joinCommands }, renderNewCluster);
      }
    });
}

/**
 * Asks whether to continue although another server seems to write to the archive.
 * @throws {CliError} unless the operator still wants a real cluster.
 */
async function requireConfirmation(ports: CliPorts, question: string): Promise<void> {
  // Piped input has supplied the key, and cannot answer a prompt.
  if (ports.terminal.isInputPiped === true) return warnWithCountdown(ports, {}, question);
  const typed = await ports.readLine(`${question}\nContinue, and write to that archive? [y/N] `);
  if (/^y(es)?$/i.test(typed?.trim() ?? "")) return;
  throw new CliError(
    EXIT.refused,
    "No cluster was created. The recovered data is kept.",
    "For a drill, run the same command with --drill. To abandon the recovery, restart guacamole here.",
  );
}

async function waitForNewCluster(
  ports: CliPorts,
  client: Client,
  confirm: (question: string) => Promise<void>,
): Promise<NewClusterDocument> {
  let lastPrinted = { progress: "", atMs: 0 };
  const stepOf = (progress: string) => progress.split(":")[0];
  while (true) {
    const { progress, failure, question, result } = await client.transport
      .get<FromBackupDocument>("/v1/recover", REQUEST_DEADLINE_MS)
      .catch((error: unknown) => {
        if (!(error instanceof CliError)) throw error;
        throw new CliError(
          EXIT.unknown,
          `The progress of the recovery can no longer be read: ${error.message}`,
          `Check that guacamole is running on this host. ${RERUN_HINT}`,
        );
      });
    if (result !== null) return result;
    if (question !== undefined) await confirm(question);
    if (failure !== null) {
      const outputLines = failure.output.split("\n").filter((line) => line.trim() !== "");
      const lines = outputLines.map((line) => `command output: ${line}`);
      throw new CliError(EXIT.failed, failure.message, failure.hint, null, lines);
    }
    const nowMs = ports.clock.nowMs();
    const isDue =
      stepOf(progress) !== stepOf(lastPrinted.progress) || nowMs - lastPrinted.atMs >= PROGRESS_INTERVAL_MS;
    if (progress !== lastPrinted.progress && isDue) {
      ports.terminal.err(renderLines([progress]));
      lastPrinted = { progress, atMs: nowMs };
    }
    if (!(await sleepUnlessInterrupted(ports, POLL_MS)))
      throw new CliError(EXIT.unknown, "The recovery continues in the background.", RERUN_HINT);
  }
}

function renderNewCluster(
  newCluster: NewClusterDocument & { readonly joinCommands: readonly string[] },
): string {
  const joinInstructions = newCluster.joinsByItself
    ? ['The other hosts join automatically (init = "auto").']
    : [
        `The former members were ${newCluster.formerMembers.join(", ")}. On each other host, start guacamole and run the join command that 'guacamole member add' prints${newCluster.joinCommands.length === 0 ? "." : ", such as one of these:"}`,
        ...newCluster.joinCommands.map((command) => `  ${command}`),
      ];
  return renderLines([
    `${newCluster.isDrill === true ? `The copy '${newCluster.cluster}' is running` : `The cluster '${newCluster.cluster}' is recovered`}: ${newCluster.member} is primary, and accepts writes.`,
    "",
    `  backup   ${newCluster.backup}`,
    `  data     up to ${newCluster.endLsn}, along timeline ${newCluster.timeline}: ${newCluster.reached}`,
    `  CA       ${newCluster.caFingerprint}`,
    "",
    ...(newCluster.missing === null ? [] : [`Data is missing: ${newCluster.missing}.`]),
    ...newCluster.notes,
    "",
    ...joinInstructions,
  ]);
}
