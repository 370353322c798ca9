/** Generates the manual pages from the executable's help output and from docs/reference/configuration.md. */

/**
 * Renders guacamole(1), which contains the help of every command.
 * @param runGuacamole runs the guacamole executable with the given arguments, and returns its output.
 */
export function commandsPage(runGuacamole: (...args: readonly string[]) => string): string {
  const helpOf = (path: readonly string[]): string => {
    const help = runGuacamole(...path, "--help");
    const title = ["guacamole", ...path].join(" ");
    const commands = path.length === 0 ? [] : commandsIn(help);
    return [
      `.SS ${escapeForTroff(title)}`,
      preformatted(help),
      ...commands.map((name) => helpOf([...path, name])),
    ].join("\n");
  };
  const programHelp = runGuacamole("--help");
  return `.TH GUACAMOLE 1
.SH NAME
guacamole \\- high availability for PostgreSQL
.SH DESCRIPTION
${preformatted(programHelp)}
.SH COMMANDS
${commandsIn(programHelp)
  .map((name) => helpOf([name]))
  .join("\n")}
.SH FILES
.TP
.I /etc/guacamole/guacamole.toml
The configuration of this host.
.TP
.I /usr/share/doc/guacamole/docs/
The manual, whose pages messages cite as docs/...
.SH SEE ALSO
.BR guacamole.toml (5)
`;
}

/** Renders guacamole.toml(5) from the Markdown reference of the configuration. */
export function configurationPage(markdown: string): string {
  const lines = markdown.split("\n").slice(1).flatMap(renderLine);
  return `.TH GUACAMOLE.TOML 5
.SH NAME
guacamole.toml \\- the configuration of a host
.SH DESCRIPTION
${lines.join("\n")}
.SH SEE ALSO
.BR guacamole (1)
`;
}

/**
 * Returns the subcommands that a help text lists. Their names are indented by two spaces, and follow the
 * heading `Commands:`.
 */
function commandsIn(help: string): readonly string[] {
  const [, commandSection = ""] = help.split(/^Commands:.*$/m);
  const names = [...commandSection.matchAll(/^ {2}([a-z][a-z-]*)\b.* {2}\S/gm)].map(([, name = ""]) => name);
  // Examples may follow the list of commands, and their lines start with `guacamole`.
  return [...new Set(names)].filter((name) => name !== "help" && name !== "guacamole");
}

function renderLine(line: string): readonly string[] {
  const heading = /^##+ (.*)/.exec(line)?.[1];
  if (heading !== undefined) return [`.SH ${stripMarkdown(heading)}`];
  if (line.startsWith("```")) return [line === "```" ? ".fi" : ".nf"];
  if (line.startsWith("- ")) return [".IP \\(bu 2", stripMarkdown(line.slice(2))];
  if (!line.startsWith("|")) return [line === "" ? ".PP" : stripMarkdown(line.replace(/^ {2}(?=\S)/, ""))];
  const [key = "", ...cells] = line.slice(2, -2).split(" | ");
  if (/^-+$/.test(key) || key === "key") return [];
  return [".TP", `.B ${stripMarkdown(key)}`, stripMarkdown(cells.join(". "))];
}

/** Removes Markdown's link, code and bold syntax, and escapes the remaining text for troff. */
function stripMarkdown(text: string): string {
  return escapeForTroff(text.replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1").replaceAll(/`|\*\*/g, ""));
}

function preformatted(text: string): string {
  return `.nf\n${text.trimEnd().split("\n").map(escapeForTroff).join("\n")}\n.fi`;
}

/** Escapes one line for troff, which would treat a leading dot or apostrophe as a formatting request. */
function escapeForTroff(text: string): string {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^(?=[.'])/, "\\&");
}
