/**
 * Substitutes a path for `%p` in an operator's shell command. The placeholder may be in single quotes, in
 * double quotes, or unquoted.
 */

/**
 * Replaces `%p` with the path, quoted as its position in the command requires.
 * @param isMeant returns whether the `%p` at an offset is replaced.
 */
export function withPath(
  command: string,
  path: string,
  isMeant: (at: number) => boolean = () => true,
): string {
  let quote = "";
  return command.replace(/%p|["']|\\[^%']|\\'/gs, (token, at: number) => {
    if (token === "%p") return isMeant(at) ? quoted(path, quote) : token;
    // Between single quotes a backslash is an ordinary character.
    const mark = token === "\\'" && quote === "'" ? "'" : token;
    if (mark === quote) quote = "";
    else if (quote === "" && (mark === "'" || mark === '"')) quote = mark;
    return token;
  });
}

function quoted(path: string, quote: string): string {
  // A plain path is left unquoted, which is also correct inside a nested command, as after `sh -c` or `ssh`.
  if (/^[\w./%-]+$/.test(path)) return path;
  if (quote === '"') return path.replace(/["$`\\]/g, "\\$&");
  const inside = path.replaceAll("'", "'\\''");
  return quote === "'" ? inside : `'${inside}'`;
}
