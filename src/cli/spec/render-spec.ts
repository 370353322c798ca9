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
  const reasonText = reason === null ? "" : `  ${reason}`;
  const requestText = request === null ? "" : `  ${request}`;
  const heading = `${generation}  ${at}  ${byName ?? by}${requestText}  ${checksum.slice(0, 12)}${reasonText}`;
  return `${withoutControls(heading)}\n${renderChanges(changes, "    ")}`;
}

const ABSENCE_TEXTS = { removed: "removed", undeclared: "no longer managed" } as const;

export function renderChanges(changes: readonly SpecChangeDocument[], indent: string): string {
  return changes
    .map(({ path, at, before, after, absence }) => {
      const location = at === null ? path : `${path}[${at}…]`;
      const result = absence === undefined ? formatValue(after) : ABSENCE_TEXTS[absence];
      // Two secrets look the same once they are masked.
      const note = result === formatValue(before) ? " (changed)" : "";
      return `${withoutControls(`${indent}${location}: ${formatValue(before)} -> ${result}${note}`)}\n`;
    })
    .join("");
}

/** Renders what applying a spec has changed, or would change in a dry run. */
export function renderApplied({ generation, isDryRun, changes, notices }: SpecAppliedDocument): string {
  const noticeText = renderLines(notices);
  if (changes.length === 0) return `${noticeText}Nothing to change (spec version ${generation}).\n`;
  const result = isDryRun
    ? `This would change spec version ${generation}. Nothing was changed.`
    : `The spec is now at version ${generation}.`;
  return `${renderChanges(changes, "")}${noticeText}${result}\n`;
}

export function renderBlame({ values, untold }: SpecBlameDocument): string {
  const rows = values.map(({ path, value, generation, at, by, reason }) => [
    path,
    truncate(formatValue(value)),
    generation === null ? "-" : String(generation),
    at ?? "-",
    by ?? "-",
    reason ?? "",
  ]);
  const more = untold === 0 ? "" : `and ${untold} more: name a path to see them\n`;
  return `${renderTable(["path", "value", "version", "since", "by", "reason"], rows)}${more}`;
}

function formatValue(value: unknown): string {
  if (value === null || value === undefined) return "-";
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** The limit for a value in a table, where a single long value would widen every row. */
const VALUE_LENGTH_MAX = 80;

function truncate(text: string): string {
  return text.length <= VALUE_LENGTH_MAX ? text : `${text.slice(0, VALUE_LENGTH_MAX)}…`;
}
