import { resultOfOperation } from "../../api/history/operation-texts.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation, followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { waitUntil, withWaitOptions } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { DRY_RUN_OPTION, showImpactAndSend } from "../failover/show-impact.ts";

/**
 * How long the command waits for a removed member to report that it has erased the cluster's secrets. A
 * running member erases them within a moment of its removal.
 */
const ERASURE_MS_MAX = 10_000;

/** `guacamole member remove` */
export function removeCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("remove"))
    .summary("remove a member, running or lost")
    .description(
      "Removes a running or lost member. It first leaves the synchronous standbys, and then the Raft group. Its PostgreSQL is stopped, and its data is kept. If the member is running, it erases the cluster's secrets from its disk. The primary cannot be removed; run 'guacamole switchover' first.",
    )
    .argument("<member>", "name of the member")
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExample:\n  guacamole switchover --to m2 && guacamole member remove m1\n\nTo come back, the member needs an empty data-dir, and a new join token or its place in [cluster] members.",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const { members, freshness } = await client.get("/v1/cluster");
      const isReachable = members.some((each) => each.name === name && each.state !== "unreachable");
      const operation = await showImpactAndSend(ports, client, options, {
        what: `This removes ${name} from the cluster and stops its PostgreSQL.`,
        asked: { change: "remove", members: name },
        send: (query) => client.delete("/v1/members/:name", { params: { name }, query }),
      });
      if (operation === null) return;
      if (members.some((each) => each.name === name && each.kind === "data"))
        ports.terminal.err(`${OUTDATED_HAPROXY_NOTICE}\n`);
      if (!options.wait) {
        await followAndPrintOperation(ports, client, operation, options);
        if (options.output === "table") ports.terminal.out(`\n${describeNextSteps(operation)}`);
        return;
      }
      const removal = await followOperation(ports, client, operation).catch((error: unknown) => {
        const isAnsweringMember = freshness.answeredBy === name;
        if (!isAnsweringMember || !(error instanceof CliError) || error.exitCode !== EXIT.unknown)
          throw error;
        const hint = `On another member's host, 'guacamole operation show ${operation.id}' shows the result.`;
        throw new CliError(EXIT.unknown, error.message, hint);
      });
      // The removal is already complete, so it is no error if the member that this command talks to has
      // stopped answering.
      const read = () =>
        client.get("/v1/operations/:id", { params: { id: operation.id } }).catch(() => removal);
      const finalOperation = await waitUntil(
        ports,
        isReachable ? ERASURE_MS_MAX : 0,
        read,
        (current) => current.isErased !== false,
      );
      printResult(
        ports,
        options.output,
        { ...finalOperation, price: operation.price },
        () => `${resultOfOperation(finalOperation)}\n\n${describeNextSteps(finalOperation)}`,
      );
    });
}

function describeNextSteps(removal: OperationDocument): string {
  return `${describeSecretErasure(removal)}
With init = "auto", take ${removal.member}'s host out of [cluster] members on every other host. An edit of guacamole.toml needs no restart, but one of GUACAMOLE_CLUSTER_MEMBERS does. While a member lists it, it joins again if it starts with empty disks.
`;
}

function describeSecretErasure({ member, isErased }: OperationDocument): string {
  if (isErased === true)
    return `${member} has erased the cluster's secrets from guacamole's own files. Its disk still has PostgreSQL's data, and its log, which may quote commands with their keys.
`;
  return `${member} has not reported that it has erased the cluster's secrets, so its disk may still have them. Wipe the disk. If somebody else may have read it:
  guacamole certificates rotate-authority --hold, and the further steps in its --help
  guacamole site unlink, and link again, if there is a second site
  change the passwords and keys in rules and parameters
`;
}
