import { Command, Option } from "@commander-js/extra-typings";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { clientCommand, openClient } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { warnFirst, YES } from "../client/warn-first.ts";
import { strandedConsumers } from "../replication/warn-of-consumers.ts";
import { finish } from "../status/cluster-commands.ts";

const reasonOption = () => new Option("--reason <text>", "the reason, shown in 'guacamole status'");

interface Options {
  readonly output: "table" | "json" | "yaml";
  readonly wait: boolean;
}

type Connected = Parameters<typeof openClient>[1];

/** `guacamole member stop` */
export function memberStopCommand(ports: CliPorts) {
  return clientCommand("stop")
    .summary("stop a member's PostgreSQL until 'member start', also across reboots")
    .description(
      "Stops a member's PostgreSQL. It stays stopped until 'guacamole member start', also if its host reboots. A primary hands over first. PostgreSQL stops once no commit relies on this member.",
    )
    .argument("<member>", "name of the member")
    .addOption(reasonOption())
    .option("--wait", "wait until it has finished", true)
    .option("--no-wait", "return once it has started")
    .option(...YES)
    .addHelpText("after", '\nExample:\n  guacamole member stop m2 --reason "new disk"')
    .action(async (name, options) => {
      await warnFirst(
        ports,
        options,
        `This stops PostgreSQL on ${name}: its sessions end.`,
        await ifPrimary(ports, options, name),
      );
      const { reason } = options;
      await ask(ports, options, name, "stop", reason === undefined ? {} : { reason });
    });
}

/** `guacamole member start` */
export function memberStartCommand(ports: CliPorts) {
  return clientCommand("start")
    .summary("start a member's PostgreSQL after 'member stop'")
    .description(
      "Starts a member's PostgreSQL that 'guacamole member stop' stopped. It comes back as a standby. This also cancels a stop that has not ended yet.",
    )
    .argument("<member>", "name of the member")
    .option("--wait", "wait until it has finished", true)
    .option("--no-wait", "return once it has started")
    .addHelpText("after", "\nExample:\n  guacamole member start m2")
    .action((name, options) => ask(ports, options, name, "start", {}));
}

/** `guacamole maintenance` */
export function maintenanceCommand(ports: CliPorts) {
  return new Command("maintenance")
    .summary("take a host out of service for a while, and bring it back")
    .description("Takes a member's host out of service for a while, and brings it back.")
    .addCommand(onCommand(ports))
    .addCommand(offCommand(ports));
}

function onCommand(ports: CliPorts) {
  return clientCommand("on")
    .summary("hand over, stop PostgreSQL, and keep it stopped")
    .description(
      "Prepares a member's host for being switched off. A primary hands over, PostgreSQL stops once no commit relies on it, and another member leads the Raft group. It stays so across reboots, until 'guacamole maintenance off'.",
    )
    .argument("<member>", "name of the member")
    .addOption(reasonOption())
    .option("--wait", "wait until it has finished", true)
    .option("--no-wait", "return once it has started")
    .option(...YES)
    .addHelpText("after", '\nExample:\n  guacamole maintenance on m2 --reason "more memory"')
    .action(async (name, options) => {
      await warnFirst(
        ports,
        options,
        `This stops PostgreSQL on ${name}: its sessions end.`,
        await ifPrimary(ports, options, name),
      );
      const { reason } = options;
      const body = { isHostAway: true, ...(reason === undefined ? {} : { reason }) };
      await ask(ports, options, name, "stop", body);
    });
}

function offCommand(ports: CliPorts) {
  return clientCommand("off")
    .summary("bring a member back after 'maintenance on'")
    .description(
      "Starts PostgreSQL on a member after 'guacamole maintenance on'. It comes back as a standby; 'guacamole switchover' makes it primary again.",
    )
    .argument("<member>", "name of the member")
    .option("--wait", "wait until it has finished", true)
    .option("--no-wait", "return once it has started")
    .addHelpText("after", "\nExample:\n  guacamole maintenance off m2")
    .action((name, options) => ask(ports, options, name, "start", {}));
}

/** If it is the primary, another member takes over. */
async function ifPrimary(ports: CliPorts, options: Connected, name: string): Promise<string> {
  const client = await openClient(ports, options);
  const { reign } = await client.get<ClusterDocument>("/v1/cluster");
  return reign?.primary === name ? strandedConsumers(client, undefined) : "";
}

async function ask(
  ports: CliPorts,
  options: Options & Connected,
  name: string,
  what: "stop" | "start",
  body: object,
): Promise<void> {
  const client = await openClient(ports, options);
  const path = `/v1/members/${encodeURIComponent(name)}/${what}`;
  const begun = await client.post<OperationDocument>(path, body, { idempotencyKey: ports.newId() });
  await finish(ports, client, begun, options);
}
