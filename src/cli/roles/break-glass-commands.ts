import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { BreakGlassDocument, BreakGlassPolicyChange } from "../../api/roles/break-glass-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { expandIdPrefix } from "../client/id-prefix.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { areAllFieldsUndefined, parseSeconds } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { awaitLogin, PATH } from "./break-glass-login.ts";
import { requestCommand } from "./break-glass-request.ts";

/** Builds `guacamole break-glass` with its subcommands. */
export function breakGlassCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return new Command("break-glass")
    .summary("emergency superuser access that expires automatically")
    .description(
      "Gives a person temporary superuser access to PostgreSQL: with a stated reason, from one address, over TLS. Each request creates its own role. The access expires on every member by that member's own clock, even if the Raft leader or the network is down: its sessions are terminated, its pg_hba.conf rule is removed, and the role is dropped.",
    )
    .addCommand(requestCommand(ports))
    .addCommand(listCommand(ports))
    .addCommand(approveCommand(ports))
    .addCommand(extendCommand(ports))
    .addCommand(revokeCommand(ports))
    .addCommand(policyCommand(ports))
    .addCommand(localCommand(ports, finish));
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list current and recently expired access")
    .description("Lists break-glass access: who, why, from where, until when, and on which members.")
    .addHelpText("after", "\nExample:\n  guacamole break-glass list")
    .action((options) => requestAndPrint(ports, options, (client) => client.get(PATH), renderGrants));
}

function approveCommand(ports: CliPorts) {
  const command = clientCommand("approve")
    .summary("approve somebody else's request")
    .description(
      "Approves a request. It needs your own admin token: not the requesting token, nor one created by that token or since the request. The last approval waits until the primary has created the role. After 15 s the command fails, and the access stays.",
    )
    .argument("<id>", "id of the request, or a prefix of it");
  return withWaitOptions(command, "the primary has created the role", "the approval is accepted")
    .addHelpText("after", "\nExample:\n  guacamole break-glass approve 3f2a")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const approved = await client.post(`${PATH}/:id/approve`, {
        params: { id: await resolveGrantId(client, id) },
      });
      const { grant, failure } = await awaitLogin(ports, client, approved, options.wait);
      printResult(ports, options.output, grant, (each) => renderGrants([each]));
      if (failure !== undefined) throw failure;
    });
}

function extendCommand(ports: CliPorts) {
  return clientCommand("extend")
    .summary("extend the access")
    .description("Extends the access, up to the policy's maximum. Expired access stays expired.")
    .argument("<id>", "id of the request, or a prefix of it")
    .requiredOption("--by <duration>", "how much longer: 90s, 30m, 2h", parseSeconds)
    .addHelpText("after", "\nExample:\n  guacamole break-glass extend 3f2a --by 30m")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const params = { id: await resolveGrantId(client, id) };
      const grant = await client.post(`${PATH}/:id/extend`, {
        params,
        body: { durationSeconds: options.by },
      });
      printResult(ports, options.output, grant, (each) => renderGrants([each]));
    });
}

function revokeCommand(ports: CliPorts) {
  return clientCommand("revoke")
    .summary("end the access now")
    .description(
      "Terminates the sessions and removes the rule and the role within moments. A member that is isolated by a network partition does so when the access expires, at the latest.",
    )
    .argument("<id>", "id of the request, or a prefix of it")
    .addHelpText("after", "\nExample:\n  guacamole break-glass revoke 3f2a")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      const grant = await client.delete(`${PATH}/:id`, { params: { id: await resolveGrantId(client, id) } });
      printResult(ports, options.output, grant, (each) => renderGrants([each]));
    });
}

function policyCommand(ports: CliPorts) {
  return clientCommand("policy")
    .summary("show or change the maximum time and the required approvals")
    .description("Shows the policy for break-glass access, or changes it for later requests.")
    .option("--approvals <n>", "how many others must approve: 0 to 3", parseApprovalCount)
    .option("--default <duration>", "the duration if a request gives none", parseSeconds)
    .option("--max <duration>", "the maximum duration, including extensions", parseSeconds)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole break-glass policy\n  guacamole break-glass policy --approvals 1 --max 4h",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { approvals, default: defaultSeconds, max: maxSeconds } = options;
      const body: RequestValue<BreakGlassPolicyChange> = { approvals, defaultSeconds, maxSeconds };
      const path = `${PATH}/policy` as const;
      const policy = areAllFieldsUndefined(body)
        ? await client.get(path)
        : await client.patch(path, { body });
      printResult(ports, options.output, policy, (each) =>
        [
          `  approvals  ${each.approvals}`,
          `  default    ${durationText(each.defaultSeconds)}`,
          `  max        ${durationText(each.maxSeconds)}`,
          "",
        ].join("\n"),
      );
    });
}

function localCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return new Command("local")
    .summary("psql as superuser on this host, without contacting any member")
    .description(
      "Runs psql as PostgreSQL's superuser over this host's Unix socket, for when no member answers. Run it as root or as PostgreSQL's system user. A file in <data directory>.guacamole/local-access/ records who connected, why, and when they disconnected; the member adds it to the audit trail later. Statements are logged.",
    )
    .requiredOption("--reason <text>", "the reason, for the audit trail")
    .option("--who <name>", "who you are (default: the user who ran sudo, or the system user)")
    .option("--start", "if PostgreSQL is down, start it as a read-only standby")
    .option("--config <file>", "this host's guacamole.toml (default: /etc/guacamole/guacamole.toml)")
    .argument("[psql-arguments...]", "arguments for psql, after --")
    .addHelpText(
      "after",
      '\nExamples:\n  sudo -u postgres guacamole break-glass local --reason "INC-4711: no leader"\n  sudo guacamole break-glass local --reason INC-4711 --start -- -c "SELECT pg_last_wal_replay_lsn()"\n\nIt never promotes PostgreSQL. If most members are permanently lost, use \'guacamole recover\'.',
    )
    .action(async (parameters, { reason, who, start: mayStart, config }) => {
      const isInvalid =
        reason.trim().length < 3 ||
        reason.length > 500 ||
        withoutControls(reason + (who ?? "")) !== reason + (who ?? "");
      if (isInvalid)
        throw new CliError(
          EXIT.usage,
          "--reason must be one line of 3 to 500 characters, and --who one line of at most 100.",
        );
      finish(
        await ports.accessLocally({
          configPath: config ?? null,
          reason: reason.trim(),
          who: who?.slice(0, 100) ?? null,
          mayStart: mayStart === true,
          arguments: parameters,
        }),
      );
    });
}

async function resolveGrantId(client: Client, prefix: string): Promise<string> {
  const ids = (await client.get(PATH)).map((grant) => grant.id);
  return expandIdPrefix(prefix, ids, "guacamole break-glass list");
}

function renderGrants(grants: readonly BreakGlassDocument[]): string {
  if (grants.length === 0) return "There is no break-glass access, current or recent.\n";
  return renderTable(
    ["id", "state", "who", "from", "until", "members", "reason"],
    grants.map((grant) => [
      grant.id,
      grant.ended === null ? grant.state : `${grant.state}: ${grant.ended.why}`,
      withoutControls(grant.byName ?? grant.by),
      grant.address,
      grant.ended?.at ?? grant.expiresAt ?? `${grant.approvals.length} of ${grant.approvalsNeeded} approvals`,
      grant.members.map(renderMember).join(", "),
      withoutControls(grant.reason),
    ]),
  );
}

function renderMember({
  name,
  state,
  remainingSeconds,
  problem,
}: BreakGlassDocument["members"][number]): string {
  const remaining = remainingSeconds === null ? "" : ` ${durationText(remainingSeconds)}`;
  return withoutControls(`${name} ${state}${remaining}${problem === null ? "" : ` (${problem})`}`);
}

function durationText(seconds: number): string {
  if (seconds % 3_600 === 0) return `${seconds / 3_600}h`;
  return seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
}

function parseApprovalCount(text: string): number {
  if (!/^[0-9]{1,2}$/.test(text)) throw new InvalidArgumentError("Must be a whole number.");
  return Number(text);
}
