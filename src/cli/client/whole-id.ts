import { CliError, EXIT } from "./exit-code.ts";

/**
 * The id that starts with the typed text. An operation wins over its steps, whose ids begin with its own: a restart over its switchover.
 *
 * @param where the command that lists the ids.
 * @throws {CliError} for none, and for more than one.
 */
export function wholeId(typed: string, ids: readonly string[], where: string): string {
  if (ids.includes(typed)) return typed;
  const found = ids.filter((id) => id.startsWith(typed));
  const meant = found.filter((id) => !found.some((other) => id.startsWith(`${other}-`)));
  const [only] = meant;
  if (meant.length === 1 && only !== undefined) return only;
  const what = meant.length === 0 ? "No id begins" : `${meant.length} ids begin`;
  throw new CliError(EXIT.refused, `${what} with '${typed}'.`, `See '${where}'.`);
}
