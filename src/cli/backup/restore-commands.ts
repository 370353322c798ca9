import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { RestoreDocument } from "../../api/backup/restore-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { messageOf } from "../../base/message-of.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { sleepUnlessInterrupted } from "../client/wait.ts";
import { shouldAskUser, YES_OPTION } from "../client/warn-first.ts";
import { describeTargetTime } from "./describe-target.ts";

const POLL_MS = 500;
/**
 * The deadline of a request that changes something. It is long because members archive WAL, start PostgreSQL
 * or remove data before they answer.
 */
export const WRITE_DEADLINE_MS = 200_000;
const PROGRESS_INTERVAL_MS = 5_000;
/** How long the restore may be missing from the cluster's answers before the command stops waiting. */
const UNREPORTED_MS_MAX = 60_000;
const NO_SECOND_PROMPT_NOTE =
  "That happens as soon as the backup is recovered. To check the result first, and what it means for dropped roles, use --only-recover.";
const LOSS_WARNING =
  "Everything committed after that is lost, in all databases. Every session ends, and writes wait until another member is cloned.";

/** Builds the command `guacamole restore`. */
export function restoreCommand(ports: CliPorts) {
  return new Command("restore")
    .summary("point-in-time recovery (PITR) from a backup")
    .description(
      "Point-in-time recovery (PITR), from a base backup and the WAL archive. 'find', 'open' and 'close' bring a table or a database back while the cluster goes on. 'begin' restores all of PostgreSQL's data to an earlier time; the cluster keeps its members and settings.",
    )
    .addCommand(beginCommand(ports), { isDefault: true })
    .addCommand(adoptCommand(ports))
    .addCommand(listCommand(ports))
    .addCommand(forgetCommand(ports));
}

/** Builds a command with the options that choose the target and the backup of a recovery. */
export function commandWithRecoveryOptions(name: string) {
  return clientCommand(name)
    .option("--to <time>", "recover to this time: '2027-01-31 14:03', UTC unless it names a zone")
    .option("--to-lsn <lsn>", "recover to this WAL position")
    .option("--to-name <name>", "recover to this restore point")
    .option("--latest", "recover to the end of the archive")
    .option(
      "--timeline <number>",
      "recover along this timeline (default: the cluster's at the target time, or else the current one)",
      parseTimeline,
    )
    .option("--skip-verify", "use a backup even if it is damaged or has failed a restore test")
    .option("--accept-shorter", "continue if the WAL ends before the target, or its end is unknown")
    .option(
      "--from <directory>",
      "the base backup, on the standby's host (default: guacamole chooses one of its own)",
    )
    .option("--command <command>", "a command that fetches a base backup into the directory %p");
}

/** Converts the options of `commandWithRecoveryOptions` into the fields of a request. */
export function recoveryFieldsOf(options: ReturnType<ReturnType<typeof commandWithRecoveryOptions>["opts"]>) {
  const { to, toLsn, toName, latest, timeline, acceptShorter, skipVerify, from, command } = options;
  return { to, toLsn, toName, latest, timeline, acceptShorter, skipVerify, from, command };
}

function beginCommand(ports: CliPorts) {
  return commandWithRecoveryOptions("begin")
    .summary("restore the cluster to a time, WAL position or restore point")
    .description(
      "Recovers a backup into a separate directory on one standby, and shows where recovery ended. Up to that point the cluster keeps serving. That member then becomes primary, and the others are cloned from it: EVERYTHING WRITTEN AFTER THE TARGET IS LOST. A terminal asks before the copy begins. The standby's previous data is kept until 'guacamole restore forget'.",
    )
    .option("--member <member>", "the standby to restore first (default: guacamole chooses)")
    .option("--only-recover", "stop once the backup is recovered, and leave the cluster unchanged")
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole restore begin --to '2027-01-31 14:03'\n  guacamole restore begin --latest --command 'pgbackrest --stanza=orders --pg1-path=%p --target-timeline=current restore'",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const { to, toLsn, toName, from, member } = options;
      const point =
        toLsn ?? (toName === undefined ? "the end of the archive" : `the restore point ${toName}`);
      const target = to === undefined ? point : describeTargetTime(ports, options, to);
      const lossWarning = `This restores the cluster to ${withoutControls(target)}.\n${LOSS_WARNING}`;
      const shouldAdopt = options.onlyRecover !== true;
      if (shouldAdopt) await confirmDataLoss(ports, options, `${lossWarning}\n${NO_SECOND_PROMPT_NOTE}`);
      const started = await client.post("/v1/restore", {
        body: { ...recoveryFieldsOf(options), member },
        deadlineMs: WRITE_DEADLINE_MS,
      });
      // A script gets the warning only after the request was accepted. So a refused script finds only the
      // problem on standard error, as JSON if it has asked for JSON.
      if (shouldAdopt && !shouldAskUser(ports, options)) ports.terminal.err(`${lossWarning}\n`);
      if (from === undefined && started.backup !== undefined)
        printProgress(ports, `${started.member} is restoring ${started.backup}`);
      const recovered = await untilRecovered(ports, client, started);
      printRecovered(ports, recovered);
      if (shouldAdopt) await adopt(ports, client, recovered.member);
      printResult(ports, options.output, await restoresOf(client), renderRestores);
    });
}

function adoptCommand(ports: CliPorts) {
  return clientCommand("adopt")
    .summary("switch the cluster to a member's restored data")
    .description(
      "Switches the cluster to the data that a member has restored: after 'restore begin --only-recover', or after a backup was restored manually into the member's data directory. That member becomes primary, and the others are cloned from it, whatever data they have: EVERYTHING WRITTEN SINCE IS LOST.",
    )
    .argument("<member>", "name of the member")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole restore adopt m3")
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const recovered = (await restoresOf(client)).find((each) => each.member === member);
      if (recovered?.reached != null && recovered.phase !== "failed") printRecovered(ports, recovered);
      else {
        printProgress(
          ports,
          `${member} has no recovered backup. The contents of its data directory will be used, if they were restored or replaced by hand`,
        );
        if (recovered?.rolesNotice !== undefined) printProgress(ports, recovered.rolesNotice);
      }
      const awaitsAdoption = recovered?.phase === "ready" || recovered?.phase === "in-place";
      const to = awaitsAdoption ? /^time (.+)/.exec(recovered.target)?.[1] : undefined;
      const target = to === undefined ? `the data of ${member}` : describeTargetTime(ports, options, to);
      await confirmDataLoss(
        ports,
        options,
        "",
        `This restores the cluster to ${withoutControls(target)}.\n${LOSS_WARNING}`,
      );
      await adopt(ports, client, member);
      printResult(ports, options.output, await restoresOf(client), renderRestores);
    });
}

/**
 * Lists the restores without temporary copies. Scripts read a restore's result, and somebody's temporary copy
 * is no part of that.
 */
async function restoresOf(client: Client): Promise<RestoreDocument[]> {
  return (await client.get("/v1/restore")).filter((each) => !each.isTemporary);
}

async function adopt(ports: CliPorts, client: Client, member: string): Promise<void> {
  const { reign } = await client.get("/v1/cluster");
  await client.post("/v1/restore/adopt", { body: { member }, deadlineMs: WRITE_DEADLINE_MS });
  await untilWritable(ports, client, member, reign?.epoch);
}

export function parseTimeline(text: string): number {
  if (/^[1-9]\d{0,9}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("A timeline is a decimal number from 1, as 'guacamole status' shows it.");
}

function printProgress({ terminal }: CliPorts, line: string): void {
  terminal.err(`${withoutControls(line)}\n`);
}

function printRecovered(
  ports: CliPorts,
  { member, reached, timeline, missing, rolesNotice }: RestoreDocument,
): void {
  printProgress(
    ports,
    `${member} has recovered the backup${timeline === undefined ? "" : ` along timeline ${timeline}`}: ${reached}`,
  );
  if (missing !== undefined) printProgress(ports, `Data may be missing: ${missing}.`);
  if (rolesNotice !== undefined) printProgress(ports, rolesNotice);
}

function listCommand(ports: CliPorts) {
  return clientCommand("status")
    .summary("show restores, temporary copies, and the previous data that is kept")
    .description("Shows each member's restore or copy, where recovery ended, and where old data is kept.")
    .addHelpText("after", "\nExample:\n  guacamole restore status")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/restore"), renderRestores),
    );
}

function forgetCommand(ports: CliPorts) {
  return clientCommand("forget")
    .summary("remove the previous data that a restore has kept")
    .description(
      "Removes the data that a member had before a restore, or data that was recovered and not used.",
    )
    .argument("<member>", "name of the member")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole restore forget m3")
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      await confirmDataLoss(
        ports,
        options,
        `This permanently removes the data that ${member} had before the restore.`,
      );
      const remaining = await client.delete("/v1/restore/:member", {
        params: { member },
        deadlineMs: WRITE_DEADLINE_MS,
      });
      printResult(ports, options.output, remaining, (restores) =>
        restores.some((each) => each.member === member && !each.isTemporary)
          ? renderRestores(restores)
          : `Any data that ${member} had kept from a restore is removed. The data in use is unchanged.\n`,
      );
    });
}

export async function untilRecovered(
  ports: CliPorts,
  client: Client,
  started: Pick<RestoreDocument, "member" | "operation" | "isTemporary">,
): Promise<RestoreDocument> {
  const { member, operation } = started;
  let lastPrinted = { phase: "", line: "", atMs: 0 };
  let lastReportedAtMs = ports.clock.nowMs();
  while (true) {
    const restores = await client.get("/v1/restore");
    const restore = restores.find((each) => each.member === member && each.operation === operation);
    if (restore?.phase === "failed") throw failureOf(restore);
    if (restore !== undefined && restore.phase !== "copying" && restore.phase !== "recovering")
      return restore;
    const nowMs = ports.clock.nowMs();
    if (restore !== undefined) lastReportedAtMs = nowMs;
    const { phase = "not responding, or the restore no longer exists", progress } = restore ?? {};
    const line = `${member}: ${phase}${progress === undefined ? "" : ` (${progress})`}`;
    if (nowMs - lastReportedAtMs > UNREPORTED_MS_MAX)
      throw new CliError(
        EXIT.unknown,
        `${line}; the cluster is unchanged.`,
        "'guacamole operation list' shows the result.",
      );
    if (
      phase !== lastPrinted.phase ||
      (line !== lastPrinted.line && nowMs - lastPrinted.atMs >= PROGRESS_INTERVAL_MS)
    ) {
      printProgress(ports, line);
      lastPrinted = { phase, line, atMs: nowMs };
    }
    if (!(await sleepUnlessInterrupted(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        "The backup is still being recovered; the cluster is unchanged.",
        `'guacamole restore status' shows the result, and ${started.isTemporary ? `'guacamole restore close ${member}'` : `'guacamole restore forget ${member}'`} cancels it.`,
      );
  }
}

function failureOf({ member, problem, output, copyIn }: RestoreDocument): CliError {
  return new CliError(
    EXIT.failed,
    `${member} could not recover the backup: ${problem}`,
    `The cluster is unchanged.${copyIn === undefined ? "" : ` 'guacamole restore forget ${member}' removes ${copyIn}.`}`,
    null,
    commandOutputLines(output),
  );
}

function commandOutputLines(output: string | undefined): readonly string[] {
  return (output?.trim().split("\n") ?? []).map((line) => `command output: ${line}`);
}

const ONLY_COPY_WARNING =
  "It has the only copy of the restored data until another member is cloned: 'guacamole operation list' shows when that is done.";

/**
 * Waits until the member is the primary and accepts writes.
 * @param formerEpoch the epoch before the switch. The member that answers may not know yet that this epoch
 * has ended.
 */
async function untilWritable(
  ports: CliPorts,
  client: Client,
  member: string,
  formerEpoch: number | undefined,
): Promise<void> {
  printProgress(ports, `${member} becomes primary, and the others are cloned from it`);
  let lastPrinted = { why: "", atMs: ports.clock.nowMs() };
  while (true) {
    const cluster = await client.get("/v1/cluster").catch(messageOf);
    const isKnown = typeof cluster !== "string";
    const primary =
      isKnown && cluster.isWritable && cluster.reign?.epoch !== formerEpoch
        ? cluster.reign?.primary
        : undefined;
    if (primary === member) {
      if (isKnown && cluster.reign?.cohort.k === 0 && cluster.members.length > 1)
        printProgress(ports, `${member} accepts writes. ${ONLY_COPY_WARNING}`);
      return;
    }
    if (primary !== undefined)
      throw new CliError(
        EXIT.unknown,
        `${primary} is primary now, not ${member}.`,
        "'guacamole operation list' shows whether it has the restored data.",
      );
    const why = isKnown ? describeWhyNotWritable(cluster) : cluster;
    if (why !== lastPrinted.why && ports.clock.nowMs() - lastPrinted.atMs >= PROGRESS_INTERVAL_MS) {
      printProgress(ports, `not writable yet: ${why}`);
      lastPrinted = { why, atMs: ports.clock.nowMs() };
    }
    if (!(await sleepUnlessInterrupted(ports, POLL_MS)))
      throw new CliError(
        EXIT.unknown,
        "The cluster continues to switch to the restored data in the background.",
        "'guacamole status' shows the progress.",
      );
  }
}

function describeWhyNotWritable({ writableReason, members, decision }: ClusterDocument): string {
  const memberReasons = members.flatMap(({ name, reason, detail }) =>
    (detail ?? reason) === null ? [] : [`${name}: ${detail ?? reason}`],
  );
  return [
    writableReason,
    ...(decision?.wayOut == null ? [] : [`${decision.text} ${decision.wayOut}`]),
    ...memberReasons,
  ].join("; ");
}

export function renderRestores(restores: readonly RestoreDocument[]): string {
  if (restores.length === 0) return "No member reports a restore, or data that is kept from one.\n";
  const rows = restores.map(({ member, phase, target }) => [member, phase, target]);
  // Sentences and paths are printed below the table, because they would make every row hundreds of columns
  // wide.
  const notes = restores.flatMap(
    ({ member, reached, problem, progress, keptIn, missing, copyIn, output }) => [
      ...((problem ?? progress ?? reached) == null ? [] : [`${member}: ${problem ?? progress ?? reached}`]),
      ...commandOutputLines(output),
      ...(missing === undefined ? [] : [`Data of ${member} may be missing: ${missing}.`]),
      ...(keptIn == null ? [] : [`The data that ${member} had before is in ${keptIn}.`]),
      ...(copyIn === undefined ? [] : [`The copy of the backup on ${member} is ${copyIn}.`]),
    ],
  );
  const table = renderTable(["member", "state", "target"], rows);
  const instructionLines = restores.flatMap(({ member, instructions }) =>
    instructions
      ? [`Run these on ${member}, and 'guacamole restore close ${member}' at the end.`, ...instructions]
      : [],
  );
  return `${table}${renderLines([...notes, ...instructionLines])}`;
}
