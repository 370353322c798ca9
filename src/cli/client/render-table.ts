/**
 * Renders a table without borders, which `awk` can read, too. The text ends with a line break, and no line
 * has trailing spaces.
 */
export function renderTable(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [headers.map((each) => each.toUpperCase()), ...rows.map((row) => row.map(withoutControls))];
  const widths: number[] = [];
  for (const cells of lines)
    for (const [column, cell] of cells.entries())
      widths[column] = Math.max(widths[column] ?? 1, Bun.stringWidth(cell));
  const pad = (cell: string, column: number) =>
    cell + " ".repeat((widths[column] ?? 0) - Bun.stringWidth(cell));
  return lines.map((cells) => `${cells.map(pad).join("  ").trimEnd()}\n`).join("");
}

/** A table column, which may be omitted if the terminal is too narrow. */
export interface Column<Row> {
  readonly head: string;
  readonly text: (row: Row) => string;
  /** Columns are omitted in descending order of this number. If absent, the column is never omitted. */
  readonly omitRank?: number;
}

/**
 * Renders a table, and omits columns until the table fits the width or no further column may be omitted. A
 * note below the table names the omitted columns.
 *
 * @param widthMax the terminal's width in columns. Null means no limit, for files and programs.
 * @param howToSeeAll the command or option that shows all columns. It completes the sentence "To see them: …".
 */
export function renderFittingTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  widthMax: number | null,
  howToSeeAll: string,
): string {
  let visibleColumns = columns;
  const render = () =>
    renderTable(
      visibleColumns.map(({ head }) => head),
      rows.map((row) => visibleColumns.map(({ text }) => text(row))),
    );
  let table = render();
  while (widthMax !== null && widthOf(table) > widthMax) {
    const [columnToOmit] = visibleColumns
      .filter(({ omitRank }) => omitRank !== undefined)
      .toSorted((a, b) => (b.omitRank ?? 0) - (a.omitRank ?? 0));
    if (columnToOmit === undefined) break;
    visibleColumns = visibleColumns.filter((column) => column !== columnToOmit);
    table = render();
  }
  const omittedHeaders = columns.filter((column) => !visibleColumns.includes(column)).map(({ head }) => head);
  if (omittedHeaders.length === 0) return table;
  return `${table}\nThe terminal is too narrow for: ${omittedHeaders.join(", ")}.\nTo see them: ${howToSeeAll}.\n`;
}

/** Returns the width of the longest line, in terminal columns. */
export function widthOf(table: string): number {
  return Math.max(...table.split("\n").map((line) => Bun.stringWidth(line)));
}

/** Renders lines that contain text from a server: each without control characters, and with a line break. */
export function renderLines(lines: readonly string[]): string {
  return lines.map((line) => `${withoutControls(line)}\n`).join("");
}

/** Replaces control characters by spaces, because text from a server must not control the terminal. */
export function withoutControls(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what it removes.
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, " ");
}
