/** Quotes names and values that come from outside, so that they cannot be interpreted as SQL. */

import { sqlName } from "../base/sql-name.ts";

/** Quotes an SQL identifier. */
export const quoteSqlIdentifier = sqlName;

/** Quotes a string literal. The `E'…'` form works with every value of `standard_conforming_strings`. */
export function quoteSqlLiteral(text: string): string {
  return `E'${text.replaceAll("\\", "\\\\").replaceAll("'", "''")}'`;
}
