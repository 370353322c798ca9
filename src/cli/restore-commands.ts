import { Command } from "@commander-js/extra-typings";
import type { ClusterDocument } from "../api/cluster-documents.ts";
import type { RestoreDocument } from "../api/restore-documents.ts";
import type { ApiClient } from "./client.ts";
import { clientCommand, openClient, printResult } from "./client-command.ts";
import { CliError, EXIT } from "./exit-code.ts";
import { pause } from "./follow-operation.ts";
import type { CliPorts } from "./ports.ts";
import { renderTable, withoutControls } from "./render-table.ts";
import { warnFirst, YES } from "./warn-first.ts";

const POLL_MS = 500;

/** `guacamole restore` */
export function restoreCommand(ports: CliPorts) {
  return new Command("restore")
    .summary("bring PostgreSQL's data back to an earlier time")
    .description(
      "Brings PostgreSQL's data back to an earlier time, from a base backup and the WAL archive. The cluster, its members and settings stay.",
    )
    .addCommand(beginCommand(ports), { isDefault: true })
    .addCommand(adoptCommand(ports))
    .addCommand(listCommand(ports))
    .addCommand(forgetCommand(ports));
}

function beginCommand(ports: CliPorts) {
  return clientCommand("begin")
    .summary("restore a backup, and make it the cluster's data")
    .description(
      "Recovers a backup beside the data of one standby, and shows where recovery ended. Until then the cluster works as before. Then that member becomes primary, and the others are cloned from it: ALL THAT WAS WRITTEN AFTER THE TARGET IS LOST. The standby's data from before is kept until 'guacamole restore forget'.",
    )
    .option("--to <time>", "go back to this time: '2027-01-31 14:03', UTC unless it names a zone")
    .option("--to-lsn <lsn>", "go back to this WAL position")
    .option("--to-name <name>", "go back to this restore point")
    .option("--latest", "restore all that the archive has")
    .option("--accept-shorter", "with --latest: also if recovery ends before the archive does")
    .option("--from <directory>", "the base backup, on the standby's host")
    .option("--command <command>", "a command that brings a base backup to the directory %p")
    .option("--member <member>", "the standby to restore first (default: guacamole chooses)")
    .option("--only-recover", "stop once the backup is recovered, and change nothing")
    .option(...YES)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole restore begin --to '2027-01-31 14:03' --from /backup/base/2027-01-31T020000Z-m2\n  guacamole restore begin --latest --command 'pgbackrest --stanza=orders --pg1-path=%p --type=none restore'",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { to, toLsn, toName, latest, acceptShorter, from, command, member } = options;
      const wanted = { to, toLsn, toName, latest, acceptShorter, from, command, member };
      const body = Object.fromEntries(Object.entries(wanted).filter(([, value]) => value !== undefined));
      const begun = await client.post<RestoreDocument>("/v1/restore", body);
      const ready = await untilRecovered(ports, client, begun.member);
      ports.terminal.err(`${ready.member} has recovered the backup: ${ready.reached}\n`);
      if (options.onlyRecover !== true) await adopt(ports, options, client, ready.member);
      const all = await client.get<RestoreDocument[]>("/v1/restore");
      printResult(ports, options.output, all, renderRestores);
    });
}

function adoptCommand(ports: CliPorts) {
  return clientCommand("adopt")
    .summary("make a member's restored data the cluster's")
    .description(
      "Makes data that a member has restored the cluster's: after 'restore begin --only-recover', or after somebody has restored a backup in the member's data directory. That member becomes primary, and the others are cloned from it, whatever data they have: ALL THAT WAS WRITTEN SINCE IS LOST.",
    )
    .argument("<member>", "name of the member")
    .option(...YES)
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      const known = await client.get<RestoreDocument[]>("/v1/restore");
      const reached = known.find((each) => each.member === member)?.reached ?? null;
      if (reached !== null) ports.terminal.err(`${member} has recovered the backup: ${reached}\n`);
      await adopt(ports, options, client, member);
      const all = await client.get<RestoreDocument[]>("/v1/restore");
      printResult(ports, options.output, all, renderRestores);
    });
}

async function adopt(
  ports: CliPorts,
  options: Parameters<typeof warnFirst>[1],
  client: ApiClient,
  member: string,
): Promise<void> {
  await warnFirst(
    ports,
    options,
    "All that was written after that is lost. Every session ends, and writes wait until another member is cloned.",
  );
  await client.post<RestoreDocument>("/v1/restore/adopt", { member });
  await untilWritable(ports, client, member);
}

function listCommand(ports: CliPorts) {
  return clientCommand("status")
    .summary("show restores, and the data that they have kept")
    .description("Shows the restore of each member, where it ended, and where the data from before is kept.")
    .action(async (options) => {
      const client = await openClient(ports, options);
      printResult(ports, options.output, await client.get<RestoreDocument[]>("/v1/restore"), renderRestores);
    });
}

function forgetCommand(ports: CliPorts) {
  return clientCommand("forget")
    .summary("remove the data from before a restore")
    .description(
      "Removes the data that a member had before a restore, or data that was recovered and not used.",
    )
    .argument("<member>", "name of the member")
    .option(...YES)
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      await warnFirst(
        ports,
        options,
        `This removes the data that ${member} had before the restore, for good.`,
      );
      const left = await client.delete<RestoreDocument[]>(`/v1/restore/${encodeURIComponent(member)}`);
      printResult(ports, options.output, left, renderRestores);
    });
}

async function untilRecovered(ports: CliPorts, client: ApiClient, member: string): Promise<RestoreDocument> {
  let shown = "";
  while (true) {
    const all = await client.get<RestoreDocument[]>("/v1/restore");
    const restore = all.find((each) => each.member === member);
    if (restore?.phase === "ready") return restore;
    if (restore?.phase === "failed")
      throw new CliError(
        EXIT.failed,
        `${member} could not recover the backup: ${restore.problem}`,
        "The cluster is unchanged.",
      );
    if (restore !== undefined && restore.phase !== shown) ports.terminal.err(`${member}: ${restore.phase}\n`);
    shown = restore?.phase ?? shown;
    if (!(await pause(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        "The backup is still being recovered; the cluster is unchanged.",
        `'guacamole restore status' shows the result, and 'guacamole restore forget ${member}' ends it.`,
      );
  }
}

async function untilWritable(ports: CliPorts, client: ApiClient, member: string): Promise<void> {
  ports.terminal.err(`${member} becomes primary, and the others are cloned from it\n`);
  while (true) {
    const cluster = await client.get<ClusterDocument>("/v1/cluster").catch(() => null);
    if (cluster?.reign?.primary === member && cluster.isWritable) return;
    if (!(await pause(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        "The restored data is becoming the cluster's, but this command no longer follows it.",
        "'guacamole status' shows it.",
      );
  }
}

function renderRestores(restores: readonly RestoreDocument[]): string {
  if (restores.length === 0) return "Nothing was restored, and nothing is kept.\n";
  const rows = restores.map(({ member, phase, target, reached, problem, keptIn }) =>
    [member, phase, target, problem ?? reached ?? "", keptIn ?? "-"].map(withoutControls),
  );
  return renderTable(["member", "state", "target", "ended", "data from before"], rows);
}
