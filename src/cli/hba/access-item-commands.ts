/** The parts that the commands for single `pg_hba.conf` rules and single `pg_ident.conf` entries share. */

import { InvalidArgumentError } from "@commander-js/extra-typings";
import type { HbaDocument } from "../../api/hba/access-documents.ts";
import { clientCommand, openClient } from "../client/client-command.ts";
import { YES_TO_POOLER_LOCKOUT } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { areAllFieldsUndefined } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, withWaitOptions } from "../client/wait.ts";
import { awaitAndShowRules, type ChangeOptions } from "./show-rules.ts";

/** The words and API calls for one of the two lists: the rules, or the map entries. */
export interface ItemList {
  /** The word for an item in help texts. */
  readonly noun: string;
  /** The word for an item with its indefinite article, such as "an entry". */
  readonly nounWithArticle: string;
  readonly move: (
    client: Client,
    item: string,
    options: ChangeOptions,
    body: ReturnType<typeof requestedPositionOf>,
  ) => Promise<HbaDocument>;
  readonly remove: (client: Client, item: string, options: ChangeOptions) => Promise<HbaDocument>;
  /** The words with which the list's commands start, such as `guacamole hba map`. */
  readonly command: string;
  /** A phrase for the help text on what the order of the items means. */
  readonly orderHelp: string;
  /** An item name to use in the examples. */
  readonly named: string;
}

export const VALIDATION_HELP =
  "PostgreSQL on each reachable member validates the whole list first; if one rejects it, nothing changes anywhere. Concurrent changes by others are kept.";

/** Returns the help text on how to identify an item. */
export function itemReferenceHelp({ nounWithArticle }: ItemList): string {
  return `Identify it by its name, or by its number in 'guacamole hba show'. Numbers shift when ${nounWithArticle} is added or removed: --generation refuses the change if that happened.`;
}

/** Creates a command with the options that every change of a single item has. */
export function itemChangeCommand(name: string) {
  const command = clientCommand(name)
    .option("--dry-run", "validate the change on every member, and change nothing")
    .option(
      "--generation <number>",
      "refuse the change if the rules have changed since this version",
      parsePositiveInteger,
    )
    .option(...YES_TO_POOLER_LOCKOUT);
  return withWaitOptions(command, "every reachable member has applied it", CHANGE_IS_COMMITTED);
}

/** Creates a command like `itemChangeCommand`, with additional options for the item's position. */
export function itemPositionCommand(name: string) {
  return itemChangeCommand(name)
    .option("--before <item>", "place it before this one, by name or number", parseItemReference)
    .option("--after <item>", "place it after this one", parseItemReference)
    .option("--at <number>", "place it at this number", parsePositiveInteger);
}

/** Builds the subcommand `move` for a list. */
export function moveCommand(ports: CliPorts, list: ItemList) {
  const { noun, nounWithArticle, command, orderHelp, named: exampleName } = list;
  return itemPositionCommand("move")
    .summary(`move ${nounWithArticle}`)
    .description(`Moves ${nounWithArticle}: ${orderHelp}. ${itemReferenceHelp(list)} ${VALIDATION_HELP}`)
    .argument(`<${noun}>`, "its name or number", parseItemReference)
    .addHelpText(
      "after",
      `\nExamples:\n  ${command} move ${exampleName} --at 1\n  ${command} move 5 --before ${exampleName}`,
    )
    .action(async (item, options) => {
      const position = requestedPositionOf(options);
      if (areAllFieldsUndefined(position))
        throw new CliError(EXIT.usage, "give the new position with --before, --after or --at");
      const client = await openClient(ports, options);
      await awaitAndShowRules(ports, client, await list.move(client, item, options, position), options);
    });
}

/** Builds the subcommand `remove` for a list. */
export function removeCommand(ports: CliPorts, list: ItemList) {
  const { noun, nounWithArticle, command, named: exampleName } = list;
  return itemChangeCommand("remove")
    .summary(`remove ${nounWithArticle}`)
    .description(`Removes ${nounWithArticle}. ${itemReferenceHelp(list)} ${VALIDATION_HELP}`)
    .argument(`<${noun}>`, "its name or number", parseItemReference)
    .addHelpText(
      "after",
      `\nExamples:\n  ${command} remove ${exampleName}\n  ${command} remove 3 --generation 12\n  ${command} remove 3 --dry-run`,
    )
    .action(async (item, options) => {
      const client = await openClient(ports, options);
      await awaitAndShowRules(ports, client, await list.remove(client, item, options), options);
    });
}

/** Converts `--dry-run` and `--generation` into the options of an API request. */
export function requestOptionsOf({ dryRun, generation }: ChangeOptions) {
  return { query: { dryRun }, ifMatch: generation };
}

interface PositionOptions {
  readonly at?: number | undefined;
  readonly before?: string | undefined;
  readonly after?: string | undefined;
}

/**
 * Returns the position that `--at`, `--before` or `--after` gives.
 * @throws {CliError} `usage` if more than one of them is given.
 */
export function requestedPositionOf({ at, before, after }: PositionOptions) {
  if ([at, before, after].filter((each) => each !== undefined).length > 1)
    throw new CliError(EXIT.usage, "--before, --after and --at cannot be combined");
  return { at, before: before && toNameOrNumber(before), after: after && toNameOrNumber(after) };
}

function toNameOrNumber(text: string): string | number {
  return /^[0-9]/.test(text) ? Number(text) : text;
}

export function parseItemReference(text: string): string {
  if (!/^([a-z][a-z0-9_.-]{0,39}|[1-9]\d{0,4})$/.test(text))
    throw new InvalidArgumentError("Must be a name, or a number from 1.");
  return text;
}

function parsePositiveInteger(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError("Must be a number from 1.");
  return Number(text);
}
