/**
 * Compares the names in a command with the objects on the primary, so that a mistyped name is noticed before
 * the change is sent.
 */
import { didYouMean } from "../../base/nearest.ts";
import type { ObjectNames } from "../../cluster/roles/catalog.ts";
import { askToContinue } from "./confirm-consequences.ts";
import { CliError } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { renderLines } from "./render-table.ts";
import type { Client } from "./typed-client.ts";

/**
 * A name in a command, with the kind of its object. The first element decides what happens if no such object
 * exists:
 *
 * - `hint`: The command's result shows that anyway, so a message is printed only if a similar name exists.
 * - `tell`: The command has nothing to do for this name, and a message says so.
 * - `need`: The change would wait for the object, so a user on a terminal is asked.
 * - `change`: The command would create the object, so a user on a terminal is asked.
 */
export type NameToCheck = readonly [
  use: "hint" | "tell" | "need" | "change",
  kind: keyof ObjectNames,
  name: string,
];

/**
 * Builds the entries for the values of options that may be absent or repeated, all with the same use and
 * kind.
 */
export function namesToCheck(
  use: NameToCheck[0],
  kind: NameToCheck[1],
  ...names: (string | readonly string[] | undefined)[]
) {
  return names.flatMap((each) => each ?? []).map((name): NameToCheck => [use, kind, name]);
}

/**
 * Checks that the names exist on the primary. Where a user on a terminal would be asked, a script gets the
 * same text as a message and continues. Schemas and extensions are looked up in the first database among the
 * names.
 *
 * @returns whether the first name exists, or undefined if the primary does not report it.
 * @throws {CliError} `refused` if the user declines to continue.
 */
export async function checkNames(
  ports: CliPorts,
  client: Client,
  options: { readonly output: string; readonly yes?: true | undefined },
  ...checkedNames: readonly NameToCheck[]
): Promise<boolean | undefined> {
  const database = checkedNames.find(([, kind]) => kind === "database")?.[2];
  const { names } = await client.get("/v1/access/names", { query: { database } }).catch((error: unknown) => {
    // A refusal is ignored, because the command's own request will report it.
    if (error instanceof CliError && error.problem !== null) return { names: null };
    throw error;
  });
  const findings = checkedNames.flatMap(([use, kind, name]) => {
    if (names === null && use === "change")
      return {
        use,
        text: `The primary does not say whether the ${kind} '${name}' exists. If not, this creates it.`,
      };
    const existingNames = names?.[kind];
    // In privileges, `public` stands for every role.
    if (existingNames === undefined || existingNames.includes(name) || (kind === "role" && name === "public"))
      return [];
    const suggestion = didYouMean(name, existingNames);
    const effect = use === "change" ? ", so this creates it" : "";
    return use === "hint" && suggestion === ""
      ? []
      : { use, text: `There is no ${kind} '${name}'${effect}.${suggestion}` };
  });
  const message = renderLines([...new Set(findings.map(({ text }) => text))]);
  const needsConfirmation = findings.some(({ use }) => use === "need" || use === "change");
  if (needsConfirmation && options.yes !== true && ports.terminal.isInteractive)
    await askToContinue(ports, message.trimEnd());
  // With JSON output the message is held back until the command succeeds, because after a refusal standard
  // error must contain only the JSON document.
  else if (options.output === "json") ports.printOnSuccess?.(message);
  else ports.terminal.err(message);
  return checkedNames[0] && names?.[checkedNames[0][1]]?.includes(checkedNames[0][2]);
}
