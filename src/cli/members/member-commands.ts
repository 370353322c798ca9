import { Command, Option } from "@commander-js/extra-typings";
import type { JoinTokenDocument } from "../../api/members/setup-documents.ts";
import type { HostDocument } from "../../api/status/host-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import {
  clientCommand,
  LINEARIZABLE_OPTION,
  openClient,
  printResult,
  requestAndPrint,
} from "../client/client-command.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { awaitRemovalCommand } from "../kubernetes/await-removal-command.ts";
import { replayCommand } from "../replication/replay-command.ts";
import { changeCommand, demoteCommand, promoteCommand } from "./member-change-commands.ts";
import { removeCommand } from "./remove-command.ts";
import { renderDivergedWalList, renderMemberList, renderServers } from "./render-members.ts";
import { memberReloadCommand, memberRestartCommand } from "./restart-commands.ts";
import { memberStartCommand, memberStopCommand } from "./stop-commands.ts";

/** `guacamole member …` */
export function memberCommand(ports: CliPorts) {
  return new Command("member")
    .summary("list, add, remove, replace, restart, stop and rebuild members")
    .description(
      "Lists, adds, removes, replaces, restarts, stops and rebuilds members, and changes their settings.",
    )
    .addCommand(listCommand(ports))
    .addCommand(hostsCommand(ports))
    .addCommand(addCommand(ports))
    .addCommand(removeCommand(ports))
    .addCommand(awaitRemovalCommand(ports))
    .addCommand(replaceCommand(ports))
    .addCommand(promoteCommand(ports))
    .addCommand(demoteCommand(ports))
    .addCommand(changeCommand(ports))
    .addCommand(memberRestartCommand(ports))
    .addCommand(memberReloadCommand(ports))
    .addCommand(memberStopCommand(ports))
    .addCommand(memberStartCommand(ports))
    .addCommand(replayCommand(ports))
    .addCommand(reinitCommand(ports))
    .addCommand(divergedWalCommand(ports));
}

const ttlOption = () =>
  new Option("--ttl <duration>", "how long it is valid: 30m, 2h, 7d")
    .argParser(parseSeconds)
    .default(3600, "1h");

function divergedWalCommand(ports: CliPorts) {
  return clientCommand("forks")
    .summary("list the transactions in a former primary's diverged WAL")
    .description(
      "Lists transactions that a former primary committed but the new primary never received, without guacamole's own test commits. This diverged WAL (a fork) is saved before the data directory is rewound, and the last three forks are kept. With synchronous replication none of them was acknowledged, unless 'guacamole history' reports a possible loss. After a forced recovery or promotion, the list can include transactions that the primary has too.",
    )
    .argument("<member>", "name of the member")
    .addHelpText("after", "\nExample:\n  guacamole member forks m1 --output json")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const divergedWal = await client.get("/v1/members/:name/forks", { params: { name } });
      printResult(ports, options.output, divergedWal, renderDivergedWalList);
    });
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list the members, with versions, lag, connections, size and vote")
    .description(
      "Lists the members with their role in the Raft group: voter, learner, or leaving. Only the Raft leader knows how far the others have caught up. A second table shows each PostgreSQL server's version, replay lag, connections and the size of its databases.",
    )
    .option(...LINEARIZABLE_OPTION)
    .addHelpText("after", "\nExamples:\n  guacamole member list\n  guacamole member list --output json")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const consistency = options.linearizable && "linearizable";
      const members = await client.get("/v1/members", { query: { consistency } });
      const usages = await client.get("/v1/postgres/usage");
      const membersWithUsage = members.map((each) => ({
        ...each,
        usage: usages.find(({ member }) => member === each.name) ?? null,
      }));
      printResult(
        ports,
        options.output,
        membersWithUsage,
        (all) => `${renderMemberList(all)}\n${renderServers(all)}`,
      );
    });
}

function hostsCommand(ports: CliPorts) {
  return clientCommand("hosts")
    .summary("show connectivity between members, and free disk space")
    .description(
      "Asks each host which members it can reach directly, and how much disk space is free. It needs no quorum. A host that the answering member cannot reach is shown as unknown; run the command there too.",
    )
    .addHelpText("after", "\nExamples:\n  guacamole member hosts\n  guacamole member hosts --output json")
    .action((options) => requestAndPrint(ports, options, (client) => client.get("/v1/hosts"), renderHosts));
}

function addCommand(ports: CliPorts) {
  return clientCommand("add")
    .summary("create a join token for one new member")
    .description("Creates a join token for one new member, and prints the command to run on its host.")
    .addOption(ttlOption())
    .addHelpText("after", "\nExample:\n  guacamole member add --ttl 10m")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const joinToken = await client.post("/v1/members", {
        body: { ttlSeconds: options.ttl },
        takesKey: false,
      });
      printResult(ports, options.output, joinToken, () =>
        [
          "Run this on the new member's host, where guacamole must be running:",
          "",
          `  ${joinCommandOf(joinToken)}`,
          "",
          `The token is valid for one member, until ${joinToken.expiresAt}.`,
          "",
        ].join("\n"),
      );
    });
}

/**
 * Returns the shell command that joins a host. The token goes into an environment variable, because every
 * user of a host can see the arguments of its processes.
 */
export function joinCommandOf({ command, token }: JoinTokenDocument): string {
  return `GUACAMOLE_JOIN_TOKEN=${token} ${command.replace(` --token ${token}`, "")}`;
}

function replaceCommand(ports: CliPorts) {
  return clientCommand("replace")
    .summary("create a join token for the replacement of a lost member")
    .description(
      "Creates a join token to replace a lost member, after a wiped disk or on a new machine. The new host gets the same name. When it joins, the old member is removed.",
    )
    .argument("<member>", "the member to replace")
    .addOption(ttlOption())
    .addHelpText("after", "\nExample:\n  guacamole member replace m2 --ttl 30m")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const joinToken = await client.post("/v1/members", {
        body: { replaces: name, ttlSeconds: options.ttl },
        takesKey: false,
      });
      printResult(ports, options.output, joinToken, () =>
        [
          `On the host that becomes ${name}, with an empty data-dir and name = "${name}" in guacamole.toml,`,
          "start guacamole, and run:",
          "",
          `  ${joinCommandOf(joinToken)}`,
          "",
          `The token is valid once, until ${joinToken.expiresAt}. Nothing changes before it is used.`,
          "",
        ].join("\n"),
      );
    });
}

function reinitCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("reinit"))
    .summary("reinitialize a standby: replace its data with a new clone")
    .description("Rebuilds a standby as a new clone. The contents of its data directory are replaced.")
    .argument("<member>", "name of the member")
    .addOption(
      new Option("--from-backup", "start from the newest backup, if a suitable one exists").conflicts(
        "fromPrimary",
      ),
    )
    .option("--from-primary", "copy a running server, even if the spec says 'cloneFrom: backup'")
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole member reinit m3\n  guacamole member reinit m3 --from-backup",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const warning = `This stops PostgreSQL on ${name} and replaces its data with a new copy of the primary's.`;
      await warnWithCountdown(ports, options, warning);
      const from = options.fromBackup ? "backup" : options.fromPrimary ? "primary" : null;
      const operation = await client.post("/v1/members/:name/reinitialize", {
        params: { name },
        ...(from === null ? {} : { body: { from } }),
      });
      await followAndPrintOperation(ports, client, operation, options);
    });
}

/**
 * Renders the output of `guacamole member hosts`: which members reach each other, then the disks, then the
 * hosts that did not answer.
 */
export function renderHosts(hosts: readonly HostDocument[]): string {
  const links = renderTable(
    ["member", "reaches", "cannot reach"],
    hosts.map((host) => [
      host.member,
      renderMembersByReachability(host, true),
      renderMembersByReachability(host, false),
    ]),
  );
  const disks = renderTable(
    ["member", "disk", "holds", "used", "free", "room"],
    hosts.flatMap(({ member, disks }) =>
      disks.map(({ path, places, usedBytes, freeBytes, room }) => [
        member,
        path,
        places.join(", "),
        renderBytes(usedBytes),
        renderBytes(freeBytes),
        room,
      ]),
    ),
  );
  const problems = hosts.flatMap(({ member, problem }) => (problem === null ? [] : `${member}: ${problem}`));
  return [links, disks, ...(problems.length === 0 ? [] : [renderLines(problems)])].join("\n");
}

function renderMembersByReachability({ problem, links }: HostDocument, isReached: boolean): string {
  if (problem !== null) return "unknown";
  const names = links.filter((link) => link.isHeard === isReached).map(({ member }) => member);
  return names.length === 0 ? "-" : names.join(", ");
}
