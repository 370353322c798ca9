import { Option } from "@commander-js/extra-typings";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { BodyOf } from "../../api/server/typed-request.ts";
import { parseCustomTags } from "../../cluster/status/balancing.ts";
import { clientCommand, openClient, printResult, yesOrNoOption } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { emptyAsNull, requireChange, wholeNumber } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "../client/wait.ts";
import { renderMemberList } from "./render-members.ts";

/**
 * How long the command waits for a member's vote to change, before it prints the leader's reason. A healthy
 * Raft group changes within a moment.
 */
const VOTE_CHANGE_MS_MAX = 30_000;

/** `guacamole member promote-voter` */
export function promoteCommand(ports: CliPorts) {
  return voterCommand(ports, "promote-voter", "voter")
    .summary("make a member a voter in the Raft group")
    .description(
      "Makes a member a voter in the Raft group, once it has caught up. If the group already has the maximum number of voters, it replaces another one. 'guacamole member set NAME --voting auto' leaves the choice to the cluster again.",
    )
    .addHelpText("after", "\nExample:\n  guacamole member promote-voter m4");
}

/** `guacamole member demote-voter` */
export function demoteCommand(ports: CliPorts) {
  return voterCommand(ports, "demote-voter", "learner")
    .summary("make a member a non-voting learner in the Raft group")
    .description(
      "Makes a member a non-voting learner, which suits a slow or distant host. The number of voters stays odd, so another member may lose its vote too.",
    )
    .addHelpText("after", "\nExample:\n  guacamole member demote-voter m4");
}

function voterCommand(ports: CliPorts, command: string, desiredVote: "voter" | "learner") {
  return withWaitOptions(clientCommand(command), "it is done", CHANGE_IS_COMMITTED)
    .argument("<member>", "name of the member")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const answer = await client.post("/v1/members/:name/voter", {
        params: { name },
        body: { voting: desiredVote },
      });
      if (desiredVote === "voter") await releaseVoteOfPair(client, answer.name);
      const member = options.wait ? await awaitVote(ports, client, name, desiredVote) : answer;
      printResult(ports, options.output, member, (shown) => renderMemberList([shown]));
    });
}

/**
 * Withdraws an earlier promotion of the other member of a pair. A pair has one vote, which stays where it is
 * while both members are set to `voter`.
 */
async function releaseVoteOfPair(client: Client, promotedName: string): Promise<void> {
  const { members } = await client.get("/v1/cluster");
  const other = members.find(({ name }) => name !== promotedName);
  if (members.length !== 2 || other?.voting !== "voter") return;
  await client.post("/v1/members/:name/voter", { params: { name: other.name }, body: { voting: "auto" } });
}

/**
 * Waits until the member is a voter or a learner, as requested.
 * @throws {CliError} `unknown` with the leader's reason, if the change is not complete in time.
 */
async function awaitVote(
  ports: CliPorts,
  client: Client,
  name: string,
  desiredVote: "voter" | "learner",
): Promise<MemberDocument> {
  const read = () => client.get("/v1/members/:name", { params: { name } });
  const member = await waitUntil(ports, VOTE_CHANGE_MS_MAX, read, ({ vote }) => vote === desiredVote);
  if (member.vote === desiredVote) return member;
  const { reason, refusal } = await client.get("/v1/consensus");
  throw new CliError(
    EXIT.unknown,
    `${member.name} is not a ${desiredVote} yet: ${refusal ?? reason ?? "the Raft leader has not reported why"}`,
    "The setting is saved, and takes effect later. 'guacamole consensus' shows the Raft group.",
  );
}

/** `guacamole member set` */
export function changeCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("change a member's failover priority, zone and other settings")
    .description("Changes a member's settings (tags). Only the given options change.")
    .argument("<member>", "name of the member")
    .option(
      "--failover-priority <number>",
      "among equally up-to-date standbys, the one with the highest number is promoted",
      wholeNumber,
    )
    .addOption(yesOrNoOption("--failover <yes|no>", "whether it can become primary"))
    .addOption(yesOrNoOption("--sync <yes|no>", "whether it can be a synchronous standby"))
    .addOption(yesOrNoOption("--clone-source <yes|no>", "whether other members are cloned from it"))
    .addOption(yesOrNoOption("--load-balance <yes|no>", "whether health checks send read traffic to it"))
    .option("--custom <tags>", "custom tags for health checks: 'dc=ams, disk=ssd'; '' removes them")
    .option("--zone <zone>", "its failure domain, such as a rack or data centre; '' removes it")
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
      const body: BodyOf<"PATCH /v1/members/:name"> = {
        failoverPriority,
        isNoFailover: failover && failover === "no",
        isNoSync: sync && sync === "no",
        isCloneSource: cloneSource && cloneSource === "yes",
        isNoLoadBalance: loadBalance && loadBalance === "no",
        custom,
        zone: emptyAsNull(zone),
        voting,
      };
      requireChange(
        body,
        "The options are --failover-priority, --failover, --sync, --clone-source, --load-balance, --custom, --zone and --voting.",
      );
      const client = await openClient(ports, options);
      const changed = await client.patch("/v1/members/:name", { params: { name }, body });
      printResult(ports, options.output, changed, (shown) => renderMemberList([shown]));
    });
}
