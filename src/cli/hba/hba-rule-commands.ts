import { Option } from "@commander-js/extra-typings";
import type { HbaRuleAddition, HbaRuleChange } from "../../api/hba/access-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { parseHba } from "../../cluster/hba/hba-text.ts";
import { openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { emptyAsNull, parseCommaList, requireChange } from "../client/typed-values.ts";
import {
  type ItemList,
  itemChangeCommand,
  itemPositionCommand,
  itemReferenceHelp,
  parseItemReference,
  requestedPositionOf,
  requestOptionsOf,
  VALIDATION_HELP,
} from "./access-item-commands.ts";
import { awaitAndShowRules } from "./show-rules.ts";

const PATH = "/v1/access/hba/rules";
const RULE_PATH = `${PATH}/:rule` as const;

export const HBA_RULE_LIST: ItemList = {
  noun: "rule",
  nounWithArticle: "a rule",
  move: (client, rule, options, body) =>
    client.patch(RULE_PATH, { ...requestOptionsOf(options), params: { rule }, body }),
  remove: (client, rule, options) =>
    client.delete(RULE_PATH, { ...requestOptionsOf(options), params: { rule } }),
  command: "guacamole hba",
  orderHelp: "the first matching rule applies",
  named: "sales-app",
};

/** Builds the command `guacamole hba add`. */
export function addRuleCommand(ports: CliPorts) {
  return itemPositionCommand("add")
    .summary("add a rule")
    .description(
      `Adds a rule, written as a line of pg_hba.conf. The first matching rule applies, so its position matters. By default it is placed before the first rule that already matches its connections. If there is no such rule, or if that rule rejects them, it is placed last. ${VALIDATION_HELP}`,
    )
    .argument("<rule...>", "the line")
    .option("--name <name>", "a name for later changes")
    .option("--comment <text>", "a comment")
    .addOption(
      new Option("--role <role>", "only while a member has this role").choices([
        "primary",
        "standby",
      ] as const),
    )
    .option("--member <members>", "only on these members: m2,m3", parseCommaList)
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole hba add hostssl sales app 10.0.0.0/8 scram-sha-256 --name sales-app\n  guacamole hba add "host all all 10.9.0.0/16 reject" --comment "the old office" --before 1\n  guacamole hba add hostssl sales reports 10.0.0.0/8 scram-sha-256 --role standby --after sales-app',
    )
    .action(async (words, options) => {
      const rule = parseRuleArguments(words);
      const { name = rule.name, comment = rule.comment, role, member: members = rule.members } = options;
      const roles = role === undefined ? rule.roles : [role];
      const body: RequestValue<HbaRuleAddition> = {
        ...rule,
        name,
        comment,
        roles,
        members,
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

/** Builds the command `guacamole hba change`. */
export function changeRuleCommand(ports: CliPorts) {
  return itemChangeCommand("change")
    .summary("change a rule")
    .description(
      `Changes a rule: its line, name, comment or limits. 'guacamole hba move' changes its position. ${itemReferenceHelp(HBA_RULE_LIST)} ${VALIDATION_HELP}`,
    )
    .argument("<rule>", "its name or number", parseItemReference)
    .argument("[line...]", "the new line of pg_hba.conf")
    .option("--name <name>", "the new name; '' removes it")
    .option("--comment <text>", "the new comment; '' removes it")
    .addOption(
      new Option("--role <role>", "only while a member has this role").choices([
        "primary",
        "standby",
        "both",
      ] as const),
    )
    .option("--member <members>", "only on these members: m2,m3; '' for all", parseCommaList)
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole hba change sales-app hostssl sales app 10.1.0.0/16 scram-sha-256\n  guacamole hba change 3 --name old-office --comment "until the move in May" --generation 12',
    )
    .action(async (rule, words, options) => {
      const { name, comment, role, member } = options;
      const body: RequestValue<HbaRuleChange> = {
        ...(words.length === 0 ? {} : lineReplacementOf(parseRuleArguments(words))),
        name: emptyAsNull(name),
        comment: emptyAsNull(comment),
        roles: role === "both" ? null : role && [role],
        members: member?.length === 0 ? null : member,
      };
      requireChange(body, "See 'guacamole hba change --help'.");
      const client = await openClient(ports, options);
      const hba = await client.patch(RULE_PATH, { ...requestOptionsOf(options), params: { rule }, body });
      await awaitAndShowRules(ports, client, hba, options);
    });
}

function parseRuleArguments(words: readonly string[]): HbaRule {
  const parsed = parseHba(words.join(" "));
  if (!parsed.ok) throw new CliError(EXIT.usage, parsed.error.map(({ message }) => message).join("; "));
  const [rule] = parsed.value;
  if (rule === undefined || parsed.value.length > 1)
    throw new CliError(EXIT.usage, "give exactly one line of pg_hba.conf");
  return rule;
}

/**
 * Returns the change that replaces a rule's whole `pg_hba.conf` line. An address or options that the new line
 * lacks are sent as null, which removes them.
 */
function lineReplacementOf(rule: HbaRule): RequestValue<HbaRuleChange> {
  const { type, databases, users, address = null, method, options = null } = rule;
  return { type, databases, users, address, method, options };
}
