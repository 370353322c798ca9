/**
 * The types of `pg_hba.conf` rules and `pg_ident.conf` entries, with their validation and canonical form.
 *
 * Names are written as in PostgreSQL's files: a keyword in double quotes (`"all"`) is an ordinary name, `/…`
 * is a regular expression, and `+…` means the members of a role.
 */
import { assertAllFieldsHandled } from "../../base/assert.ts";
import { formatIpNetwork, parseIpAddress, parseIpNetwork } from "../../base/ip-network.ts";
import { hasControlCharacters } from "../../base/plain-text.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { formatToken, readToken, type Token } from "./hba-token.ts";

export interface HbaRule {
  /**
   * A name by which later changes can refer to the rule. Without a name, the rule is identified by its
   * number.
   */
  readonly name?: string;
  readonly type: HbaType;
  readonly databases: readonly string[];
  readonly users: readonly string[];
  /**
   * The client address: `all`, `samehost`, `samenet`, a CIDR range, a host name, or `.suffix`. Only a `local`
   * rule has none.
   */
  readonly address?: string;
  readonly method: string;
  readonly options?: Readonly<Record<string, string>>;
  readonly comment?: string;
  /** The rule applies only while the member has one of these roles. If absent, it applies in both roles. */
  readonly roles?: readonly HbaRole[];
  /** The names of the members on which the rule applies. If absent, it applies on all members. */
  readonly members?: readonly string[];
}

/**
 * The prefix, in a rule's `members`, of the name of a member of the linked site. It is unambiguous, because
 * member names contain no colon.
 */
export const OTHER_SITE_PREFIX = "other-site:";

/**
 * Checks whether a rule applies on the member `name`. A `reject` rule for a member of the other site applies
 * on all members of this site.
 */
export function isForMember({ members, method }: HbaRule, name: string): boolean {
  if (members === undefined || members.includes(name)) return true;
  return method === "reject" && members.some((each) => each.startsWith(OTHER_SITE_PREFIX));
}

export const HBA_TYPES = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"] as const;
export type HbaType = (typeof HBA_TYPES)[number];

export const HBA_ROLES = ["primary", "standby"] as const;
export type HbaRole = (typeof HBA_ROLES)[number];

/** An entry of `pg_ident.conf`, which maps a system user to a database user. */
export interface IdentMap {
  /**
   * A name by which later changes can refer to the entry. Without a name, the entry is identified by its
   * number.
   */
  readonly name?: string;
  readonly map: string;
  /**
   * The name of a system user, or a regular expression after a slash. `databaseUser` can refer to the
   * expression's first group as `\1`.
   */
  readonly systemUser: string;
  readonly databaseUser: string;
}

/** The configured rules, which replace the default rules. */
export interface AccessSpec {
  /** The spec generation that last changed the rules. Members report the revision that they have applied. */
  readonly revision: number;
  readonly hba: readonly HbaRule[];
  readonly identMaps?: readonly IdentMap[];
  /**
   * The indices of the rules and map entries that were set without the scope `admin`. They do not admit
   * privileged roles without a password (`access-trust.ts`). The field is absent if there are none, or if the
   * rules were stored without it.
   */
  readonly untrusted?: { readonly hba: readonly number[]; readonly identMaps: readonly number[] };
}

export const RULES_MAX = 2_000;
export const IDENT_MAPS_MAX = 500;
export const NAMES_MAX = 200;
export const COMMENT_LENGTH_MAX = 2_000;
const OPTIONS_MAX = 40;
/**
 * Matches the name of a rule or map entry. A name starts with a letter, so it cannot be mistaken for a
 * number.
 */
export const ITEM_NAME = /^[a-z][a-z0-9_.-]{0,39}$/;
const NAME_LENGTH_MAX = 500;
/** The prefix that is reserved for the names of guacamole's own maps. */
const RESERVED_MAP_PREFIX = "guacamole";

const DATABASE_KEYWORDS: ReadonlySet<string> = new Set(["all", "sameuser", "samerole", "replication"]);
const USER_KEYWORDS: ReadonlySet<string> = new Set(["all"]);
const NO_KEYWORDS: ReadonlySet<string> = new Set();
const ADDRESS_KEYWORDS: ReadonlySet<string> = new Set(["all", "samehost", "samenet"]);

/**
 * The authentication methods, each with its options. A `hostssl` rule may also have `CERTIFICATE_OPTIONS`.
 */
const OPTIONS_BY_METHOD: Readonly<Record<string, readonly string[]>> = {
  trust: [],
  reject: [],
  "scram-sha-256": [],
  md5: [],
  password: [],
  gss: ["include_realm", "krb_realm", "map"],
  ident: ["map"],
  peer: ["map"],
  pam: ["pamservice", "pam_use_hostname"],
  ldap: [
    "ldapurl",
    "ldaptls",
    "ldapscheme",
    "ldapserver",
    "ldapport",
    "ldapbinddn",
    "ldapbindpasswd",
    "ldapsearchattribute",
    "ldapsearchfilter",
    "ldapbasedn",
    "ldapprefix",
    "ldapsuffix",
  ],
  radius: ["radiusservers", "radiussecrets", "radiusports", "radiusidentifiers"],
  cert: ["map"],
};
const CERTIFICATE_OPTIONS = ["clientcert", "clientname"] as const;

/**
 * A comment that starts with this prefix gives the next rule its name, and the roles and members that it
 * applies to.
 */
export const SCOPE_COMMENT_PREFIX = "guacamole:";

/** Options whose values are secrets. */
export const SECRET_OPTIONS: ReadonlySet<string> = new Set(["ldapbindpasswd", "radiussecrets"]);

/**
 * Validates a rule and returns it in canonical form, so that equal rules have equal text. The error is a
 * sentence for the user.
 */
export function checkRule(rule: HbaRule): Result<HbaRule, string> {
  const { name, type, databases: rawDatabases, users: rawUsers, address: rawAddress, ...others } = rule;
  const {
    method: rawMethod,
    options: rawOptions = {},
    comment: rawComment,
    roles,
    members,
    ...rest
  } = others;
  assertAllFieldsHandled(rest);
  const comment = rawComment?.replaceAll("\t", " ");
  const nameError = whyItemNameInvalid(name);
  if (nameError !== null) return err(nameError);
  // In a `local` rule, `ident` is the old name of `peer`.
  const method = type === "local" && rawMethod.toLowerCase() === "ident" ? "peer" : rawMethod.toLowerCase();
  const databases = checkNames("databases", rawDatabases, DATABASE_KEYWORDS);
  if (!databases.ok) return databases;
  const users = checkNames("users", rawUsers, USER_KEYWORDS);
  if (!users.ok) return users;
  const address = checkAddress(type, rawAddress);
  if (!address.ok) return address;
  const methodError = whyMethodInvalid(type, method);
  if (methodError !== null) return err(methodError);
  const options = checkOptions(type, method, rawOptions);
  if (!options.ok) return options;
  if (comment !== undefined && !isValidComment(comment))
    return err(
      `a comment must have at most ${COMMENT_LENGTH_MAX} characters and no control characters, and no line of it may begin with '${SCOPE_COMMENT_PREFIX}'`,
    );
  if (roles !== undefined && roles.length === 0) return err("roles is empty: the rule would never apply");
  if (members !== undefined && members.length === 0)
    return err("members is empty: the rule would never apply");
  const appliesInBothRoles = roles === undefined || HBA_ROLES.every((role) => roles.includes(role));
  return ok({
    ...(name === undefined ? {} : { name }),
    type,
    databases: databases.value,
    users: users.value,
    ...(address.value === null ? {} : { address: address.value }),
    method,
    ...(Object.keys(options.value).length === 0 ? {} : { options: options.value }),
    ...(comment === undefined || comment.trim() === "" ? {} : { comment: trimLines(comment) }),
    ...(appliesInBothRoles ? {} : { roles: HBA_ROLES.filter((role) => roles.includes(role)) }),
    ...(members === undefined ? {} : { members: [...new Set(members)].sort() }),
  });
}

/** Validates a map entry and returns it in canonical form. The error is a sentence for the user. */
export function checkIdentMap({
  name: entryName,
  map,
  systemUser,
  databaseUser,
  ...rest
}: IdentMap): Result<IdentMap, string> {
  assertAllFieldsHandled(rest);
  const nameError = whyItemNameInvalid(entryName);
  if (nameError !== null) return err(nameError);
  const canonicalNames: string[] = [];
  for (const [name, value] of Object.entries({ map, systemUser, databaseUser })) {
    const token = readToken(value);
    if (!token.ok) return err(`${name}: ${token.error}`);
    const tokenError =
      whyNameInvalid(token.value) ?? (hasControlCharacters(value) ? "it contains control characters" : null);
    if (tokenError !== null) return err(`${name}: ${tokenError}`);
    canonicalNames.push(canonicalName(token.value, name === "databaseUser" ? USER_KEYWORDS : NO_KEYWORDS));
  }
  const [mapName = "", system = "", database = ""] = canonicalNames;
  if (mapName.replace(/^"/, "").startsWith(RESERVED_MAP_PREFIX))
    return err(`names that begin with '${RESERVED_MAP_PREFIX}' are reserved for guacamole's own maps`);
  return ok({
    ...(entryName === undefined ? {} : { name: entryName }),
    map: mapName,
    systemUser: system,
    databaseUser: database,
  });
}

function whyItemNameInvalid(name: string | undefined): string | null {
  return name === undefined || ITEM_NAME.test(name)
    ? null
    : "its name must begin with a letter and have at most 40 lower-case letters, digits, dots, dashes and underscores";
}

function checkNames(
  field: string,
  names: readonly string[],
  keywords: ReadonlySet<string>,
): Result<readonly string[], string> {
  if (names.length === 0) return err(`${field} is empty`);
  if (names.length > NAMES_MAX) return err(`${field} has more than ${NAMES_MAX} names`);
  const canonicalNames: string[] = [];
  for (const name of names) {
    const token = readToken(name);
    if (!token.ok) return err(`${field}: ${token.error}`);
    const tokenError = whyNameInvalid(token.value);
    if (tokenError !== null) return err(`${field}: ${tokenError}`);
    canonicalNames.push(canonicalName(token.value, keywords));
  }
  return ok([...new Set(canonicalNames)]);
}

function whyNameInvalid({ text, isQuoted }: Token): string | null {
  if (text === "" || hasControlCharacters(text)) return "a name is empty, or contains control characters";
  if (text.length > NAME_LENGTH_MAX) return `a name is longer than ${NAME_LENGTH_MAX} characters`;
  if (text.startsWith("@") && !isQuoted)
    return `'${text}' names another file, which is not replicated: write the names themselves`;
  if (text === "+" && !isQuoted) return "'+' needs the name of a role after it";
  return null;
}

/** Returns a database or user name in canonical form, without quotes that have no effect. */
function canonicalName({ text, isQuoted }: Token, keywords: ReadonlySet<string>): string {
  // `samegroup` is the old name of `samerole`.
  if (text === "samegroup" && !isQuoted && keywords.has("samerole")) return "samerole";
  const isSpecial = keywords.has(text) || text === "samegroup" || /^[@+]/.test(text);
  return formatToken(text, isQuoted && isSpecial);
}

function checkAddress(type: HbaType, address: string | undefined): Result<string | null, string> {
  if (type === "local")
    return address === undefined
      ? ok(null)
      : err("a rule for 'local' has no address: it is for the Unix socket");
  if (address === undefined) return err(`a rule for '${type}' needs an address; 'all' matches every address`);
  if (ADDRESS_KEYWORDS.has(address)) return ok(address);
  if (address.includes("/") || parseIpAddress(address) !== null) {
    const network = parseIpNetwork(address);
    return network.ok ? ok(formatIpNetwork(network.value)) : network;
  }
  return isHostName(address)
    ? ok(address.toLowerCase())
    : err(
        `'${address.slice(0, 80)}' is not an address: use a CIDR range, a host name, all, samehost or samenet`,
      );
}

/**
 * Checks whether a text is a host name, which may have a leading dot (a suffix) or a trailing dot. A text
 * whose last label is a number is refused, because PostgreSQL would read it as an abbreviated IP address.
 */
function isHostName(text: string): boolean {
  const labels = text.replace(/^\.|\.$/g, "").split(".");
  const hasValidLabels = labels.every((label) =>
    /^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$/.test(label),
  );
  const last = labels.at(-1) ?? "";
  return text.length <= 253 && hasValidLabels && !/^(\d+|0x[0-9a-f]*)$/i.test(last);
}

function whyMethodInvalid(type: HbaType, method: string): string | null {
  if (!Object.hasOwn(OPTIONS_BY_METHOD, method)) {
    const knownMethods = Object.keys(OPTIONS_BY_METHOD).join(", ");
    return `'${method.slice(0, 40)}' is not a known authentication method (${knownMethods})`;
  }
  if (method === "peer" && type !== "local") return "'peer' works on the Unix socket only (type local)";
  if (method === "cert" && type !== "hostssl") return "'cert' needs type hostssl";
  if (method === "gss" && type === "local") return "'gss' does not work on the Unix socket";
  return null;
}

function checkOptions(
  type: HbaType,
  method: string,
  options: Readonly<Record<string, string>>,
): Result<Readonly<Record<string, string>>, string> {
  const names = Object.keys(options).sort();
  if (names.length > OPTIONS_MAX) return err(`options has more than ${OPTIONS_MAX} entries`);
  const validOptions = [
    ...(OPTIONS_BY_METHOD[method] ?? []),
    ...(type === "hostssl" ? CERTIFICATE_OPTIONS : []),
  ];
  for (const name of names) {
    const value = options[name] ?? "";
    if (!validOptions.includes(name)) {
      const validOptionsText = validOptions.length === 0 ? "none" : validOptions.join(", ");
      return err(
        `'${name.slice(0, 40)}' is not an option of '${method}' on '${type}' (valid: ${validOptionsText})`,
      );
    }
    if (value.length > COMMENT_LENGTH_MAX || hasControlCharacters(value))
      return err(
        `the value of ${name} must be at most ${COMMENT_LENGTH_MAX} characters, without control characters`,
      );
  }
  return ok(Object.fromEntries(names.map((name) => [name, options[name] ?? ""])));
}

/**
 * Checks whether a comment is valid. No line may start with `SCOPE_COMMENT_PREFIX`, because such a line would be read
 * back as the rule's name, roles and members.
 */
function isValidComment(text: string): boolean {
  const hasScopeLine = text.split("\n").some((line) => line.trim().startsWith(SCOPE_COMMENT_PREFIX));
  return (
    text.length <= COMMENT_LENGTH_MAX && !hasControlCharacters(text.replaceAll("\n", "")) && !hasScopeLine
  );
}

function trimLines(text: string): string {
  const lines = text.split("\n").map((line) => line.trim());
  return lines.join("\n").trim();
}
