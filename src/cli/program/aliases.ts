import type { CommandUnknownOpts } from "@commander-js/extra-typings";

/** Verbs that mean the same to users, so that nobody has to remember which one a group of commands has. */
const SYNONYMS = [
  ["list", "show"],
  ["drop", "remove"],
] as const;

/** In each group of commands that has only one verb of a pair, makes the other verb its alias. */
export function addVerbAliases({ commands }: CommandUnknownOpts): void {
  for (const pair of SYNONYMS) {
    const [present, ...others] = commands.filter((each) => pair.some((verb) => verb === each.name()));
    if (others.length === 0) present?.aliases(pair.filter((verb) => verb !== present.name()));
  }
  commands.forEach(addVerbAliases);
}
