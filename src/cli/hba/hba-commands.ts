import { Command } from "@commander-js/extra-typings";
import type { HbaExplanationDocument, HbaRequest } from "../../api/hba/access-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import { parseHba } from "../../cluster/hba/hba-text.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { nameOfFile, readText } from "../client/read-text.ts";
import { withoutControls } from "../client/render-table.ts";
import { parseCommaList } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { moveCommand, removeCommand } from "./access-item-commands.ts";
import { hbaMapCommand } from "./hba-map-commands.ts";
import { addRuleCommand, changeRuleCommand, HBA_RULE_LIST } from "./hba-rule-commands.ts";
import { awaitAndShowRules, renderHba } from "./show-rules.ts";

const PATH = "/v1/access/hba";

/** Builds the command `guacamole hba`. */
export function hbaCommand(ports: CliPorts) {
  return new Command("hba")
    .summary("manage the pg_hba.conf rules of all members")
    .description(
      "Shows and changes the pg_hba.conf rules, which are the same on every member. The first matching rule applies. guacamole's own rules come first, so that no rule can lock members out.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(addRuleCommand(ports))
    .addCommand(changeRuleCommand(ports))
    .addCommand(moveCommand(ports, HBA_RULE_LIST))
    .addCommand(removeCommand(ports, HBA_RULE_LIST))
    .addCommand(hbaMapCommand(ports))
    .addCommand(resetCommand(ports))
    .addCommand(explainCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the rules, and whether each member has applied them")
    .description(
      "Shows the rules with their numbers, likely mistakes, and whether each member has applied them.",
    )
    .option("--text", "print them in pg_hba.conf format, to edit and pass to 'guacamole hba set'")
    .addHelpText("after", "\nExamples:\n  guacamole hba show\n  guacamole hba show --text > pg_hba.conf")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const hba = await client.get(PATH);
      printResult(ports, options.output, hba, options.text === true ? ({ text }) => text : renderHba);
    });
}

/** Creates a command that changes the rules, with the option to wait until the members have applied them. */
function rulesChangeCommand(name: string) {
  return withWaitOptions(clientCommand(name), "every reachable member has applied them", CHANGE_IS_COMMITTED);
}

function setCommand(ports: CliPorts) {
  return rulesChangeCommand("set")
    .summary("replace all rules with a pg_hba.conf file")
    .description(
      "Replaces all rules with those in a pg_hba.conf file. PostgreSQL on each reachable member validates them first; if one rejects them, nothing changes anywhere. A comment '# guacamole: name=reports roles=standby members=m2,m3' gives the next rule a name, and limits it to these roles and members.",
    )
    .option("-f, --file <file>", "the file; '-' reads standard input")
    .option("--none", "remove all rules: no application can connect")
    .option("--ident <file>", "a pg_ident.conf file (default: keep the current maps)")
    .option("--dry-run", "validate it on every member, and change nothing")
    .option(YES_OPTION[0], `with --none, ${YES_OPTION[1]}`)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba set --file pg_hba.conf\n  guacamole hba set --file pg_hba.conf --dry-run\n  guacamole hba show --text | sed s/md5/scram-sha-256/ | guacamole hba set --file -",
    )
    .action(async (options) => {
      const body: RequestValue<HbaRequest> = {
        ...(await readRequestedRules(options)),
        identText: options.ident === undefined ? undefined : await readText(options.ident),
      };
      const client = await openClient(ports, options);
      const { dryRun } = options;
      if (options.none === true && dryRun !== true)
        await warnWithCountdown(
          ports,
          options,
          "This removes all rules: no application can connect any longer.",
        );
      const hba = await client.put(PATH, { query: { dryRun }, body }).catch((error: unknown) => {
        throw withFileNames(error, { text: options.file, identText: options.ident });
      });
      await awaitAndShowRules(ports, client, hba, options);
    });
}

/**
 * Reads the new rules from `--file` or `--none`. A file without rules is refused, because that is usually the
 * output of a command that failed.
 * @throws {CliError}
 */
async function readRequestedRules(options: {
  readonly file?: string | undefined;
  readonly none?: true | undefined;
}): Promise<Pick<HbaRequest, "rules" | "text">> {
  const { file, none = false } = options;
  if (none && file !== undefined) throw new CliError(EXIT.usage, "--none and --file cannot be combined");
  if (none) return { rules: [] };
  if (file === undefined) throw new CliError(EXIT.usage, "name a pg_hba.conf file with --file");
  const text = await readText(file);
  const parsed = parseHba(text);
  if (!parsed.ok || parsed.value.length > 0) return { text };
  throw new CliError(
    EXIT.usage,
    `${nameOfFile(file)} ${text.trim() === "" ? "is empty" : "contains only comments"}; nothing was changed`,
    "'guacamole hba reset' restores the default rules; 'guacamole hba set --none' lets no application connect.",
  );
}

/**
 * Replaces the request fields `text` and `identText` in an API error's messages with the names of the files
 * that they were read from. The problem document, which programs get, keeps the field names.
 */
function withFileNames(error: unknown, files: Readonly<Record<string, string | undefined>>): unknown {
  if (!(error instanceof CliError)) return error;
  const replaceFieldName = (text: string) =>
    text.replace(/^(text|identText):(?=\d)/, (field, name: string) =>
      files[name] === undefined ? field : `${nameOfFile(files[name])}:`,
    );
  const { exitCode, message, hint, problem, furtherErrors: others } = error;
  return new CliError(exitCode, replaceFieldName(message), hint, problem, others.map(replaceFieldName));
}

function resetCommand(ports: CliPorts) {
  return rulesChangeCommand("reset")
    .summary("restore the default rules")
    .description(
      "Restores the default rules and removes all maps: applications connect with a password, and only members can replicate.",
    )
    .addHelpText("after", "\nExample:\n  guacamole hba reset")
    .action(async (options) => {
      const client = await openClient(ports, options);
      await awaitAndShowRules(ports, client, await client.delete(PATH), options);
    });
}

function explainCommand(ports: CliPorts) {
  return clientCommand("explain")
    .summary("show which rule a connection would match")
    .description(
      "Shows which rule PostgreSQL would use for a connection, without connecting. If the answer depends on something that only the server knows (memberships, host names), it says so.",
    )
    .requiredOption("--user <role>", "the user who connects")
    .option("--database <database>", "the database (default: the one with the user's name)")
    .option("--address <ip>", "the client's IP address (default: the Unix socket)")
    .option("--ssl", "over TLS")
    .option("--gss", "encrypted by GSSAPI")
    .option("--replication", "physical replication: a standby or a base backup")
    .option("--member-of <roles>", "roles of which the user is a member: staff,dba", parseCommaList)
    .option("--member <member>", "on this member (default: the primary)")
    .option("-f, --file <file>", "test the rules of this pg_hba.conf instead of the current ones")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba explain --user app --database sales --address 10.0.0.7 --ssl\n  guacamole hba explain --user app --address 10.0.0.7 --file pg_hba.conf",
    )
    .action(async (options) => {
      if (options.ssl === true && options.gss === true)
        throw new CliError(EXIT.usage, "--ssl and --gss cannot be combined");
      const client = await openClient(ports, options);
      const encryption = options.ssl === true ? "ssl" : options.gss === true ? "gss" : undefined;
      const { user, database, address, replication: isReplication, memberOf, member } = options;
      const text = options.file === undefined ? undefined : await readText(options.file);
      const explanation = await client.post(`${PATH}/explain`, {
        body: { user, database, address, encryption, isReplication, memberOf, member, text },
        takesKey: false,
      });
      printResult(ports, options.output, explanation, renderExplanation);
    });
}

function renderExplanation({ sentence, rule, open, member, role }: HbaExplanationDocument): string {
  const serverLabel = member === null ? `on a ${role}` : `on ${member}, ${role}`;
  const ruleLines = [...open.map((each) => each.rule), ...(rule === null ? [] : [rule])].map(
    ({ origin, number: ruleNumber, text }) =>
      `  ${origin === "guacamole" ? `own ${ruleNumber}` : ruleNumber}: ${withoutControls(text.replace(/\s+/g, " "))}`,
  );
  return `${withoutControls(sentence)} (${serverLabel})\n${ruleLines.length === 0 ? "" : `\n${ruleLines.join("\n")}\n`}`;
}
