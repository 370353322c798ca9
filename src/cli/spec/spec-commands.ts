import { Command } from "@commander-js/extra-typings";
import type { SpecAtDocument, SpecDocument } from "../../api/spec/spec-documents.ts";
import {
  clientCommand,
  openClient,
  printResult,
  REASON_OPTION,
  requestAndPrint,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { type Client, VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";
import { positiveInteger } from "../client/typed-values.ts";
import { YES_OPTION } from "../client/warn-first.ts";
import { awaitRulesOfSpec } from "../hba/show-rules.ts";
import { awaitDeclarationsOfSpec } from "./await-declarations.ts";
import { editCommand, warnOfDropsAndDisconnects } from "./edit-command.ts";
import { fullExportOf, renderFullExport } from "./full-file.ts";
import { renderBlame, renderChanges, renderHistory } from "./render-spec.ts";
import { renderSpecFile } from "./spec-file.ts";

/** Creates the command `guacamole spec` with its subcommands. */
export function specCommand(ports: CliPorts) {
  return new Command("spec")
    .summary("show all settings of the cluster and their history; export, edit, roll back")
    .description(
      "Shows the spec, which holds all settings of the cluster (its desired state), and who changed them. Each change of settings, parameters, pg_hba.conf rules, roles or databases creates a new version. Secrets are never shown. 'guacamole apply -f FILE' applies a file. GUACAMOLE_REASON gives the reason for any command that changes something.",
    )
    .addCommand(historyCommand(ports), { isDefault: true })
    .addCommand(showCommand(ports))
    .addCommand(exportCommand(ports))
    .addCommand(editCommand(ports))
    .addCommand(diffCommand(ports))
    .addCommand(blameCommand(ports))
    .addCommand(rollbackCommand(ports));
}

function historyCommand(ports: CliPorts) {
  return clientCommand("history")
    .summary("list versions, newest first")
    .description("Lists the versions: when, by whom, why, and what changed.")
    .option("--limit <count>", "the maximum number to show", positiveInteger, 20)
    .option("--before <generation>", "only versions older than this", positiveInteger)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole spec history --limit 5\n  guacamole spec history --limit 5 --before 12",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { limit, before } = options;
      const history = await client.get("/v1/spec/history", { query: { limit, before } });
      printResult(ports, options.output, history, renderHistory);
    });
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the settings")
    .description(
      "Prints all settings as YAML: the current ones with the members that have applied them, or those of an earlier version.",
    )
    .argument("[generation]", "the version (default: the current one)", positiveInteger)
    .addHelpText("after", "\nExample:\n  guacamole spec show 12")
    .action(async (generation, options) => {
      const client = await openClient(ports, options);
      printResult(ports, options.output, await fetchSpec(client, generation), (shown) => {
        const text = renderSpecFile(shown.spec);
        return "members" in shown ? `${text}\n${renderAppliedMembersComment(shown)}` : text;
      });
    });
}

/** Renders a YAML comment that shows which members have applied the present version. */
function renderAppliedMembersComment({ generation, members }: SpecDocument): string {
  const notApplied = members.filter(({ state }) => state !== "in-force");
  const behind = notApplied.map(({ name, state, generation: memberGeneration }) =>
    memberGeneration === null ? `${name}: ${state}` : `${name}: ${state}, at version ${memberGeneration}`,
  );
  const where = behind.length === 0 ? "every member" : `every member except ${behind.join("; ")}`;
  return `# Spec version ${generation}, applied on ${where}.\n`;
}

function exportCommand(ports: CliPorts) {
  return clientCommand("export")
    .summary("print the settings as a file for 'guacamole apply'")
    .description(
      `Prints all settings as YAML with comments, to keep in git, edit, and pass to 'guacamole apply -f'. Equal settings give equal text. Secrets are masked: applying the file leaves them as they are.`,
    )
    .argument("[generation]", "an earlier version (default: the current one)", positiveInteger)
    .option(
      "--full",
      "print a file that can rebuild the cluster: adds its locale, the members' tags and the source of a standby cluster, with file references in place of secrets",
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole spec export > spec.yaml\n  guacamole spec export --full > cluster.yaml",
    )
    .action(async (generation, options) => {
      if (options.full === true) {
        if (generation !== undefined)
          throw new CliError(
            EXIT.usage,
            "--full works only for the current version: earlier versions store neither tags nor sites",
          );
        const file = fullExportOf(await (await openClient(ports, options)).get("/v1/spec/full"));
        return printResult(ports, options.output, file.content, () => renderFullExport(file));
      }
      const { spec } = await fetchSpec(await openClient(ports, options), generation);
      printResult(ports, options.output, spec, (shown) => renderSpecFile(shown));
    });
}

/**
 * Fetches a stored version of the spec with masked secrets, or the present version if `generation` is
 * undefined.
 */
function fetchSpec(client: Client, generation: number | undefined): Promise<SpecAtDocument | SpecDocument> {
  const query = { export: true } as const;
  return generation === undefined
    ? client.get("/v1/spec", { query })
    : client.get("/v1/spec/history/:generation", { params: { generation }, query });
}

function diffCommand(ports: CliPorts) {
  return clientCommand("diff")
    .summary("compare two versions")
    .description("Prints the values that differ between two versions.")
    .argument("<from>", "a version", positiveInteger)
    .argument("[to]", "another version (default: the current one)", positiveInteger)
    .addHelpText("after", "\nExample:\n  guacamole spec diff 10 12")
    .action(async (from, to, options) => {
      const client = await openClient(ports, options);
      const diff = await client.get("/v1/spec/diff", { query: { from, to } });
      printResult(ports, options.output, diff, ({ changes }) =>
        changes.length === 0 ? "The versions are equal.\n" : renderChanges(changes, ""),
      );
    });
}

function blameCommand(ports: CliPorts) {
  return clientCommand("blame")
    .summary("show who set each value, when and why")
    .description("Lists the current values with the version, author and reason of each.")
    .argument("[path]", "only values whose path begins with this")
    .addHelpText("after", "\nExample:\n  guacamole spec blame postgres.parameters")
    .action((path, options) =>
      requestAndPrint(
        ports,
        options,
        (client) => client.get("/v1/spec/blame", { query: { path } }),
        renderBlame,
      ),
    );
}

function rollbackCommand(ports: CliPorts) {
  return clientCommand("rollback")
    .summary("restore an earlier version")
    .description(
      `Restores the settings of an earlier version, as a new version. Every reachable PostgreSQL checks them first. 'guacamole spec diff GENERATION' shows the differences.`,
    )
    .argument("<generation>", "the version to restore", positiveInteger)
    .option(...REASON_OPTION)
    .option(...YES_OPTION)
    .addHelpText("after", '\nExample:\n  guacamole spec rollback 11 --reason "INC-4711: too little work_mem"')
    .action(async (generation, options) => {
      const client = await openClient(ports, options);
      await warnOfDropsAndDisconnects(ports, options, async () => {
        const { generation: present } = await client.get("/v1/spec");
        return client.get("/v1/spec/diff", { query: { from: present, to: generation } });
      });
      const history = await client.post("/v1/spec/history/:generation/rollback", {
        params: { generation },
        reason: options.reason,
        deadlineMs: VALIDATION_DEADLINE_MS,
      });
      printResult(ports, options.output, history, renderHistory);
      const paths = history.versions[0]?.changes.map(({ path }) => path) ?? [];
      await awaitRulesOfSpec(ports, client, paths);
      await awaitDeclarationsOfSpec(ports, client, paths, history.generation);
    });
}
