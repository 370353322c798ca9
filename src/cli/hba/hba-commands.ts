import { Command } from "@commander-js/extra-typings";
import type { HbaDocument, HbaExplanationDocument, HbaRequest } from "../../api/hba/access-documents.ts";
import { parseHba } from "../../cluster/hba/hba-text.ts";
import type { ApiClient } from "../client/client.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { pause } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { nameOfFile, readText } from "../client/read-text.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { list } from "../client/typed-values.ts";
import { warnFirst, YES } from "../client/warn-first.ts";
import { moveCommand, removeCommand, type ShowChanged } from "./access-item-commands.ts";
import { hbaMapCommand } from "./hba-map-commands.ts";
import { addRuleCommand, changeRuleCommand, RULES } from "./hba-rule-commands.ts";

const PATH = "/v1/access/hba";
const POLL_MS = 200;
/** A healthy member reloads its rules within a second. */
const IN_FORCE_MS_MAX = 15_000;

/** `guacamole hba` */
export function hbaCommand(ports: CliPorts) {
  const show = showChanged(ports);
  return new Command("hba")
    .summary("who may connect: the rules of pg_hba.conf, on every member")
    .description(
      "Shows and changes the rules of pg_hba.conf. They are the same on every member. The first matching rule decides. guacamole's own rules come first, so that no rule can lock members out.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(addRuleCommand(ports, show))
    .addCommand(changeRuleCommand(ports, show))
    .addCommand(moveCommand(ports, show, RULES))
    .addCommand(removeCommand(ports, show, RULES))
    .addCommand(hbaMapCommand(ports, show))
    .addCommand(resetCommand(ports))
    .addCommand(explainCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the rules, and whether each member has applied them")
    .description(
      "Shows the rules with their numbers, likely mistakes, and whether each member has applied them.",
    )
    .option("--text", "as a pg_hba.conf: edit it, then use 'guacamole hba set'")
    .addHelpText("after", "\nExamples:\n  guacamole hba show\n  guacamole hba show --text > pg_hba.conf")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const hba = await client.get<HbaDocument>(PATH);
      printResult(ports, options.output, hba, options.text === true ? ({ text }) => text : renderHba);
    });
}

/** The options of every change. */
function changing(name: string) {
  return clientCommand(name)
    .option("--wait", "wait until every reachable member has applied them", true)
    .option("--no-wait", "return once the change is committed");
}

function setCommand(ports: CliPorts) {
  return changing("set")
    .summary("replace all rules with a pg_hba.conf")
    .description(
      "Replaces all rules with those of a pg_hba.conf. The PostgreSQL of each reachable member checks them first: if one rejects them, nothing changes anywhere. A comment '# guacamole: name=reports roles=standby members=m2,m3' gives the next rule a name, and limits it to these roles and members.",
    )
    .option("-f, --file <file>", "the file; '-' reads standard input")
    .option("--none", "remove all rules: no application can connect")
    .option("--ident <file>", "a pg_ident.conf (default: the maps stay as they are)")
    .option("--dry-run", "check it on every member, and change nothing")
    .option(...YES)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole hba set --file pg_hba.conf\n  guacamole hba set --file pg_hba.conf --dry-run\n  guacamole hba show --text | sed s/md5/scram-sha-256/ | guacamole hba set --file -",
    )
    .action(async (options) => {
      const request: HbaRequest = {
        ...(await rulesIn(options)),
        ...(options.ident === undefined ? {} : { identText: await readText(options.ident) }),
      };
      const client = await openClient(ports, options);
      const isDry = options.dryRun === true;
      const path = isDry ? `${PATH}?dryRun=true` : PATH;
      if (options.none === true && !isDry)
        await warnFirst(ports, options, "This removes all rules: no application can connect any longer.");
      const hba = await client
        .put<HbaDocument>(path, request, { idempotencyKey: ports.newId() })
        .catch((error: unknown) => {
          throw withFileNames(error, { text: options.file, identText: options.ident });
        });
      const shown = isDry || !options.wait ? hba : await awaitInForce(ports, client, hba);
      if (isDry) ports.terminal.err("PostgreSQL accepts these rules. Nothing was changed.\n");
      printResult(ports, options.output, shown, renderHba);
    });
}

/**
 * Reads the new rules. An empty file is refused, because it is usually the output of a command that failed. @throws
 * {CliError}
 */
async function rulesIn(options: {
  readonly file?: string | undefined;
  readonly none?: true | undefined;
}): Promise<Pick<HbaRequest, "rules" | "text">> {
  const { file, none = false } = options;
  if (none && file !== undefined) throw new CliError(EXIT.usage, "--none and --file cannot be combined");
  if (none) return { rules: [] };
  if (file === undefined) throw new CliError(EXIT.usage, "--file is needed: a pg_hba.conf");
  const text = await readText(file);
  const parsed = parseHba(text);
  if (!parsed.ok || parsed.value.length > 0) return { text };
  throw new CliError(
    EXIT.usage,
    `${nameOfFile(file)} ${text.trim() === "" ? "is empty" : "contains only comments"}; nothing was changed`,
    "'guacamole hba reset' restores the default rules; 'guacamole hba set --none' lets no application connect.",
  );
}

/** The API's errors name the field with a file's text. People get the file's name, programs the field's. */
function withFileNames(error: unknown, files: Readonly<Record<string, string | undefined>>): unknown {
  if (!(error instanceof CliError)) return error;
  const named = (text: string) =>
    text.replace(/^(text|identText):(?=\d)/, (field, name: string) =>
      files[name] === undefined ? field : `${nameOfFile(files[name])}:`,
    );
  const { exitCode, message, hint, problem, others } = error;
  return new CliError(exitCode, named(message), hint, problem, others.map(named));
}

function resetCommand(ports: CliPorts) {
  return changing("reset")
    .summary("restore the default rules")
    .description(
      "Restores the default rules and removes all maps: applications connect with a password, and only members can replicate.",
    )
    .addHelpText("after", "\nExample:\n  guacamole hba reset")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const hba = await client.delete<HbaDocument>(PATH, { idempotencyKey: ports.newId() });
      const shown = options.wait ? await awaitInForce(ports, client, hba) : hba;
      printResult(ports, options.output, shown, renderHba);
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
    .option("--member-of <roles>", "roles of which the user is a member: staff,dba", list)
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
      const encryption = options.ssl === true ? "ssl" : options.gss === true ? "gss" : null;
      const body = {
        user: options.user,
        ...(options.database === undefined ? {} : { database: options.database }),
        ...(options.address === undefined ? {} : { address: options.address }),
        ...(encryption === null ? {} : { encryption }),
        ...(options.replication === true ? { isReplication: true } : {}),
        ...(options.memberOf === undefined ? {} : { memberOf: options.memberOf }),
        ...(options.member === undefined ? {} : { member: options.member }),
        ...(options.file === undefined ? {} : { text: await readText(options.file) }),
      };
      const explained = await client.post<HbaExplanationDocument>(`${PATH}/explain`, body);
      printResult(ports, options.output, explained, renderExplanation);
    });
}

/** Waits for a change of a single rule, and prints the result. */
function showChanged(ports: CliPorts): ShowChanged {
  return async (client, hba, { wait, dryRun, output }) => {
    const isDry = dryRun === true;
    const shown = wait && !isDry ? await awaitInForce(ports, client, hba) : hba;
    if (isDry) ports.terminal.err("PostgreSQL accepts these rules. Nothing was changed.\n");
    printResult(ports, output, shown, renderHba);
  };
}

/**
 * @throws {CliError} `failed` if a member's PostgreSQL rejects the rules, `unknown` if a member does not confirm them
 *   in time.
 */
async function awaitInForce(ports: CliPorts, client: ApiClient, agreed: HbaDocument): Promise<HbaDocument> {
  const untilMs = ports.clock.nowMs() + IN_FORCE_MS_MAX;
  while (true) {
    const hba = await client.get<HbaDocument>(PATH);
    const refused = hba.members.find(({ state }) => state === "refused");
    if (refused !== undefined)
      throw new CliError(EXIT.failed, `${refused.name} keeps the old rules: ${refused.problem}`);
    if (hba.members.every(({ state }) => state !== "pending")) return { ...hba, tried: agreed.tried };
    const isOver = ports.clock.nowMs() >= untilMs;
    if (isOver || !(await pause(ports, POLL_MS))) {
      const pending = hba.members.filter(({ state }) => state === "pending").map(({ name }) => name);
      throw new CliError(
        EXIT.unknown,
        `The rules are committed, but not applied yet on ${pending.join(", ")}.`,
        "'guacamole status' shows what these members wait for.",
      );
    }
  }
}

function renderHba(hba: HbaDocument): string {
  const { generation, isDefault, ownRules, rules, identMaps, warnings, members, tried } = hba;
  const parts = [
    "Guacamole's own, first:",
    renderRules(ownRules),
    isDefault ? "The default rules apply instead:" : `Then (generation ${generation} of all settings):`,
    rules.length === 0 ? "no rules: no application can connect\n" : renderRules(rules),
    ...(identMaps.length === 0 ? [] : ["Maps, for rules with the option map:", renderMaps(identMaps)]),
    ...(warnings.length === 0
      ? []
      : [`${warnings.map(({ rule, message }) => `rule ${rule}: ${withoutControls(message)}`).join("\n")}\n`]),
    renderTable(
      ["member", "rules", ""],
      members.map(({ name, state, problem }) => [name, state, problem ?? ""]),
    ),
    ...tried
      .filter(({ isGood }) => !isGood)
      .map(({ member, detail }) => `${member} has not checked them: ${withoutControls(detail)}\n`),
  ];
  return parts.join("\n");
}

function renderRules(rules: HbaDocument["rules"]): string {
  const isNamed = rules.some(({ name }) => name !== undefined);
  return renderTable(
    [
      "",
      ...(isNamed ? ["name"] : []),
      "type",
      "databases",
      "users",
      "address",
      "method",
      "only on",
      "comment",
    ],
    rules.map(({ number: at, name = "", type, databases, users, address, method, ...rest }) => [
      String(at),
      ...(isNamed ? [name] : []),
      type,
      databases.join(","),
      users.join(","),
      address ?? "",
      [method, ...Object.entries(rest.options ?? {}).map(([key, value]) => `${key}=${value}`)].join(" "),
      [...(rest.roles ?? []), ...(rest.members ?? [])].join(" "),
      (rest.comment ?? "").split("\n").at(-1) ?? "",
    ]),
  );
}

function renderMaps(entries: HbaDocument["identMaps"]): string {
  const isNamed = entries.some(({ name }) => name !== undefined);
  return renderTable(
    ["", ...(isNamed ? ["name"] : []), "map", "system user", "database user"],
    entries.map(({ number: at, name = "", map, systemUser, databaseUser }) => [
      String(at),
      ...(isNamed ? [name] : []),
      map,
      systemUser,
      databaseUser,
    ]),
  );
}

function renderExplanation({ sentence, rule, open, member, role }: HbaExplanationDocument): string {
  const where = member === null ? `on a ${role}` : `on ${member}, ${role}`;
  const texts = [...open.map((each) => each.rule), ...(rule === null ? [] : [rule])].map(
    ({ origin, number: at, text }) =>
      `  ${origin === "guacamole" ? `own ${at}` : at}: ${withoutControls(text.replace(/\s+/g, " "))}`,
  );
  return `${withoutControls(sentence)} (${where})\n${texts.length === 0 ? "" : `\n${texts.join("\n")}\n`}`;
}
