/** Compares the names in a command with those on the primary, so that a mistyped one is noticed before anything is sent. */
import { didYouMean } from "../../base/nearest.ts";
import type { ObjectNames } from "../../cluster/roles/catalog.ts";
import { askIfMeant } from "./ask-of-ends.ts";
import { CliError } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { renderLines } from "./render-table.ts";
import type { Client } from "./typed-client.ts";

/**
 * A name in a command. Its use decides what happens if it is unknown:
 *
 * - `hint`: the result says so anyway, and only a similar name is worth a word.
 * - `tell`: the command has nothing to do for it, and says so.
 * - `need`: the change would wait for it, so a terminal is asked.
 * - `change`: the command would create it, so a terminal is asked.
 */
export type Named = readonly [
  use: "hint" | "tell" | "need" | "change",
  kind: keyof ObjectNames,
  name: string,
];

/** The names of optional options, with one use and kind. */
export function named(use: Named[0], kind: Named[1], ...names: (string | readonly string[] | undefined)[]) {
  return names.flatMap((each) => each ?? []).map((name): Named => [use, kind, name]);
}

/**
 * A script is told what a terminal is asked, and goes on. Schemas and extensions are looked for in the database that `all` names.
 *
 * @returns whether the first one exists. Undefined: the primary does not say.
 * @throws {CliError} `refused` if the answer is no.
 */
export async function checkNames(
  ports: CliPorts,
  client: Client,
  options: { readonly output: string; readonly yes?: true | undefined },
  ...all: readonly Named[]
): Promise<boolean | undefined> {
  const database = all.find(([, kind]) => kind === "database")?.[2];
  const { names } = await client.get("/v1/access/names", { query: { database } }).catch((error: unknown) => {
    // An earlier release lacks the route. Any other refusal is for the command's own request to report.
    if (error instanceof CliError && error.problem !== null) return { names: null };
    throw error;
  });
  const found = all.flatMap(([use, kind, name]) => {
    if (names === null && use === "change")
      return {
        use,
        text: `The primary does not say whether the ${kind} '${name}' exists. If not, this creates it.`,
      };
    const known = names?.[kind];
    // In privileges, `public` stands for every role.
    if (known === undefined || known.includes(name) || (kind === "role" && name === "public")) return [];
    const similar = didYouMean(name, known);
    const effect = use === "change" ? ", so this creates it" : "";
    return use === "hint" && similar === ""
      ? []
      : { use, text: `There is no ${kind} '${name}'${effect}.${similar}` };
  });
  const words = renderLines([...new Set(found.map(({ text }) => text))]);
  const isDoubtful = found.some(({ use }) => use === "need" || use === "change");
  if (isDoubtful && options.yes !== true && ports.terminal.isInteractive)
    await askIfMeant(ports, words.trimEnd());
  // After a refusal, standard error must have nothing but the JSON document.
  else if (options.output === "json") ports.tellOnSuccess?.(words);
  else ports.terminal.err(words);
  return all[0] && names?.[all[0][1]]?.includes(all[0][2]);
}
