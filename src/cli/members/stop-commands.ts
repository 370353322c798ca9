import { Command, Option } from "@commander-js/extra-typings";
import { clientCommand, openClient, type WaitOptions } from "../client/client-command.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { withWaitOptions } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { DRY_RUN_OPTION, showImpactAndSend } from "../failover/show-impact.ts";
import { windowCommand } from "./window-commands.ts";

const reasonOption = () => new Option("--reason <text>", "the reason, shown in 'guacamole status'");
const roleOption = () =>
  new Option("--if-role <role>", "only if it has this role").choices(["primary", "standby"] as const);

/** `guacamole member stop` */
export function memberStopCommand(ports: CliPorts) {
  const command = clientCommand("stop")
    .summary("stop a member's PostgreSQL until 'member start', also across reboots")
    .description(
      "Stops a member's PostgreSQL. It stays stopped until 'guacamole member start', even if its host reboots. A primary switches over first. PostgreSQL stops once no commit depends on this member.",
    )
    .argument("<member>", "name of the member")
    .addOption(reasonOption())
    .addOption(roleOption());
  return withWaitOptions(command)
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText("after", '\nExample:\n  guacamole member stop m2 --reason "new disk"')
    .action((name, options) => stopMember(ports, name, options));
}

/** `guacamole member start` */
export function memberStartCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("start"))
    .summary("start a member's PostgreSQL after 'member stop'")
    .description(
      "Starts a member's PostgreSQL that 'guacamole member stop' stopped. It comes back as a standby. This also cancels a stop that is still in progress.",
    )
    .argument("<member>", "name of the member")
    .addHelpText("after", "\nExample:\n  guacamole member start m2")
    .action((name, options) => startMember(ports, name, options));
}

/** `guacamole maintenance` */
export function maintenanceCommand(ports: CliPorts) {
  return new Command("maintenance")
    .summary("take a host out of service, or set the maintenance window for restarts")
    .description(
      "Takes a member's host out of service temporarily, and brings it back. 'window' sets the maintenance window, in which pending restarts run automatically.",
    )
    .addCommand(maintenanceOnCommand(ports))
    .addCommand(maintenanceOffCommand(ports))
    .addCommand(windowCommand(ports));
}

function maintenanceOnCommand(ports: CliPorts) {
  const command = clientCommand("on")
    .summary("switch over if needed, stop PostgreSQL, and keep it stopped")
    .description(
      "Prepares a member's host to be switched off. A primary switches over, PostgreSQL stops once no commit depends on it, and another member leads the Raft group. The member stays in maintenance across reboots, until 'guacamole maintenance off'.",
    )
    .argument("<member>", "name of the member")
    .addOption(reasonOption())
    .addOption(roleOption());
  return withWaitOptions(command)
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText("after", '\nExample:\n  guacamole maintenance on m2 --reason "more memory"')
    .action((name, options) => stopMember(ports, name, options, true));
}

function maintenanceOffCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("off"))
    .summary("bring a member back after 'maintenance on'")
    .description(
      "Starts PostgreSQL on a member after 'guacamole maintenance on'. It comes back as a standby; 'guacamole switchover' makes it primary again.",
    )
    .argument("<member>", "name of the member")
    .addHelpText("after", "\nExample:\n  guacamole maintenance off m2")
    .action((name, options) => startMember(ports, name, options));
}

async function stopMember(
  ports: CliPorts,
  name: string,
  options: WaitOptions & {
    readonly reason?: string;
    readonly ifRole?: "primary" | "standby";
    readonly yes?: true;
    readonly dryRun?: true;
  },
  isHostAway?: true,
): Promise<void> {
  const client = await openClient(ports, options);
  const body = { isHostAway, reason: options.reason, ifRole: options.ifRole };
  const operation = await showImpactAndSend(ports, client, options, {
    what: `This stops PostgreSQL on ${name}.`,
    asked: { change: "stop", members: name },
    send: (query) => client.post("/v1/members/:name/stop", { params: { name }, query, body }),
  });
  if (operation !== null) await followAndPrintOperation(ports, client, operation, options);
}

async function startMember(ports: CliPorts, name: string, options: WaitOptions): Promise<void> {
  const client = await openClient(ports, options);
  await leaveVoteOfPair(client, name);
  const operation = await client.post("/v1/members/:name/start", { params: { name } });
  await followAndPrintOperation(ports, client, operation, options);
}

/**
 * Withdraws the promotion of a member that has handed over a pair's only vote for maintenance. The member
 * returns as the standby, and would otherwise take the vote from the primary.
 */
async function leaveVoteOfPair(client: Client, name: string): Promise<void> {
  const { members } = await client.get("/v1/cluster");
  const member = members.find((each) => each.name === name);
  if (members.length !== 2 || member?.stopped?.isHostAway !== true || member.voting !== "voter") return;
  await client.post("/v1/members/:name/voter", { params: { name }, body: { voting: "auto" } });
}
