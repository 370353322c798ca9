/**
 * Renders the `pg_hba.conf` rules for the terminal, and waits until the members have applied a change of
 * them.
 */
import type { HbaDocument } from "../../api/hba/access-documents.ts";
import { printResult, type WaitOptions } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { waitUntil } from "../client/wait.ts";

/** How long to wait for the members to apply new rules. A healthy member reloads them within a second. */
const RULES_APPLIED_WAIT_MS_MAX = 15_000;

export interface ChangeOptions extends WaitOptions {
  readonly dryRun?: true;
  readonly generation?: number;
}

/**
 * Waits until the members have applied a change, except with `--no-wait` or `--dry-run`, and prints the
 * rules.
 */
export async function awaitAndShowRules(
  ports: CliPorts,
  client: Client,
  hba: HbaDocument,
  { wait, dryRun, output }: ChangeOptions,
): Promise<void> {
  const isDryRun = dryRun === true;
  const shown = wait && !isDryRun ? { ...(await awaitRulesApplied(ports, client)), tried: hba.tried } : hba;
  if (isDryRun) ports.terminal.err("PostgreSQL accepts these rules. Nothing was changed.\n");
  printResult(ports, output, shown, renderHba);
}

/**
 * Waits until the running servers have applied the rules, if one of these paths in the spec concerns them. A
 * server that does not run admits nobody, and gets the rules before it starts.
 * @throws {CliError} as `awaitRulesApplied` does.
 */
export async function awaitRulesOfSpec(
  ports: CliPorts,
  client: Client,
  paths: readonly string[],
): Promise<void> {
  if (!paths.some((path) => /^access(\.|$)/.test(path))) return;
  const { members } = await client.get("/v1/cluster");
  const runningNames = members.filter(({ position }) => position !== null).map(({ name }) => name);
  const hba = await awaitRulesApplied(ports, client, (name) => runningNames.includes(name));
  for (const { name, problem } of hba.members.filter(({ state }) => state === "unknown"))
    ports.terminal.err(`It is not known which rules ${name} has: ${withoutControls(problem ?? "")}.\n`);
}

/**
 * Polls until no member's rules are pending.
 * @throws {CliError} `failed` if a member's PostgreSQL rejects the rules, `unknown` if a member does not
 * confirm them in time.
 */
async function awaitRulesApplied(
  ports: CliPorts,
  client: Client,
  isAwaited = (_name: string) => true,
): Promise<HbaDocument> {
  const membersInState = ({ members }: HbaDocument, wantedState: "refused" | "pending") =>
    members.filter(({ name, state }) => state === wantedState && isAwaited(name));
  const isFinal = (hba: HbaDocument) =>
    membersInState(hba, "refused").length > 0 || membersInState(hba, "pending").length === 0;
  const read = (waitMs: number) => client.get("/v1/access/hba", { waitMs });
  const hba = await waitUntil(ports, RULES_APPLIED_WAIT_MS_MAX, read, isFinal);
  const [refused] = membersInState(hba, "refused");
  if (refused !== undefined)
    throw new CliError(EXIT.failed, `The rules are committed, but on ${refused.name} ${refused.problem}`);
  const pending = membersInState(hba, "pending").map(({ name }) => name);
  if (pending.length === 0) return hba;
  throw new CliError(
    EXIT.unknown,
    `The rules are committed, but not applied yet on ${pending.join(", ")}.`,
    "'guacamole status' shows what these members wait for.",
  );
}

export function renderHba(hba: HbaDocument): string {
  const { generation, isDefault, ownRules, rules, identMaps, warnings, members, tried } = hba;
  const parts = [
    "guacamole's own rules come first:",
    renderRules(ownRules),
    isDefault ? "Then the default rules:" : `Then your rules (spec version ${generation}):`,
    rules.length === 0 ? "no rules: no application can connect\n" : renderRules(rules),
    ...(identMaps.length === 0 ? [] : ["User name maps (pg_ident.conf):", renderMaps(identMaps)]),
    ...(warnings.length === 0
      ? []
      : [`${warnings.map(({ rule, message }) => `rule ${rule}: ${withoutControls(message)}`).join("\n")}\n`]),
    renderTable(
      ["member", "rules", ""],
      members.map(({ name, state, problem }) => [name, state.replace("in-force", "applied"), problem ?? ""]),
    ),
    ...tried
      .filter(({ isGood }) => !isGood)
      .map(({ member, detail }) => `${member} has not checked the rules: ${withoutControls(detail)}\n`),
  ];
  return parts.join("\n");
}

function renderRules(rules: HbaDocument["rules"]): string {
  const hasNames = rules.some(({ name }) => name !== undefined);
  return renderTable(
    [
      "",
      ...(hasNames ? ["name"] : []),
      "type",
      "databases",
      "users",
      "address",
      "method",
      "only on",
      "comment",
    ],
    rules.map(({ number: itemNumber, name = "", type, databases, users, address, method, ...rest }) => [
      String(itemNumber),
      ...(hasNames ? [name] : []),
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
  const hasNames = entries.some(({ name }) => name !== undefined);
  return renderTable(
    ["", ...(hasNames ? ["name"] : []), "map", "system user", "database user"],
    entries.map(({ number: itemNumber, name = "", map, systemUser, databaseUser }) => [
      String(itemNumber),
      ...(hasNames ? [name] : []),
      map,
      systemUser,
      databaseUser,
    ]),
  );
}
