const NOBODY = "(nobody)";

/** Whether `text`, which guacamole wrote, names this standby. PostgreSQL ignores case. */
export function isNamedIn(text: string, name: string): boolean {
  return text.toLowerCase().includes(quoted(name.toLowerCase()));
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/**
 * The text of `synchronous_standby_names` for a cohort: `ANY 1 ("m2","m3")`. Empty for k = 0.
 *
 * Names are sorted, so that equal cohorts have equal texts.
 *
 * @see https://www.postgresql.org/docs/current/runtime-config-replication.html (`synchronous_standby_names`)
 */
export function renderSynchronousStandbyNames(k: number, names: readonly string[]): string {
  if (k === 0) return "";
  // PostgreSQL accepts no empty list. No member can have this name, so commits wait.
  if (names.length === 0) return `ANY ${k} ("${NOBODY}")`;
  return `ANY ${k} (${[...names].sort().map(quoted).join(",")})`;
}
