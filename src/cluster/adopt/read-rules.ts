/** Parses a host's `pg_hba.conf` and `pg_ident.conf` into the rules and maps that the spec stores. */

import { err, ok, type Result } from "../../base/result.ts";
import { BREAK_GLASS_USERS, REPLICATION_ROLE } from "../hba/hba-own.ts";
import { type HbaRule, type IdentMap, SECRET_OPTIONS } from "../hba/hba-rule.ts";
import { type LineError, parseHba, parseIdent, renderRuleLine } from "../hba/hba-text.ts";
import { POOLER_ROLE } from "../pooler/pooler-access.ts";
import { LINK_ROLE } from "../site/link.ts";
import { MASK } from "../spec/secrets.ts";
import type { AccessFacts, RuleFile, RuleFileLine } from "./access-facts.ts";

export interface FoundRules {
  readonly hba: readonly HbaRule[];
  readonly maps: readonly IdentMap[];
}

/**
 * The names of the two maps that guacamole's own rules use. After `guacamole release`, a server has these
 * rules and maps in its files.
 */
const GUACAMOLE_MAP_NAME = /^guacamole(_members)?$/;

/**
 * Parses a host's rules and maps, and leaves out the ones that guacamole itself wrote earlier. Each error
 * starts with the file and the line.
 */
export function readRules({ hba, ident }: AccessFacts): Result<FoundRules, readonly string[]> {
  const rules = parseRuleFile(hba, parseHba);
  const wasManagedByGuacamole = rules.ok && rules.value.some(isForReplicationRole);
  const isGuacamoleEntry = ({ text }: RuleFileLine) =>
    wasManagedByGuacamole && GUACAMOLE_MAP_NAME.test(text.split(/\s/, 1)[0] ?? "");
  const maps = parseRuleFile(
    { ...ident, lines: ident.lines.filter((line) => !isGuacamoleEntry(line)) },
    parseIdent,
  );
  if (!rules.ok || !maps.ok) return err([...(rules.ok ? [] : rules.error), ...(maps.ok ? [] : maps.error)]);
  const isGuacamoleRule = (rule: HbaRule) =>
    isForReplicationRole(rule) ||
    (wasManagedByGuacamole &&
      ([POOLER_ROLE, LINK_ROLE, BREAK_GLASS_USERS.join()].includes(rule.users.join()) ||
        GUACAMOLE_MAP_NAME.test(rule.options?.["map"] ?? "")));
  return ok({ hba: rules.value.filter((rule) => !isGuacamoleRule(rule)), maps: maps.value });
}

function isForReplicationRole({ users }: HbaRule): boolean {
  return [REPLICATION_ROLE, `${REPLICATION_ROLE},${LINK_ROLE}`].includes(users.join());
}

function parseRuleFile<Item>(
  { lines, faults }: RuleFile,
  parse: (text: string) => Result<readonly Item[], readonly LineError[]>,
): Result<readonly Item[], readonly string[]> {
  // Continuation lines are already joined. A space after a trailing backslash keeps the parser from joining
  // them again.
  const result = parse(lines.map(({ text }) => (text.endsWith("\\") ? `${text} ` : text)).join("\n"));
  const parseFaults = result.ok
    ? []
    : result.error.map(({ line, message }) => ({ place: lines[line - 1]?.place ?? "", text: message }));
  const allFaults = [
    ...faults,
    ...parseFaults.filter(({ place }) => !faults.some((each) => each.place === place)),
  ];
  if (result.ok && allFaults.length === 0) return result;
  // An error message quotes the text that could not be parsed, which may be part of a secret that lacks its
  // quotes.
  const hasSecret = (location: string) =>
    lines.some(
      ({ place, text }) => place === location && [...SECRET_OPTIONS].some((name) => text.includes(name)),
    );
  return err(
    allFaults.map(({ place, text }) =>
      hasSecret(place)
        ? `${place}: it has an error that is not shown, because the line has a secret (a value with blanks or commas needs double quotes)`
        : `${place}: ${text}`,
    ),
  );
}

/** Formats a rule as one line for people, with its secrets masked. */
export function displayedRule(rule: HbaRule): string {
  const options = Object.entries(rule.options ?? {}).map(
    ([name, value]) => [name, SECRET_OPTIONS.has(name) ? MASK : value] as const,
  );
  return collapseSpaces(renderRuleLine({ ...rule, options: Object.fromEntries(options) }));
}

/** Collapses the spaces that align the columns of a line. Text in double quotes is not changed. */
export function collapseSpaces(line: string): string {
  return line.replace(/("[^"]*")| +/g, (_, quoted: string | undefined) => quoted ?? " ");
}
