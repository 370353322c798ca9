import { Command } from "@commander-js/extra-typings";
import type { ConfirmationDocument } from "../../api/members/former-cluster-routes.ts";
import { formatPosition } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { fromBackupCommand } from "../backup/from-backup-command.ts";
import { readKeyFile } from "../backup/key-file.ts";
import { clientCommand, type OutputFormat, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readText } from "../client/read-text.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { type Comparison, compareInspections } from "./compare-survivors.ts";
import { dataDirCommand, memberPathsOf, offlineCommand, unwrap } from "./offline-command.ts";
import type { Inspection, MovedMember, NewGroup, NewGroupPlan } from "./recover-ports.ts";
import { namesOrNone } from "./render-members.ts";

const RECOVERY_STEPS_HELP = `
When most members are permanently lost:
  1. stop guacamole on each surviving host
  2. guacamole recover inspect --output json > m1.json     on each of them
  3. guacamole recover compare m1.json m3.json             anywhere: says which member has the most commits
  4. guacamole recover force-new-group --dry-run           on that member: shows what is kept and what is lost
  5. guacamole recover force-new-group                     on that member; then start guacamole there
  6. on the others: move guacamole's own directory away (/var/lib/guacamole by default, not PostgreSQL's),
     and run 'guacamole join'
If a majority of the members can come back, wait for them instead: then nothing is lost.
If all hosts are lost with their data, see 'guacamole recover from-backup --help'.
If all hosts got new addresses, nothing is lost either: see 'guacamole recover set-address --help'.
With the Helm chart, its value 'recover' stops the members and gives these commands a pod.
`;

/** `guacamole recover …` */
export function recoverCommand(ports: CliPorts) {
  return new Command("recover")
    .summary("disaster recovery after the permanent loss of most or all hosts")
    .description(
      "Recovers a cluster that has permanently lost its quorum, or all its hosts. Except for from-backup and confirm, these commands work on this host's files, and guacamole must be stopped here.",
    )
    .addHelpText("after", RECOVERY_STEPS_HELP)
    .addCommand(inspectCommand(ports))
    .addCommand(compareCommand(ports))
    .addCommand(forceCommand(ports))
    .addCommand(restoreCommand(ports))
    .addCommand(fromBackupCommand(ports))
    .addCommand(confirmCommand(ports))
    .addCommand(setAddressCommand(ports));
}

function inspectCommand(ports: CliPorts) {
  return dataDirCommand("inspect")
    .summary("check the Raft log of a stopped member")
    .description(
      "Checks the Raft log of a stopped member, and shows how far that log and PostgreSQL's WAL reach. It changes nothing. Exit code 5 means that something is damaged.",
    )
    .addHelpText(
      "after",
      "\nExample:\n  guacamole recover inspect --data-dir /var/lib/guacamole --output json",
    )
    .action(async ({ output, ...pathOptions }) => {
      const inspection = unwrap(await ports.recover.inspect(await memberPathsOf(ports, pathOptions)));
      printResult(ports, output, inspection, renderInspection);
      if (inspection.flaws.length > 0) {
        throw new CliError(
          EXIT.failed,
          `the log of ${inspection.memberName} is broken`,
          "Recover from another member if there is one. This one cannot be used: remove it, move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]), and let it join again.",
        );
      }
    });
}

function compareCommand(ports: CliPorts) {
  return offlineCommand("compare")
    .summary("find the member to recover from")
    .description(
      "Compares the output of 'recover inspect --output json' from several members, to find the member with the most WAL, and among equals the one with the newest log.",
    )
    .argument("<files...>", "the saved JSON of each member")
    .addHelpText("after", "\nExample:\n  guacamole recover compare m1.json m3.json")
    .action(async (files, { output }) => {
      const inspections = await Promise.all(files.map(readInspection));
      const comparison = compareInspections(inspections);
      printResult(ports, output, comparison, renderComparison);
      if (comparison.best === null) throw new CliError(EXIT.refused, comparison.advice);
    });
}

function forceCommand(ports: CliPorts) {
  return dataDirCommand("force-new-group")
    .summary("force a new single-member cluster from the member on this host")
    .description(
      "Turns the stopped member on this host into a new single-member cluster, with everything in its Raft log. All other members are removed, and are told to stop if they boot again. It asks for the cluster's name first.",
    )
    .option(
      "--dry-run",
      "show what would be kept and lost, and what to do on the other hosts; change nothing",
    )
    .option("--make-primary", "promote its PostgreSQL; commits that it has not received are lost")
    .option("--yes-i-lose-the-others <cluster>", "the cluster's name, to skip the confirmation in scripts")
    .addHelpText("after", "\nExample:\n  guacamole recover force-new-group --dry-run")
    .action(async ({ dryRun, makePrimary, yesILoseTheOthers, output, ...pathOptions }) => {
      const request = { ...(await memberPathsOf(ports, pathOptions)), makePrimary: makePrimary === true };
      const plan = unwrap(await ports.recover.plan(request));
      if (dryRun === true) {
        printResult(ports, output, plan, renderPlan);
        return;
      }
      await confirmByClusterName(ports, plan, yesILoseTheOthers, output);
      const newGroup = unwrap(await ports.recover.forceNewGroup(request, ports.onChange));
      printResult(ports, output, newGroup, renderNewGroup);
    });
}

function restoreCommand(ports: CliPorts) {
  return dataDirCommand("restore")
    .summary("create a single-member cluster from a 'guacamole backup-state' file")
    .description(
      "Turns this host into a new single-member cluster, from a 'guacamole backup-state' file and an empty data-dir. Changes since that backup are lost. Use it only if no member's data-dir has survived.",
    )
    .argument("<file>", "the backup file")
    .requiredOption("--member <name>", "the member of the backup that this host becomes")
    .option("--key <file>", "the recovery key's file, if the backup is encrypted; - for standard input")
    .option("--make-primary", "promote its PostgreSQL; commits that it has not received are lost")
    .addHelpText(
      "after",
      "\nExample:\n  guacamole recover restore /backup/guacamole.state --member m1 --key orders.key",
    )
    .action(async (file, { member, key, makePrimary, output, ...pathOptions }) => {
      const request = {
        file,
        ...(await memberPathsOf(ports, pathOptions)),
        memberName: member,
        ...(key === undefined ? {} : { keys: await readKeyFile(key) }),
        makePrimary: makePrimary === true,
      };
      const group = unwrap(await ports.recover.restore(request, ports.onChange));
      printResult(ports, output, group, renderNewGroup);
    });
}

function setAddressCommand(ports: CliPorts) {
  return dataDirCommand("set-address")
    .summary("tell a stopped member the new addresses of the others")
    .description(
      "Tells the stopped member on this host where the other members are, after several hosts got new addresses at once. Correct 'advertise' in guacamole.toml on each host, stop guacamole on all of them, run the same command on each, and start them again. Nothing is lost.",
    )
    .argument(
      "<member=address...>",
      "the new address of each member that moved, with the port if that also changed",
    )
    .addHelpText(
      "after",
      "\nExample:\n  guacamole recover set-address m1=10.0.1.1 m2=10.0.1.2 m3=10.0.1.3:8009",
    )
    .action(async (assignments, { output, ...pathOptions }) => {
      const { dataDir } = await memberPathsOf(ports, pathOptions);
      const addresses = new Map(assignments.map(parseMemberAddress));
      const moved = unwrap(await ports.recover.setAddresses({ dataDir, addresses }));
      printResult(ports, output, moved, renderMovedMembers);
    });
}

function parseMemberAddress(text: string): readonly [string, string] {
  const [name = "", address = "", ...rest] = text.split("=");
  if (name !== "" && address !== "" && rest.length === 0) return [name, address];
  throw new CliError(EXIT.usage, `'${text}' must be MEMBER=ADDRESS, for instance m2=10.0.1.2`);
}

/** Has the user confirm by giving the cluster's name, so that nobody confirms without reading. */
async function confirmByClusterName(
  ports: CliPorts,
  plan: NewGroupPlan,
  givenName: string | undefined,
  output: OutputFormat,
): Promise<void> {
  if (givenName !== undefined && givenName === plan.clusterName) return;
  if (givenName !== undefined || !ports.terminal.isInteractive || output !== "table") {
    throw new CliError(
      EXIT.usage,
      givenName === undefined
        ? "this needs a terminal, to type the cluster's name"
        : `this is not the name of the cluster: ${plan.memberName} belongs to '${plan.clusterName}'`,
      "In a script: --yes-i-lose-the-others NAME, after --dry-run.",
    );
  }
  ports.terminal.err(`${renderPlan(plan)}\n`);
  const typed = await ports.readLine(`Type the cluster's name (${plan.clusterName}) to continue: `);
  if (typed?.trim() === plan.clusterName) return;
  throw new CliError(EXIT.refused, "this is not the cluster's name; nothing was changed");
}

function renderNewGroup(newGroup: NewGroup): string {
  return [
    `${newGroup.memberName} is now a cluster of its own: '${newGroup.clusterName}' (${newGroup.newClusterId}).`,
    ...newGroup.kept.map((each) => `  Kept: ${each}`),
    ...newGroup.elsewhere.map((each) => `  ${each}`),
    "Start guacamole on this host; then check 'guacamole status'.",
    "",
  ].join("\n");
}

function renderMovedMembers(moved: readonly MovedMember[]): string {
  if (moved.length === 0) return "No address differs: nothing was changed.\n";
  return [
    ...moved.map(({ name, address, insteadOf }) =>
      address === null
        ? `${name}: not a member that this host knows. Check the name, unless the member has just joined.`
        : `${name}: ${address} instead of ${insteadOf}.`,
    ),
    "Run the same command on the other hosts, then start guacamole on all of them.",
    OUTDATED_HAPROXY_NOTICE,
    "",
  ].join("\n");
}

async function readInspection(path: string): Promise<Inspection> {
  const text = await readText(path);
  try {
    const value = parseJson(text);
    const isInspection =
      typeof value === "object" && value !== null && "lastTerm" in value && "lastIndex" in value;
    if (isInspection) return value as Inspection;
  } catch (error) {
    throw new CliError(EXIT.usage, `${path} cannot be read: ${messageOf(error)}`);
  }
  throw new CliError(EXIT.usage, `${path} is not the output of 'guacamole recover inspect --output json'`);
}

/**
 * Returns the value of an offline tool's result.
 * @throws {CliError} `refused` for an error, which means that the obstacle is on this host and nothing was
 * changed.
 */
/** `guacamole recover confirm` */
function confirmCommand(ports: CliPorts) {
  return clientCommand("confirm")
    .summary("fence the members of the cluster that this one was recovered from")
    .description(
      "Confirms that this running cluster replaces the one that it was recovered from. Each member of the old cluster stops its PostgreSQL when it is reached, even if that cluster is healthy, and keeps its data. A cluster from 'recover from-backup --drill' refuses this command. Never run it in any other drill, because guacamole cannot tell that from a real recovery.",
    )
    .argument("<cluster>", "the cluster's name")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole recover confirm orders")
    .action(async (cluster, options) => {
      const client = await openClient(ports, options);
      await warnWithCountdown(
        ports,
        options,
        "This stops the cluster that this one was recovered from, even if it is healthy.",
      );
      const confirmed = await client.post("/v1/recover/confirm", { body: { cluster } });
      printResult(ports, options.output, confirmed, renderConfirmation);
    });
}

function renderConfirmation({ formerMembers }: ConfirmationDocument): string {
  const names = formerMembers.length === 0 ? "" : ` (${formerMembers.join(", ")})`;
  return renderLines([
    `Former members${names} are told to stop whenever they are reached. 'guacamole status' warns of those that still run.`,
  ]);
}

/** Renders what a stopped member's Raft log contains, and where its WAL ends. */
function renderInspection(inspection: Inspection): string {
  const { primary, epoch, flaws, whyNoWal } = inspection;
  const lines = [
    `member ${inspection.memberName} (${inspection.memberId}) of cluster '${inspection.clusterName}' (${inspection.clusterId}), recovered ${inspection.recoveryEpoch} times`,
    `last entry   term ${inspection.lastTerm}, index ${inspection.lastIndex} (the higher, the newer)`,
    `newest term  ${inspection.term}; committed ${inspection.commitIndex}, applied ${inspection.appliedIndex}, log from ${inspection.floorIndex + 1}`,
    `voters       ${namesOrNone(inspection.voters)}`,
    `learners     ${namesOrNone(inspection.learners)}`,
    `members      ${namesOrNone(inspection.members)}`,
    `primary      ${primary === null ? "none yet" : `${primary}, epoch ${epoch}`}`,
    `end of WAL   ${describeWal(inspection)}${whyNoWal === undefined ? "" : `: ${withoutControls(whyNoWal)}`}`,
    flaws.length === 0
      ? "all checksums are correct"
      : `BROKEN:\n${flaws.map((flaw) => `  ${withoutControls(flaw)}`).join("\n")}`,
  ];
  return `${lines.join("\n")}\n`;
}

function describeWal({ wal, lacks }: Inspection): string {
  if (wal === undefined) return lacks === "witness" ? "none" : "unknown";
  return `epoch ${wal.epoch}, ${formatPosition(wal)}${wal.isWriting ? ", and its primary still runs" : ""}`;
}

function renderComparison({ ranked, advice }: Comparison): string {
  const table = renderTable(
    ["member", "last term", "last index", "committed", "voter", "primary", "log", "WAL"],
    ranked.map((each) => [
      each.memberName,
      String(each.lastTerm),
      String(each.lastIndex),
      String(each.commitIndex),
      each.voters.includes(each.memberName) ? "yes" : "no",
      each.primary === null ? "-" : `${each.primary}, epoch ${each.epoch}`,
      each.flaws.length === 0 ? "whole" : "BROKEN",
      describeWal(each),
    ]),
  );
  return `${table}\n${withoutControls(advice)}\n`;
}

/** Renders what a recovery keeps, what it loses, and what must be done on other hosts. */
function renderPlan(plan: NewGroupPlan): string {
  const renderSection = (title: string, lines: readonly string[]) => [
    title,
    ...lines.map((line) => `  - ${withoutControls(line)}`),
  ];
  return `${[
    `${plan.memberName} of cluster '${plan.clusterName}' (${plan.clusterId}) would become a new cluster of one member.`,
    ...renderSection("Kept:", plan.kept),
    ...renderSection("Lost:", plan.dropped),
    ...renderSection("To be done elsewhere:", plan.elsewhere),
  ].join("\n")}\n`;
}
