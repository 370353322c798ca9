import { CliError, EXIT } from "./exit-code.ts";

/**
 * Expands a prefix to the one id that starts with it. An operation is preferred to its steps, whose ids start
 * with the operation's id: a restart is preferred to its switchover.
 *
 * @param where the command that lists the ids.
 * @throws {CliError} if no id matches, or more than one.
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
