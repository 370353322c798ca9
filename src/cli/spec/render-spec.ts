/** Renders the spec's versions and changes as text for the terminal. */
import type {
  SpecAppliedDocument,
  SpecBlameDocument,
  SpecChangeDocument,
  SpecHistoryDocument,
  SpecVersionDocument,
} from "../../api/spec/spec-documents.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";

export function renderHistory({ versions, generation, next, notices = [] }: SpecHistoryDocument): string {
  if (versions.length === 0) return `Spec version ${generation}; no earlier version is stored.\n`;
  const more = next === null ? "" : `\nFor older versions: --before ${next}\n`;
  return `${versions.map(renderVersion).join("\n")}${more}${renderLines(notices)}`;
}

function renderVersion(version: SpecVersionDocument) {
  const { generation, at, by, byName, reason, request, checksum, changes } = version;
  const why = reason === null ? "" : `  ${reason}`;
  const how = request === null ? "" : `  ${request}`;
  const head = `${generation}  ${at}  ${byName ?? by}${how}  ${checksum.slice(0, 12)}${why}`;
  return `${withoutControls(head)}\n${renderChanges(changes, "    ")}`;
}

const ABSENCES = { removed: "removed", undeclared: "no longer managed" } as const;

export function renderChanges(changes: readonly SpecChangeDocument[], indent: string): string {
  return changes
    .map(({ path, at, before, after, absence }) => {
      const place = at === null ? path : `${path}[${at}…]`;
      const result = absence === undefined ? textOf(after) : ABSENCES[absence];
      return `${withoutControls(`${indent}${place}: ${textOf(before)} -> ${result}`)}\n`;
    })
    .join("");
}

/** Renders what applying a spec has changed, or would change in a dry run. */
export function renderApplied({ generation, isDryRun, changes, notices }: SpecAppliedDocument): string {
  const notes = renderLines(notices);
  if (changes.length === 0) return `${notes}Nothing to change (spec version ${generation}).\n`;
  const result = isDryRun
    ? `This would change spec version ${generation}. Nothing was changed.`
    : `The spec is now at version ${generation}.`;
  return `${renderChanges(changes, "")}${notes}${result}\n`;
}

export function renderBlame({ values, untold }: SpecBlameDocument): string {
  const rows = values.map(({ path, value, generation, at, by, reason }) => [
    path,
    textOf(value),
    generation === null ? "-" : String(generation),
    at ?? "-",
    by ?? "-",
    reason ?? "",
  ]);
  const more = untold === 0 ? "" : `and ${untold} more: name a path to see them\n`;
  return `${renderTable(["path", "value", "version", "since", "by", "reason"], rows)}${more}`;
}

const TEXT_MAX = 80;

function textOf(value: unknown): string {
  if (value === null || value === undefined) return "-";
  const text = typeof value === "string" ? value : JSON.stringify(value);
  return text.length <= TEXT_MAX ? text : `${text.slice(0, TEXT_MAX)}…`;
}
