/** Shared by the commands for single rules of pg_hba.conf and single entries of pg_ident.conf. */
import { InvalidArgumentError } from "@commander-js/extra-typings";
import type { HbaDocument, HbaRuleAddition } from "../../api/hba/access-documents.ts";
import type { ApiClient, WriteOptions } from "../client/client.ts";
import { clientCommand, openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";

/** The rules, or the entries of the maps. */
export interface ItemList {
  /** What messages call an item. */
  readonly noun: string;
  /** The same with its article. */
  readonly one: string;
  readonly path: string;
  /** The first words of its commands. */
  readonly command: string;
  /** Why people move an item. */
  readonly whyOrder: string;
  /** The name of an item in examples. */
  readonly named: string;
}

/** Prints the result of a change, after waiting until it is in force. */
export type ShowChanged = (client: ApiClient, hba: HbaDocument, options: ChangeOptions) => Promise<void>;

interface ChangeOptions {
  readonly wait: boolean;
  readonly dryRun?: true | undefined;
  readonly output: "table" | "json" | "yaml";
}

export const HOW =
  "The PostgreSQL of each reachable member checks the whole list first: if one rejects it, nothing changes anywhere. Simultaneous changes by others are kept.";

/** The help for the argument that names an item. */
export function whichOf({ one }: ItemList): string {
  return `Identify it by its name, or by its number in 'guacamole hba show'. Numbers shift when ${one} is added or removed: --generation refuses the change if that happened.`;
}

/** The options of every change of a single item. */
export function changing(name: string) {
  return clientCommand(name)
    .option("--dry-run", "check the change on every member, and change nothing")
    .option(
      "--generation <number>",
      "refuse the change if somebody has changed the rules since this version",
      whole,
    )
    .option("--wait", "wait until every reachable member has applied it", true)
    .option("--no-wait", "return once the change is committed");
}

/** The same, with the options for the item's place. */
export function placing(name: string) {
  return changing(name)
    .option("--before <item>", "place it before this one, by name or number", reference)
    .option("--after <item>", "place it after this one", reference)
    .option("--at <number>", "place it at this number", whole);
}

/** `move` */
export function moveCommand(ports: CliPorts, show: ShowChanged, list: ItemList) {
  const { noun, one, command, whyOrder, named } = list;
  return placing("move")
    .summary(`move ${one}`)
    .description(`Moves ${one}: ${whyOrder}. ${whichOf(list)} ${HOW}`)
    .argument(`<${noun}>`, "its name or number", reference)
    .addHelpText(
      "after",
      `\nExamples:\n  ${command} move ${named} --at 1\n  ${command} move 5 --before ${named}`,
    )
    .action(async (item, options) => {
      const place = placeIn(options);
      if (Object.keys(place).length === 0) throw new CliError(EXIT.usage, "add --before, --after or --at");
      const client = await openClient(ports, options);
      const path = pathOf(list, item, options);
      await show(client, await client.patch<HbaDocument>(path, place, writing(ports, options)), options);
    });
}

/** `remove` */
export function removeCommand(ports: CliPorts, show: ShowChanged, list: ItemList) {
  const { noun, one, command, named } = list;
  return changing("remove")
    .summary(`remove ${one}`)
    .description(`Removes ${one}. ${whichOf(list)} ${HOW}`)
    .argument(`<${noun}>`, "its name or number", reference)
    .addHelpText(
      "after",
      `\nExamples:\n  ${command} remove ${named}\n  ${command} remove 3 --generation 12\n  ${command} remove 3 --dry-run`,
    )
    .action(async (item, options) => {
      const client = await openClient(ports, options);
      const path = pathOf(list, item, options);
      await show(client, await client.delete<HbaDocument>(path, writing(ports, options)), options);
    });
}

/** @param item null: the whole list. */
export function pathOf(
  { path }: ItemList,
  item: string | null,
  { dryRun }: Pick<ChangeOptions, "dryRun">,
): string {
  const whole = item === null ? path : `${path}/${encodeURIComponent(item)}`;
  return dryRun === true ? `${whole}?dryRun=true` : whole;
}

export function writing(
  ports: CliPorts,
  { generation }: { readonly generation?: number | undefined },
): WriteOptions {
  return {
    idempotencyKey: ports.newId(),
    ...(generation === undefined ? {} : { ifMatch: `"${generation}"` }),
  };
}

interface Place {
  readonly at?: number | undefined;
  readonly before?: string | undefined;
  readonly after?: string | undefined;
}

/** @throws {CliError} `usage` for more than one place. */
export function placeIn({ at, before, after }: Place): Pick<HbaRuleAddition, "at" | "before" | "after"> {
  if ([at, before, after].filter((each) => each !== undefined).length > 1)
    throw new CliError(EXIT.usage, "--before, --after and --at cannot be combined");
  return {
    ...(at === undefined ? {} : { at }),
    ...(before === undefined ? {} : { before: asReference(before) }),
    ...(after === undefined ? {} : { after: asReference(after) }),
  };
}

function asReference(text: string): string | number {
  return /^[0-9]/.test(text) ? Number(text) : text;
}

export function reference(text: string): string {
  if (!/^([a-z][a-z0-9_.-]{0,39}|[1-9]\d{0,4})$/.test(text))
    throw new InvalidArgumentError("Must be a name, or a number from 1.");
  return text;
}

function whole(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError("Must be a number from 1.");
  return Number(text);
}

/** @throws {CliError} `usage` if nothing would change. */
export function requireChange(change: object, help: string): void {
  if (Object.keys(change).length === 0)
    throw new CliError(EXIT.usage, "name something to change", `See '${help} --help'.`);
}
