import type { OperationDocument } from "../api/event-documents.ts";
import type { ExistingServerDocument } from "../api/existing-server-documents.ts";
import { renderBytes } from "../base/byte-size.ts";
import { clientCommand, openClient, printResult } from "./client-command.ts";
import { CliError, EXIT } from "./exit-code.ts";
import { followOperation } from "./follow-operation.ts";
import type { CliPorts } from "./ports.ts";
import { renderOperation } from "./render-status.ts";
import { renderTable, withoutControls } from "./render-table.ts";

/** `guacamole adopt` */
export function adoptCommand(ports: CliPorts) {
  return clientCommand("adopt")
    .summary("take over an existing PostgreSQL, without dump or copy")
    .description(
      "Takes over the PostgreSQL that runs in a member's data directory, with its data, settings, rules and roles. It is restarted once. Its standbys on the other members' hosts are taken over as they are; members with an empty data directory clone it. Use it instead of 'guacamole init'.",
    )
    .argument("<member>", "the member on the host of that PostgreSQL")
    .option("--dry-run", "only show what would be kept and what would change")
    .option("--yes", "do not ask for confirmation")
    .option("--wait", "wait until it has finished", true)
    .option("--no-wait", "return once it has started")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole adopt m1 --dry-run\n  guacamole adopt m1\n\nIn guacamole.toml of that member, postgres.data-dir is the existing data directory.",
    )
    .action(async (member, options) => {
      const client = await openClient(ports, options);
      const path = `/v1/members/${encodeURIComponent(member)}/existing-server`;
      const existing = await client.get<ExistingServerDocument>(path, LOOK_MS);
      if (options.dryRun === true) {
        printResult(ports, options.output, existing, renderExisting);
        return;
      }
      if (existing.obstacles.length > 0)
        throw new CliError(
          EXIT.refused,
          existing.obstacles.join(" "),
          "Nothing was changed. 'guacamole adopt --dry-run' shows the whole server.",
        );
      if (options.yes !== true) await confirm(ports, member, existing);
      const body = { method: "existing", primary: member };
      const begun = await client.post<OperationDocument>("/v1/cluster/initialize", body, {
        idempotencyKey: ports.newId(),
      });
      const operation = options.wait ? await followOperation(ports, client, begun) : begun;
      printResult(ports, options.output, operation, (value) =>
        options.wait ? renderAdopted(member, existing) : renderOperation(value),
      );
    });
}

function renderAdopted(member: string, { toDo }: ExistingServerDocument): string {
  const done = `The PostgreSQL on ${member} is the cluster's primary. 'guacamole status' shows the others.`;
  return [done, ...toDo].map((line) => `${withoutControls(line)}\n`).join("");
}

/** Longer than the member waits for the running server. */
const LOOK_MS = 30_000;

async function confirm(ports: CliPorts, member: string, existing: ExistingServerDocument): Promise<void> {
  const what = `PostgreSQL on ${member} is restarted: its clients are disconnected for some seconds`;
  if (!ports.terminal.isInteractive)
    throw new CliError(EXIT.usage, `${what}; nothing was changed`, "In a script: --yes, after --dry-run.");
  ports.terminal.err(`${renderExisting(existing)}\n`);
  const typed = await ports.readLine(`${what}. Take it over? [y/N] `);
  if (typed?.trim().toLowerCase() !== "y") throw new CliError(EXIT.refused, "nothing was changed");
}

function list(title: string, all: readonly string[]): readonly string[] {
  return all.length === 0 ? [] : [`${title}: ${all.join(", ")}`];
}

function renderExisting(server: ExistingServerDocument): string {
  const { version, service, databases, tablespaces, standbys, slots, extensions, refusedWal } = server;
  const { kept, replaced, others, changes, warnings, toDo, obstacles } = server;
  const bytes = databases.reduce((sum, each) => sum + each.bytes, 0);
  const names = databases.map(({ name }) => name).join(", ");
  const about = [
    `PostgreSQL ${version}${service === null ? "" : `, started by ${service}`}`,
    `databases: ${names} (${renderBytes(bytes)})`,
    ...list("tablespaces", tablespaces),
    ...list("extensions, whose packages all hosts need", extensions),
    ...list(
      "standbys",
      standbys.map(({ name, address, state }) => `${name} (${address ?? "this host"}, ${state})`),
    ),
    ...list(
      "replication slots",
      slots.map(({ name, usedBy }) => `${name} (${usedBy === null ? "unused" : `used by ${usedBy}`})`),
    ),
    ...(refusedWal === null ? [] : [`its archive refuses ${refusedWal}`]),
  ];
  const section = (title: string, text: string) => (text === "" ? "" : `\n${title}\n${text}`);
  const lines = (texts: readonly string[]) => texts.map((text) => `  ${withoutControls(text)}\n`).join("");
  return [
    about.map((line) => `${withoutControls(line)}\n`).join(""),
    section(
      "These settings stay:",
      kept.length === 0
        ? ""
        : renderTable(
            ["setting", "value"],
            kept.map(({ name, value }) => [name, value]),
          ),
    ),
    section(
      "Guacamole sets these itself:",
      replaced.length === 0
        ? ""
        : renderTable(
            ["setting", "value now", "from then on"],
            replaced.map(({ name, value, by }) => [name, value, by]),
          ),
    ),
    section(
      "This changes:",
      lines(
        changes.map(
          ({ member, subject, before, after, why }) =>
            `${member === null ? "" : `${member}: `}${subject}: ${before} -> ${after} (${why})`,
        ),
      ),
    ),
    section("Take note:", lines(warnings)),
    section("The other members:", lines(others)),
    section("Left for you to do:", lines(toDo)),
    section("It cannot be taken over as it is:", lines(obstacles)),
  ].join("");
}
