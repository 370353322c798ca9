/** The commands `guacamole switchover` and `guacamole hooks`. */
import type { HooksDocument } from "../../api/members/member-documents.ts";
import type { ScheduledSwitchoverDocument } from "../../api/status/cluster-documents.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { withWaitOptions } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { renderScheduledSwitchover } from "../status/render-status.ts";
import { DRY_RUN_OPTION, renderImpact, showImpactAndSend } from "./show-impact.ts";

/**
 * The request's deadline is long because the hook `before-switchover` on the primary's host may run before
 * the switchover starts.
 */
const SWITCHOVER_DEADLINE_MS = 40_000;

/** `guacamole switchover` */
export function switchoverCommand(ports: CliPorts) {
  const command = clientCommand("switchover")
    .summary("planned switchover to another member, now or at a scheduled time")
    .description(
      "Makes another member the primary. The old primary shuts down cleanly and rejoins as a standby. Clients wait briefly, and no acknowledged commit is lost.\n\nWith --at, the switchover is scheduled. At that time it is checked again and run once. If it is impossible then (the primary has changed, automatic failover is paused, the target is not streaming, or the cluster has had no Raft leader for five minutes), it is cancelled, and 'guacamole operation list' says why. If the target has a risk, such as damaged pages, it first waits for up to five minutes.",
    )
    .argument("[member]", "the new primary, the same as --to")
    .option("--to <member>", "the new primary (default: a standby in the preferred zone, then by priority)")
    .option("--zone <zone>", "the best standby in this zone; nothing happens if the primary is already there")
    .option("--preferred-zone", "the same for the preferred zone in 'guacamole topology show'")
    .option("--at <time>", "the scheduled time, with a time zone: 2027-01-31T03:00:00+01:00 (default: now)")
    .option("--if-here", "only if the member that answers is the primary; for scripts that stop its host")
    .option(
      "--interrupt",
      "continue if transactions outlast the poolers' pause; those transactions fail (implied by --if-here)",
    )
    .option("--list", "show the scheduled switchover")
    .option("--cancel", "cancel the scheduled switchover");
  return withWaitOptions(command, "it has finished (not with --at)")
    .option(...DRY_RUN_OPTION)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole switchover m2 --dry-run\n  guacamole switchover m2\n  guacamole switchover --preferred-zone\n  guacamole switchover --to m2 --at 2027-01-31T03:00:00+01:00\n  guacamole switchover --cancel",
    )
    .action(async (member, options) => {
      const to = targetNameOf(member, options.to);
      requireOneAction({ ...options, to });
      const client = await openClient(ports, options);
      const path = "/v1/switchover";
      if (options.list === true || options.cancel === true) {
        const scheduled = options.cancel === true ? await client.delete(path) : await client.get(path);
        printResult(ports, options.output, scheduled, renderSchedule);
        return;
      }
      let { interrupt } = options;
      if (options.ifHere === true) {
        const { reign, freshness } = await client.get("/v1/cluster");
        // With `--if-here` the host stops in any case, so open transactions are interrupted.
        if (options.at === undefined) interrupt = true;
        if (reign?.primary !== freshness.answeredBy) {
          const result = { primary: reign?.primary ?? null };
          const text = `${freshness.answeredBy} is not the primary. Nothing was changed.\n`;
          printResult(ports, options.output, result, () => text);
          return;
        }
      }
      const { at } = options;
      const { zone, primaryInZone } = await resolveTargetZone(client, options);
      if (primaryInZone !== undefined && at === undefined) {
        const text = `${withoutControls(`The primary ${primaryInZone} is in zone ${zone} already.`)} Nothing was changed.\n`;
        printResult(ports, options.output, { primary: primaryInZone }, () => text);
        return;
      }
      const send = (query: { readonly dryRun?: true }) =>
        client.post(path, { query, body: { to, zone, at, interrupt }, deadlineMs: SWITCHOVER_DEADLINE_MS });
      const targetText = to ?? (zone === undefined ? "another member" : `a member in zone ${zone}`);
      const announcement = at === undefined ? `This makes ${targetText} primary.` : null;
      // A host that is shutting down must not wait for an impact lookup, so its script gets the impact with
      // the switchover's response.
      const skipsImpactLookup =
        options.ifHere === true &&
        options.dryRun !== true &&
        (options.yes === true || !ports.terminal.isInteractive);
      const answer = skipsImpactLookup
        ? await send({})
        : await showImpactAndSend(ports, client, options, {
            what: announcement,
            asked: { members: to },
            send,
          });
      if (answer === null) return;
      if (skipsImpactLookup && answer.price !== undefined) ports.terminal.err(renderImpact(answer.price));
      if ("status" in answer) await followAndPrintOperation(ports, client, answer, options);
      else printResult(ports, options.output, answer, (scheduled) => renderSchedule([scheduled]));
    });
}

interface ZoneOptions {
  readonly zone?: string | undefined;
  readonly preferredZone?: true | undefined;
}

/**
 * Returns the zone that the options request, and the primary's name if the primary is already in that zone.
 * @throws {CliError} if `--preferred-zone` is given and the cluster has no preferred zone.
 */
async function resolveTargetZone(
  client: Client,
  options: ZoneOptions,
): Promise<{ readonly zone?: string; readonly primaryInZone?: string }> {
  if (options.zone === undefined && options.preferredZone !== true) return {};
  const { reign, members, preferredZone } = await client.get("/v1/cluster", {
    query: { consistency: "linearizable" },
  });
  const zone = options.zone ?? preferredZone;
  if (zone === undefined)
    throw new CliError(
      EXIT.refused,
      "The cluster has no preferred zone. Nothing was changed.",
      "Name one with --zone, or set it with 'guacamole topology set --preferred-zone ZONE'.",
    );
  const primary = members.find(({ name }) => name === reign?.primary && reign.fence === null);
  return primary?.tags.zone === zone ? { zone, primaryInZone: primary.name } : { zone };
}

/**
 * Returns the name of the new primary, from the argument or from the option.
 * @throws {CliError} if the argument and the option name different members.
 */
export function targetNameOf(argument: string | undefined, option: string | undefined): string | undefined {
  if (argument !== undefined && option !== undefined && argument !== option)
    throw new CliError(EXIT.usage, `Two members are named, ${argument} and ${option}. Name one.`);
  return argument ?? option;
}

/**
 * Checks that the options request only one action and at most one target.
 * @throws {CliError} if the options contradict each other.
 */
function requireOneAction(
  options: ZoneOptions & {
    readonly to?: string | undefined;
    readonly at?: string | undefined;
    readonly ifHere?: true | undefined;
    readonly dryRun?: true | undefined;
    readonly list?: true | undefined;
    readonly cancel?: true | undefined;
  },
): void {
  const targetCount = [options.to, options.zone, options.preferredZone].filter(
    (each) => each !== undefined,
  ).length;
  if (targetCount > 1)
    throw new CliError(EXIT.usage, "A member, --zone and --preferred-zone exclude each other. Give one.");
  const isSwitchoverRequested =
    targetCount > 0 || options.at !== undefined || (options.ifHere ?? options.dryRun) === true;
  const actionCount = [isSwitchoverRequested, options.list === true, options.cancel === true].filter(
    Boolean,
  ).length;
  if (actionCount <= 1) return;
  throw new CliError(
    EXIT.usage,
    "--list and --cancel cannot be combined with other options",
    "See 'guacamole switchover --help'.",
  );
}

function renderSchedule(scheduled: readonly ScheduledSwitchoverDocument[]): string {
  if (scheduled.length === 0) return "No switchover is scheduled.\n";
  return scheduled
    .map((each) => `${withoutControls(`${renderScheduledSwitchover(each)} (operation ${each.id})`)}\n`)
    .join("");
}

/** `guacamole hooks` */
export function hooksCommand(ports: CliPorts) {
  return clientCommand("hooks")
    .summary("list the hooks that run on a switchover or failover, and their results")
    .description(
      "Lists the hook programs of all hosts, with their latest results. Each host configures them in its guacamole.toml under [hooks]: before-switchover, on-role-change, after-switchover, after-failover, timeout-seconds, attempts.",
    )
    .addHelpText("after", "\nExample:\n  guacamole hooks --output json")
    .action((options) => requestAndPrint(ports, options, (client) => client.get("/v1/hooks"), renderHooks));
}

function renderHooks(hooks: HooksDocument): string {
  if (hooks.length === 0) return "No reachable member has hooks.\n";
  return renderTable(
    ["member", "hook", "program", "last", "at", "detail"],
    hooks.map(({ member, hook, program, last }) => [
      member,
      hook,
      program,
      last === null ? "-" : last.isOk ? "ran" : `FAILED (${last.attempts} times)`,
      last === null ? "-" : last.at,
      last?.detail ?? "",
    ]),
  );
}
