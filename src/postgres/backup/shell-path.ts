/**
 * Substitutes a path for `%p` in an operator's shell command. The placeholder may be in single quotes, in
 * double quotes, or unquoted.
 */

/**
 * Replaces `%p` with the path, quoted as its position in the command requires.
 * @param shouldReplace returns whether the `%p` at an offset is replaced.
 */
export function substitutePathPlaceholder(
  command: string,
  path: string,
  shouldReplace: (at: number) => boolean = () => true,
): string {
  let openQuote = "";
  return command.replace(/%p|["']|\\[^%']|\\'/gs, (token, at: number) => {
    if (token === "%p") return shouldReplace(at) ? quoted(path, openQuote) : token;
    // Between single quotes a backslash is an ordinary character.
    const effectiveToken = token === "\\'" && openQuote === "'" ? "'" : token;
    if (effectiveToken === openQuote) openQuote = "";
    else if (openQuote === "" && (effectiveToken === "'" || effectiveToken === '"'))
      openQuote = effectiveToken;
    return token;
  });
}

function quoted(path: string, openQuote: string): string {
  // A plain path is left unquoted, which is also correct inside a nested command, as after `sh -c` or `ssh`.
  if (/^[\w./%-]+$/.test(path)) return path;
  if (openQuote === '"') return path.replace(/["$`\\]/g, "\\$&");
  const escapedPath = path.replaceAll("'", "'\\''");
  return openQuote === "'" ? escapedPath : `'${escapedPath}'`;
}
