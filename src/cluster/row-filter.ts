/**
 * PostgreSQL stores the condition of a published table in a form of its own: `total > 0` becomes `(total > 0)`, and `country = 'NL'`
 * becomes `(country = 'NL'::text)`.
 */

const CAST = /::[a-z_ ]+(?:\(\d+(?:,\d+)?\))?(?:\[\])?/g;
const PART = /('(?:[^']|'')*'|"(?:[^"]|"")*")/;

/** The same for two spellings that differ only in parentheses, spaces, casts and case. */
export function plainCondition(text: string): string {
  return text
    .split(PART)
    .map((part, at) =>
      at % 2 === 1
        ? part
        : part
            .toLowerCase()
            .replace(CAST, "")
            .replace(/[\s()]/g, ""),
    )
    .join("");
}
