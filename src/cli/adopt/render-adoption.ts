/** Renders the plan of an adoption for the terminal. */
import type { ExistingServerDocument } from "../../api/adopt/existing-server-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { renderLines, withoutControls } from "../client/render-table.ts";

type Plan = Pick<ExistingServerDocument, "changes" | "warnings" | "toDo" | "obstacles">;

/** Renders a summary of the server, the settings that stay, the plan, and its impact. */
export function renderExistingServer(server: ExistingServerDocument): string {
  const { version, service, databases, tablespaces, standbys, slots, extensions, refusedWal } = server;
  const bytes = databases.reduce((sum, each) => sum + each.bytes, 0);
  const names = databases.map(({ name }) => name).join(", ");
  const summaryLines = [
    `PostgreSQL ${version}${service === null ? "" : `, started by ${service}`}`,
    `databases: ${names} (${renderBytes(bytes)})`,
    ...labelledList("tablespaces", tablespaces),
    ...labelledList("extensions (needed on every host)", extensions),
    ...labelledList(
      "streams to",
      standbys.map(({ name, address, state }) => `${name} (${address ?? "this host"}, ${state})`),
    ),
    ...labelledList(
      "replication slots",
      slots.map(({ name, usedBy }) => `${name} (${usedBy === null ? "unused" : `used by ${usedBy}`})`),
    ),
    ...(refusedWal === null ? [] : [`archiving is failing at ${refusedWal}`]),
  ];
  return [
    renderLines(summaryLines),
    section(
      "These settings are kept:",
      server.kept.map(({ name, value }) => `${name} = ${value === "" ? "''" : value}`),
    ),
    section("The other members:", server.others),
    renderPlan(server),
    section("Impact:", server.price?.sentences ?? []),
  ].join("");
}

/** Renders what changes, and what an operator has to know or do. */
function renderPlan({ changes, warnings, toDo, obstacles }: Plan): string {
  const byMember = [...Map.groupBy(changes, ({ member }) => member)].sort(([a], [b]) =>
    (a ?? "").localeCompare(b ?? ""),
  );
  return [
    ...byMember.map(([member, groupedChanges]) =>
      section(
        member === null ? "This changes:" : `This changes on ${member}:`,
        renderChangesByReason(groupedChanges),
      ),
    ),
    section("Warnings:", warnings),
    section("Left for you to do:", toDo),
    section("These problems block the takeover:", obstacles),
  ].join("");
}

/** Renders changes with the same reason together, followed by that reason. */
function renderChangesByReason(changes: Plan["changes"]): readonly string[] {
  return [...Map.groupBy(changes, ({ why }) => why)].flatMap(([why, groupedChanges]) => [
    ...groupedChanges.map(({ subject, before, after }) => `${subject}: ${before} -> ${after}`),
    `    (${why})`,
  ]);
}

function labelledList(title: string, items: readonly string[]): readonly string[] {
  return items.length === 0 ? [] : [`${title}: ${items.join(", ")}`];
}

function section(title: string, texts: readonly string[]): string {
  if (texts.length === 0) return "";
  return `\n${withoutControls(title)}\n${texts.map((text) => `  ${withoutControls(text)}\n`).join("")}`;
}
