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

const ROWS_AT_FIRST = 100;

/** On a narrow screen each row becomes a block, with the column headings as labels. */
export function Table<Row>({ rows, columns, empty }: Props<Row>) {
  const isWhole = useSignal(false);
  if (rows.length === 0) return empty === undefined ? null : <p class="quiet">{empty}</p>;
  const shown = isWhole.value ? rows : rows.slice(0, ROWS_AT_FIRST);
  return (
    <>
      <table class="list">
        <thead>
          <tr>
            {columns.map(([head]) => (
              <th scope="col">{head}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr>
              {columns.map(([head, cell], at) =>
                at === 0 ? (
                  <th scope="row">{cell(row)}</th>
                ) : (
                  <td data-head={head}>
                    <div>{cell(row)}</div>
                  </td>
                ),
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {shown.length < rows.length && (
        <button type="button" class="button" onClick={() => (isWhole.value = true)}>
          Show all {rows.length}
        </button>
      )}
    </>
  );
}
