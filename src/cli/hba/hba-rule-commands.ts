import { Option } from "@commander-js/extra-typings";
import type { HbaDocument, HbaRuleAddition, HbaRuleChange } from "../../api/hba/access-documents.ts";
import type { HbaRule } from "../../cluster/hba/hba-rule.ts";
import { parseHba } from "../../cluster/hba/hba-text.ts";
import { openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { list } from "../client/typed-values.ts";
import {
  changing,
  HOW,
  type ItemList,
  pathOf,
  placeIn,
  placing,
  reference,
  requireChange,
  type ShowChanged,
  whichOf,
  writing,
} from "./access-item-commands.ts";

export const RULES: ItemList = {
  noun: "rule",
  one: "a rule",
  path: "/v1/access/hba/rules",
  command: "guacamole hba",
  whyOrder: "the first matching rule decides",
  named: "sales-app",
};

/** `guacamole hba add` */
export function addRuleCommand(ports: CliPorts, show: ShowChanged) {
  return placing("add")
    .summary("add a rule")
    .description(
      `Adds a rule, written as a line of pg_hba.conf. The first matching rule decides, so its place matters. By default it is placed before the first rule that already matches its connections. If there is no such rule, or if that rule rejects them, it is placed last. ${HOW}`,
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
    .option("--member <members>", "only on these members: m2,m3", list)
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole hba add hostssl sales app 10.0.0.0/8 scram-sha-256 --name sales-app\n  guacamole hba add "host all all 10.9.0.0/16 reject" --comment "the old office" --before 1\n  guacamole hba add hostssl sales reports 10.0.0.0/8 scram-sha-256 --role standby --after sales-app',
    )
    .action(async (words, options) => {
      const { name, comment, role, member } = options;
      const body = {
        ...asRequest(ruleIn(words)),
        ...(name === undefined ? {} : { name }),
        ...(comment === undefined ? {} : { comment }),
        ...(role === undefined ? {} : { roles: [role] }),
        ...(member === undefined ? {} : { members: [...member] }),
        ...placeIn(options),
      };
      const client = await openClient(ports, options);
      const hba = await client.post<HbaDocument>(pathOf(RULES, null, options), body, writing(ports, options));
      await show(client, hba, options);
    });
}

/** `guacamole hba change` */
export function changeRuleCommand(ports: CliPorts, show: ShowChanged) {
  return changing("change")
    .summary("change a rule")
    .description(
      `Changes a rule: its line, name, comment or limits. 'guacamole hba move' changes its place. ${whichOf(RULES)} ${HOW}`,
    )
    .argument("<rule>", "its name or number", reference)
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
    .option("--member <members>", "only on these members: m2,m3; '' for all", list)
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole hba change sales-app hostssl sales app 10.1.0.0/16 scram-sha-256\n  guacamole hba change 3 --name old-office --comment "until the move in May" --generation 12',
    )
    .action(async (rule, words, options) => {
      const { name, comment, role, member } = options;
      const body: HbaRuleChange = {
        ...(words.length === 0 ? {} : lineOf(ruleIn(words))),
        ...(name === undefined ? {} : { name: name === "" ? null : name }),
        ...(comment === undefined ? {} : { comment: comment === "" ? null : comment }),
        ...(role === undefined ? {} : { roles: role === "both" ? null : [role] }),
        ...(member === undefined ? {} : { members: member.length === 0 ? null : [...member] }),
      };
      requireChange(body, "guacamole hba change");
      const client = await openClient(ports, options);
      const hba = await client.patch<HbaDocument>(
        pathOf(RULES, rule, options),
        body,
        writing(ports, options),
      );
      await show(client, hba, options);
    });
}

function ruleIn(words: readonly string[]): HbaRule {
  const parsed = parseHba(words.join(" "));
  if (!parsed.ok) throw new CliError(EXIT.usage, parsed.error.map(({ message }) => message).join("; "));
  const [rule] = parsed.value;
  if (rule === undefined || parsed.value.length > 1) throw new CliError(EXIT.usage, "must be one rule");
  return rule;
}

function asRequest(rule: HbaRule): HbaRuleAddition {
  const { databases, users, options, roles, members, ...rest } = rule;
  return {
    ...rest,
    databases: [...databases],
    users: [...users],
    ...(options === undefined ? {} : { options: { ...options } }),
    ...(roles === undefined ? {} : { roles: [...roles] }),
    ...(members === undefined ? {} : { members: [...members] }),
  };
}

/** Replaces the whole rule: parts that the line does not name are removed. */
function lineOf(rule: HbaRule): HbaRuleChange {
  const { type, databases, users, address = null, method, options = null } = asRequest(rule);
  return { type, databases, users, address, method, options };
}
