import { Command } from "@commander-js/extra-typings";
import type { HbaDocument, IdentMapAddition, IdentMapChange } from "../../api/hba/access-documents.ts";
import type { IdentMap } from "../../cluster/hba/hba-rule.ts";
import { parseIdent } from "../../cluster/hba/hba-text.ts";
import { openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import {
  changing,
  HOW,
  type ItemList,
  moveCommand,
  pathOf,
  placeIn,
  placing,
  reference,
  removeCommand,
  requireChange,
  type ShowChanged,
  whichOf,
  writing,
} from "./access-item-commands.ts";

const ENTRIES: ItemList = {
  noun: "entry",
  one: "an entry",
  path: "/v1/access/hba/ident-maps",
  command: "guacamole hba map",
  whyOrder: "the order has no effect on connections",
  named: "staff",
};

const LINE = `An entry is a line of pg_ident.conf: the map (rules name it as map=krb), the system user, and the role. A system user that begins with a slash is a regular expression, and \\1 is its first group: put quotes around both.`;

/** `guacamole hba map` */
export function hbaMapCommand(ports: CliPorts, show: ShowChanged) {
  return new Command("map")
    .summary("change single entries of pg_ident.conf")
    .description(
      "Changes which system users may connect as which role, for rules with the option 'map'. 'guacamole hba show' lists the entries.",
    )
    .addCommand(addCommand(ports, show))
    .addCommand(changeCommand(ports, show))
    .addCommand(moveCommand(ports, show, ENTRIES))
    .addCommand(removeCommand(ports, show, ENTRIES));
}

function addCommand(ports: CliPorts, show: ShowChanged) {
  return placing("add")
    .summary("add an entry")
    .description(`Adds an entry to a map. A map exists as long as it has entries. ${LINE} ${HOW}`)
    .argument("<entry...>", "the line")
    .option("--name <name>", "a name for later changes")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba map add krb ann@EXAMPLE.COM ann\n  guacamole hba map add krb '/^(.*)@EXAMPLE\\.COM$' '\\1' --name staff",
    )
    .action(async (words, options) => {
      const { name } = options;
      const body: IdentMapAddition = {
        ...entryIn(words),
        ...(name === undefined ? {} : { name }),
        ...placeIn(options),
      };
      const client = await openClient(ports, options);
      const path = pathOf(ENTRIES, null, options);
      await show(client, await client.post<HbaDocument>(path, body, writing(ports, options)), options);
    });
}

function changeCommand(ports: CliPorts, show: ShowChanged) {
  return changing("change")
    .summary("change an entry")
    .description(`Changes an entry: its line, its name, or both. ${LINE} ${whichOf(ENTRIES)} ${HOW}`)
    .argument("<entry>", "its name or number", reference)
    .argument("[line...]", "the new line")
    .option("--name <name>", "the new name; '' removes it")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba map change staff krb '/^(.*)@EXAMPLE\\.ORG$' '\\1'\n  guacamole hba map change 2 --name ann --generation 12",
    )
    .action(async (entry, words, options) => {
      const { name } = options;
      const body: IdentMapChange = {
        ...(words.length === 0 ? {} : entryIn(words)),
        ...(name === undefined ? {} : { name: name === "" ? null : name }),
      };
      requireChange(body, "guacamole hba map change");
      const client = await openClient(ports, options);
      const path = pathOf(ENTRIES, entry, options);
      await show(client, await client.patch<HbaDocument>(path, body, writing(ports, options)), options);
    });
}

/** @throws {CliError} `usage` unless the words are one valid line. */
function entryIn(words: readonly string[]): IdentMap {
  const parsed = parseIdent(words.join(" "));
  if (!parsed.ok) throw new CliError(EXIT.usage, parsed.error.map(({ message }) => message).join("; "));
  const [entry] = parsed.value;
  if (entry === undefined || parsed.value.length > 1) throw new CliError(EXIT.usage, "must be one entry");
  return entry;
}
