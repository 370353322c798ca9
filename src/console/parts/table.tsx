import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";

/** A column's heading, and the function that renders its cell for a row. */
export type Column<Row> = readonly [head: string, cell: (row: Row) => ComponentChildren];

interface Props<Row> {
  readonly rows: readonly Row[];
  /** The cells of the first column are the row headings. */
  readonly columns: readonly Column<Row>[];
  /** The content that is shown instead of the table if there are no rows. */
  readonly empty?: ComponentChildren;
}

const INITIAL_ROWS_MAX = 100;

/** On a narrow screen each row becomes a block, with the column headings as labels. */
export function Table<Row>({ rows, columns, empty }: Props<Row>) {
  const showsAllRows = useSignal(false);
  if (rows.length === 0) return empty === undefined ? null : <p class="quiet">{empty}</p>;
  const shownRows = showsAllRows.value ? rows : rows.slice(0, INITIAL_ROWS_MAX);
  return (
    <>
      <table class="list">
        <thead>
          <tr>
            {columns.map(([heading]) => (
              <th scope="col">{heading}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shownRows.map((row) => (
            <tr>
              {columns.map(([heading, cell], at) =>
                at === 0 ? (
                  <th scope="row">{cell(row)}</th>
                ) : (
                  <td data-head={heading}>
                    <div>{cell(row)}</div>
                  </td>
                ),
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {shownRows.length < rows.length && (
        <button type="button" class="button" onClick={() => (showsAllRows.value = true)}>
          Show all {rows.length}
        </button>
      )}
    </>
  );
}
