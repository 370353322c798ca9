const PLACEHOLDER_NAME = "(nobody)";

/**
 * Checks whether `text`, a value of `synchronous_standby_names` that guacamole wrote, names this standby.
 * Like PostgreSQL, it ignores case.
 */
export function isNamedIn(text: string, name: string): boolean {
  return text.toLowerCase().includes(quoted(name.toLowerCase()));
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/**
 * Renders the value of `synchronous_standby_names`, such as `ANY 1 ("m2","m3")`. The value is empty if `k` is
 * 0.
 *
 * The names are sorted, so that equal sets of standbys give equal values.
 *
 * @see https://www.postgresql.org/docs/current/runtime-config-replication.html (`synchronous_standby_names`)
 */
export function renderSynchronousStandbyNames(k: number, names: readonly string[]): string {
  if (k === 0) return "";
  // PostgreSQL accepts no empty list. No member can have this placeholder's name, so commits wait.
  if (names.length === 0) return `ANY ${k} ("${PLACEHOLDER_NAME}")`;
  return `ANY ${k} (${[...names].sort().map(quoted).join(",")})`;
}
