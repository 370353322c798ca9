import { Option } from "@commander-js/extra-typings";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { DRY_RUN_OPTION, showImpactAndSend } from "../failover/show-impact.ts";
import { renderMemberList } from "./render-members.ts";

const strategyOption = () =>
  new Option("--strategy <how>", "how the primary is restarted").choices([
    "auto",
    "in-place",
    "switchover",
  ] as const);

/** `guacamole restart` */
export function restartCommand(ports: CliPorts) {
  const command = clientCommand("restart")
    .summary("rolling restart of PostgreSQL")
    .description(
      "Restarts PostgreSQL on all members, one at a time: the standbys first and the primary last, after a switchover if another member can take over. If a switchover might empty unlogged tables or lose slots, the primary restarts in place. Each member must be streaming again before the next one restarts. If max_connections or a similar limit is lowered, the primary restarts first.\n\nAn unhealthy member is restarted first. Otherwise the restart waits while the cluster is unhealthy, for at most --timeout, and stops at the first member that does not come back. It fails if a value is not in effect afterwards. It continues even if this command exits; control it with 'guacamole operation pause|resume|cancel ID'.",
    )
    .argument("[members...]", "only these members (default: all)")
    .option("--pending-only", "only members with a pending restart ('guacamole config diff')")
    .option("--members <members>", "the same as the argument: m2,m3", parseNames)
    .addOption(strategyOption().default("auto" as const))
    .option(
      "--timeout <duration>",
      "how long a member may go without progress while it restarts: 30s, 5m, 1h",
      parseSeconds,
    )
    .option("--allow-stall", "restart even if commits have to wait in the meantime");
  return withWaitOptions(command)
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole restart --pending-only\n  guacamole restart m2 m3\n  guacamole config set max_connections=300 --restart",
    )
    .action(async (names, options) => {
      const client = await openClient(ports, options);
      const { pendingOnly, strategy, timeout, allowStall } = options;
      const namedMembers = [...names.flatMap(parseNames), ...(options.members ?? [])];
      const members = namedMembers.length === 0 ? undefined : namedMembers;
      const memberList = members?.join(", ") ?? "all members";
      const affectedMembers = pendingOnly === true ? `${memberList}, where a restart is pending` : memberList;
      const body = { strategy, onlyIfPending: pendingOnly, members, timeoutSeconds: timeout, allowStall };
      const operation = await showImpactAndSend(ports, client, options, {
        what: `This restarts PostgreSQL on ${affectedMembers}, one after another.`,
        asked: { change: "restart", members: members?.join(","), strategy, onlyIfPending: pendingOnly },
        needsDryRunFirst: pendingOnly,
        send: (query) => client.post("/v1/restart", { query, body }),
      });
      if (operation !== null) await followAndPrintOperation(ports, client, operation, options);
    });
}

/** `guacamole member restart` */
export function memberRestartCommand(ports: CliPorts) {
  const command = clientCommand("restart")
    .summary("restart one member's PostgreSQL; a primary restarts without a failover")
    .description(
      "Restarts a member's PostgreSQL. The primary shuts down cleanly and comes back as primary. If that makes no progress for 30 seconds, a failover may follow.",
    )
    .argument("<member>", "name of the member")
    .option("--pending-only", "only if a restart is pending")
    .addOption(
      new Option("--if-role <role>", "only if it has this role").choices(["primary", "standby"] as const),
    )
    .addOption(
      new Option("--strategy <how>", "how the primary is restarted").choices([
        "in-place",
        "switchover",
      ] as const),
    )
    .option(
      "--timeout <duration>",
      "how long it may go without progress while it restarts: 30s, 5m, 1h",
      parseSeconds,
    )
    .option("--allow-stall", "restart even if commits have to wait in the meantime");
  return withWaitOptions(command)
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole member restart m2\n  guacamole member restart m1 --if-role primary",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const { pendingOnly, ifRole, strategy, timeout, allowStall } = options;
      const body = { onlyIfPending: pendingOnly, ifRole, strategy, timeoutSeconds: timeout, allowStall };
      const operation = await showImpactAndSend(ports, client, options, {
        what: `This restarts PostgreSQL on ${name}.`,
        asked: { change: "restart", members: name, strategy: strategy ?? "in-place" },
        needsDryRunFirst: pendingOnly,
        send: (query) => client.post("/v1/members/:name/restart", { params: { name }, query, body }),
      });
      if (operation !== null) await followAndPrintOperation(ports, client, operation, options);
    });
}

/** `guacamole member reload` */
export function memberReloadCommand(ports: CliPorts) {
  return clientCommand("reload")
    .summary("reload the configuration files of a member's PostgreSQL")
    .description(
      "Reloads a member's PostgreSQL, after you have edited files that postgresql.conf includes. Changes made through guacamole are reloaded automatically.",
    )
    .argument("<member>", "name of the member")
    .addHelpText("after", "\nExample:\n  guacamole member reload m2")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const member = await client.post("/v1/members/:name/reload", { params: { name }, takesKey: false });
      printResult(ports, options.output, member, (shown) => renderMemberList([shown]));
    });
}

function parseNames(text: string): string[] {
  return text.split(",").map((name) => name.trim());
}
