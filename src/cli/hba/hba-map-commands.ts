import { Command } from "@commander-js/extra-typings";
import type { IdentMapAddition, IdentMapChange } from "../../api/hba/access-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import type { IdentMap } from "../../cluster/hba/hba-rule.ts";
import { parseIdent } from "../../cluster/hba/hba-text.ts";
import { openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { emptyAsNull, requireChange } from "../client/typed-values.ts";
import {
  type ItemList,
  itemChangeCommand,
  itemPositionCommand,
  itemReferenceHelp,
  moveCommand,
  parseItemReference,
  removeCommand,
  requestedPositionOf,
  requestOptionsOf,
  VALIDATION_HELP,
} from "./access-item-commands.ts";
import { awaitAndShowRules } from "./show-rules.ts";

const PATH = "/v1/access/hba/ident-maps";
const ENTRY_PATH = `${PATH}/:entry` as const;

const MAP_ENTRY_LIST: ItemList = {
  noun: "entry",
  nounWithArticle: "an entry",
  move: (client, entry, options, body) =>
    client.patch(ENTRY_PATH, { ...requestOptionsOf(options), params: { entry }, body }),
  remove: (client, entry, options) =>
    client.delete(ENTRY_PATH, { ...requestOptionsOf(options), params: { entry } }),
  command: "guacamole hba map",
  orderHelp: "the order has no effect on connections",
  named: "staff",
};

const ENTRY_SYNTAX_HELP = `An entry is a line of pg_ident.conf: the map (rules name it as map=krb), the system user, and the role. A system user that begins with a slash is a regular expression, and \\1 is its first group: put quotes around both.`;

/** Builds the command `guacamole hba map`. */
export function hbaMapCommand(ports: CliPorts) {
  return new Command("map")
    .summary("manage the user name maps of pg_ident.conf")
    .description(
      "Changes which system users may connect as which role, for rules with the option 'map'. 'guacamole hba show' lists the entries.",
    )
    .addCommand(addCommand(ports))
    .addCommand(changeCommand(ports))
    .addCommand(moveCommand(ports, MAP_ENTRY_LIST))
    .addCommand(removeCommand(ports, MAP_ENTRY_LIST));
}

function addCommand(ports: CliPorts) {
  return itemPositionCommand("add")
    .summary("add an entry")
    .description(
      `Adds an entry to a map. A map exists as long as it has entries. ${ENTRY_SYNTAX_HELP} ${VALIDATION_HELP}`,
    )
    .argument("<entry...>", "the line")
    .option("--name <name>", "a name for later changes")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba map add krb ann@EXAMPLE.COM ann\n  guacamole hba map add krb '/^(.*)@EXAMPLE\\.COM$' '\\1' --name staff",
    )
    .action(async (words, options) => {
      const body: RequestValue<IdentMapAddition> = {
        ...parseEntryArguments(words),
        name: options.name,
        ...requestedPositionOf(options),
      };
      const client = await openClient(ports, options);
      await awaitAndShowRules(
        ports,
        client,
        await client.post(PATH, { ...requestOptionsOf(options), body }),
        options,
      );
    });
}

function changeCommand(ports: CliPorts) {
  return itemChangeCommand("change")
    .summary("change an entry")
    .description(
      `Changes an entry: its line, its name, or both. ${ENTRY_SYNTAX_HELP} ${itemReferenceHelp(MAP_ENTRY_LIST)} ${VALIDATION_HELP}`,
    )
    .argument("<entry>", "its name or number", parseItemReference)
    .argument("[line...]", "the new line")
    .option("--name <name>", "the new name; '' removes it")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba map change staff krb '/^(.*)@EXAMPLE\\.ORG$' '\\1'\n  guacamole hba map change 2 --name ann --generation 12",
    )
    .action(async (entry, words, options) => {
      const body: RequestValue<IdentMapChange> = {
        ...(words.length === 0 ? {} : parseEntryArguments(words)),
        name: emptyAsNull(options.name),
      };
      requireChange(body, "See 'guacamole hba map change --help'.");
      const client = await openClient(ports, options);
      const hba = await client.patch(ENTRY_PATH, { ...requestOptionsOf(options), params: { entry }, body });
      await awaitAndShowRules(ports, client, hba, options);
    });
}

/**
 * Parses command-line words as one line of `pg_ident.conf`.
 * @throws {CliError} `usage` unless the words are exactly one valid line.
 */
function parseEntryArguments(words: readonly string[]): IdentMap {
  const parsed = parseIdent(words.join(" "));
  if (!parsed.ok) throw new CliError(EXIT.usage, parsed.error.map(({ message }) => message).join("; "));
  const [entry] = parsed.value;
  if (entry === undefined || parsed.value.length > 1)
    throw new CliError(EXIT.usage, "give exactly one line of pg_ident.conf");
  return entry;
}
