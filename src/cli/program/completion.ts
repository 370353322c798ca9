/** A command, with everything that a shell can complete after it. */
export interface CompletionCommand {
  /** The command's words: `""` for the program itself, or for example `member add` for a subcommand. */
  readonly path: string;
  /** The names of the command's subcommands and long options. */
  readonly words: readonly string[];
  /**
   * The possible values of each option, keyed by the option's name. The key `""` holds the values of the
   * command's arguments.
   */
  readonly values: ReadonlyMap<string, CompletionValues>;
}

/**
 * The values that can be completed: either a fixed list, or a kind of name that is fetched from the cluster.
 */
export type CompletionValues =
  { readonly choices: readonly string[] } | { readonly kind: string; readonly suffix?: string };

export type Shell = "bash" | "zsh" | "fish";

/** Renders the completion script for a shell. */
export function renderCompletion(shell: Shell, commands: readonly CompletionCommand[]): string {
  if (shell === "fish") return renderFish(commands);
  const bash = renderBash(commands);
  return shell === "bash" ? bash : `#compdef guacamole\nautoload -U +X bashcompinit && bashcompinit\n${bash}`;
}

function renderBash(commands: readonly CompletionCommand[]): string {
  const cases = commands.map(({ path, words }) => `    "${path}") words="${words.join(" ")}" ;;`);
  const knownPaths = commands.filter(({ path }) => path !== "").map(({ path }) => `"${path}"`);
  const values = commands.flatMap((command) =>
    [...command.values].map(([option, value]) => {
      const words =
        "choices" in value ? `"${value.choices.join(" ")} "` : `"$(_guacamole_names ${value.kind})"`;
      const suffix = "suffix" in value && value.suffix !== undefined ? `; suffix="${value.suffix}"` : "";
      return `    "${command.path} ${option}") values=${words}${suffix} ;;`;
    }),
  );
  return `_guacamole_names() {
  "\${COMP_WORDS[0]}" complete "$1" 2>/dev/null
}
_guacamole() {
  local current="\${COMP_WORDS[COMP_CWORD]}" previous="\${COMP_WORDS[COMP_CWORD-1]}"
  local path="" next word words="" values="" suffix=""
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    next="\${path:+$path }$word"
    case "$next" in
      ${knownPaths.join("|")}) path="$next" ;;
    esac
  done
  case "$path" in
${cases.join("\n")}
  esac
  case "$previous" in
    --*|-?) ;;
    *) previous="" ;;
  esac
  # After an option that takes no value stands what the command itself takes.
  if [[ "$current" != -* ]]; then
    _guacamole_values "$path $previous"
    [[ -z "$values" && -n "$previous" ]] && _guacamole_values "$path "
    [[ -n "$values" ]] && words="$values"
  fi
  [[ -n "$suffix" ]] && compopt -o nospace 2>/dev/null
  COMPREPLY=($(compgen -S "$suffix" -W "$words" -- "$current"))
}
_guacamole_values() {
  case "$1" in
${values.join("\n")}
  esac
}
complete -o default -F _guacamole guacamole
`;
}

function renderFish(commands: readonly CompletionCommand[]): string {
  const lines = commands.flatMap(({ path, words, values }) => {
    const pathWords = path.split(" ").filter((each) => each !== "");
    const condition =
      pathWords.length === 0
        ? "__fish_use_subcommand"
        : pathWords.map((each) => `__fish_seen_subcommand_from ${each}`).join("; and ");
    const valueFlags = (name: string) => {
      const value = values.get(name);
      if (value === undefined) return "";
      return "choices" in value
        ? ` -x -a '${value.choices.join(" ")}'`
        : ` -x -a '(guacamole complete ${value.kind} 2>/dev/null)'`;
    };
    const argumentLines = values.has("") ? [`complete -c guacamole -n '${condition}'${valueFlags("")}`] : [];
    return [
      ...argumentLines,
      ...words.map((word) =>
        word.startsWith("--")
          ? `complete -c guacamole -n '${condition}' -l ${word.slice(2)}${valueFlags(word)}`
          : `complete -c guacamole -n '${condition}' -f -a ${word}`,
      ),
    ];
  });
  return `${lines.join("\n")}\n`;
}
