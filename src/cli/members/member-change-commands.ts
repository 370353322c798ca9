import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { ConsensusDocument } from "../../api/members/consensus-documents.ts";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import { parseCustomTags } from "../../cluster/status/balancing.ts";
import type { ApiClient } from "../client/client.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { pause } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderMemberList } from "./render-members.ts";

const POLL_MS = 250;
/** A healthy group changes within a moment. After this time the reason is printed. */
const VOTE_MS_MAX = 30_000;

/** `guacamole member promote-voter` */
export function promoteCommand(ports: CliPorts) {
  return voterCommand(ports, "promote-voter", "voter")
    .summary("let a member vote in the Raft group")
    .description(
      "Lets a member vote in the Raft group. If the maximum of voters is reached, it replaces another one. It votes once it has caught up. 'guacamole member set NAME --voting auto' leaves the choice to the cluster again.",
    )
    .addHelpText("after", "\nExample:\n  guacamole member promote-voter m4");
}

/** `guacamole member demote-voter` */
export function demoteCommand(ports: CliPorts) {
  return voterCommand(ports, "demote-voter", "learner")
    .summary("take a member's vote in the Raft group away")
    .description(
      "Takes a member's vote away, for a slow or distant host: it becomes a learner. The number of voters stays odd, so another member may lose its vote too.",
    )
    .addHelpText("after", "\nExample:\n  guacamole member demote-voter m4");
}

function voterCommand(ports: CliPorts, command: string, wish: "voter" | "learner") {
  return clientCommand(command)
    .argument("<member>", "name of the member")
    .option("--wait", "wait until it is done", true)
    .option("--no-wait", "return once the change is committed")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const path = `/v1/members/${encodeURIComponent(name)}`;
      const key = { idempotencyKey: ports.newId() };
      const asked = await client.post<MemberDocument>(`${path}/voter`, { voting: wish }, key);
      const member = options.wait ? await awaitVote(ports, client, path, wish) : asked;
      printResult(ports, options.output, member, (shown) => renderMemberList([shown]));
    });
}

/** @throws {CliError} `unknown` with the leader's reason, if the change is not complete in time. */
async function awaitVote(
  ports: CliPorts,
  client: ApiClient,
  path: string,
  wish: "voter" | "learner",
): Promise<MemberDocument> {
  const untilMs = ports.clock.nowMs() + VOTE_MS_MAX;
  while (true) {
    const member = await client.get<MemberDocument>(path);
    if (member.vote === wish) return member;
    const isOver = ports.clock.nowMs() >= untilMs;
    if (isOver || !(await pause(ports, POLL_MS))) {
      const { reason, refusal } = await client.get<ConsensusDocument>("/v1/consensus");
      throw new CliError(
        EXIT.unknown,
        `${member.name} is not a ${wish} yet: ${refusal ?? reason ?? "the leader has not reported why"}`,
        "The setting is saved, and takes effect later. 'guacamole consensus' shows the Raft group.",
      );
    }
  }
}

/** `guacamole member set` */
export function changeCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("change a member's failover priority, zone and other settings")
    .description("Changes a member's settings. The options that are given change, the rest stays.")
    .argument("<member>", "name of the member")
    .option(
      "--failover-priority <number>",
      "among equally up-to-date standbys, the one with the highest number is promoted",
      parseWhole,
    )
    .addOption(
      new Option("--failover <yes|no>", "whether it can become primary").choices(["yes", "no"] as const),
    )
    .addOption(
      new Option("--sync <yes|no>", "whether it can be a synchronous standby").choices([
        "yes",
        "no",
      ] as const),
    )
    .addOption(
      new Option("--clone-source <yes|no>", "whether other members are cloned from it").choices([
        "yes",
        "no",
      ] as const),
    )
    .addOption(
      new Option("--load-balance <yes|no>", "whether health checks send readers to it").choices([
        "yes",
        "no",
      ] as const),
    )
    .option("--custom <tags>", "tags of your own for health checks, 'dc=ams, disk=ssd'; '' removes them")
    .option("--zone <zone>", "a rack or data centre that fails as a whole; '' removes it")
    .addOption(
      new Option("--voting <wish>", "whether it votes in the Raft group").choices([
        "auto",
        "voter",
        "learner",
      ] as const),
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole member set m3 --failover-priority 10\n  guacamole member set m3 --failover no --voting learner\n  guacamole member set m3 --zone b --clone-source yes",
    )
    .action(async (name, options) => {
      const { failoverPriority, failover, sync, cloneSource, loadBalance, zone, voting } = options;
      const custom = options.custom === undefined ? undefined : parseCustomTags(options.custom);
      if (custom === null)
        throw new CliError(EXIT.usage, "--custom must be names with values, for instance 'dc=ams, disk=ssd'");
      const change = {
        ...(failoverPriority === undefined ? {} : { failoverPriority }),
        ...(failover === undefined ? {} : { isNoFailover: failover === "no" }),
        ...(sync === undefined ? {} : { isNoSync: sync === "no" }),
        ...(cloneSource === undefined ? {} : { isCloneSource: cloneSource === "yes" }),
        ...(loadBalance === undefined ? {} : { isNoLoadBalance: loadBalance === "no" }),
        ...(custom === undefined ? {} : { custom }),
        ...(zone === undefined ? {} : { zone: zone === "" ? null : zone }),
        ...(voting === undefined ? {} : { voting }),
      };
      if (Object.keys(change).length === 0) {
        throw new CliError(
          EXIT.usage,
          "name something to change",
          "The options are --failover-priority, --failover, --sync, --clone-source, --load-balance, --custom, --zone and --voting.",
        );
      }
      const client = await openClient(ports, options);
      const changed = await client.patch<MemberDocument>(`/v1/members/${encodeURIComponent(name)}`, change, {
        idempotencyKey: ports.newId(),
      });
      printResult(ports, options.output, changed, (shown) => renderMemberList([shown]));
    });
}

function parseWhole(text: string): number {
  if (!/^-?[0-9]{1,7}$/.test(text)) throw new InvalidArgumentError("Must be a whole number.");
  return Number(text);
}
