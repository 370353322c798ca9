import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { SuggestionsDocument } from "../../api/parameters/suggest-routes.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { WORKLOADS } from "../../cluster/parameters/suggest-parameters.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";
import { renderParameters } from "./render-parameters.ts";

const READ_DEADLINE_MS = 10_000;

/** Builds the command `guacamole config suggest`. */
export function suggestCommand(ports: CliPorts) {
  return clientCommand("suggest")
    .summary("suggest parameters for the members' memory, cores and disks")
    .description(
      "Suggests starting values, each with its reason, next to the active ones. They are sized for the smallest member, because any member can become primary, and members on one host share it; with --member they are sized for that member. Treat them as a starting point: measure and adjust. Nothing changes without --apply.",
    )
    .option("--member <member>", "for this member only, without parameters that must be equal on all")
    .addOption(
      new Option("--workload <kind>", "the type of workload").choices(WORKLOADS).default("mixed" as const),
    )
    .option("--connections <number>", "expected number of connections", parseConnections)
    .option("--apply", "set the suggested values, checked like 'guacamole config set'")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole config suggest --workload oltp --connections 200\n  guacamole config suggest --apply && guacamole restart --pending-only",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { member, workload, connections, apply } = options;
      const suggested = await client.get("/v1/parameters/suggest", {
        query: { workload, member, connections },
        deadlineMs: READ_DEADLINE_MS,
      });
      const differingSuggestions = suggested.suggestions.filter(({ isDifferent }) => isDifferent);
      if (apply !== true || differingSuggestions.length === 0) {
        printResult(ports, options.output, suggested, renderSuggestions);
        return;
      }
      const changes = Object.fromEntries(differingSuggestions.map(({ name, value }) => [name, value]));
      const body = member === undefined ? { cluster: changes } : { members: { [member]: changes } };
      const changed = await client.patch("/v1/parameters", { body, deadlineMs: VALIDATION_DEADLINE_MS });
      const widthMax = ports.terminal.widthMax();
      printResult(ports, options.output, changed, (document) =>
        renderParameters(document, { isDetailed: false, widthMax }),
      );
    });
}

/**
 * Renders the suggestions. Those that differ from the current value come first, and then those that are
 * already in effect.
 */
export function renderSuggestions(document: SuggestionsDocument): string {
  const sorted = document.suggestions.toSorted((a, b) => Number(b.isDifferent) - Number(a.isDifferent));
  const machines = document.machines.map(
    ({ member, memoryBytes, isMemoryLimited, cores, disk, diskBytes }) =>
      `${member}: ${renderBytes(memoryBytes)} memory${isMemoryLimited ? " (limited)" : ""}, ${cores} cores, ${renderBytes(diskBytes)} ${disk === "unknown" ? "disk of unknown kind" : disk}`,
  );
  const heading = `for ${document.for === "cluster" ? "the cluster" : document.for}, ${document.workload}, ${document.connections} connections`;
  const unseen = document.unseen.map(({ member, why }) => `${member} did not report its hardware: ${why}`);
  const table = renderTable(
    ["parameter", "in effect", "suggested", "", "because"],
    sorted.map(({ name, effective, value, isDifferent, needsRestart, reason }) => [
      name,
      effective ?? "-",
      isDifferent ? value : "active",
      isDifferent && needsRestart ? "after a restart" : "",
      reason,
    ]),
  );
  return `${renderLines([heading, ...machines, ...unseen])}\n${table}`;
}

function parseConnections(text: string): number {
  if (!/^[0-9]{2,5}$/.test(text)) throw new InvalidArgumentError("Must be a number from 10 to 10000.");
  return Number(text);
}
