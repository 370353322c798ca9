/** Lists at most `countMax` of the names, and says how many are left out, as in `a, b and 3 more`. */
export function formatFirstNames(names: readonly string[], countMax: number): string {
  const more = names.length > countMax ? ` and ${names.length - countMax} more` : "";
  return `${names.slice(0, countMax).join(", ")}${more}`;
}
