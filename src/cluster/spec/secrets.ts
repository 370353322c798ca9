/**
 * Which parts of the cluster state are secret, by their place, and how they are masked. Names that people choose (of roles, databases,
 * members, rules) do not matter: a role can be called `secret_agent`, and is shown. A field that is not listed here is masked if its
 * name sounds secret, so a future field is hidden rather than shown. Of parameters, settings and the options of rules, `hiddenIn` decides.
 */

import { MADE_KINDS, OBJECT_KINDS } from "../roles/grants.ts";
import type { ClusterState } from "../state.ts";

/** Which secrets a value contains. */
export type Place =
  | { readonly kind: "secret" }
  /** An object with known fields. Other fields contain no secret, unless their names sound like it. */
  | { readonly kind: "fields"; readonly fields: Readonly<Record<string, Place>> }
  /** An object with names as keys, or a list: all items have the same kind. */
  | { readonly kind: "names"; readonly each: Place }
  /** An object with PostgreSQL's parameters as keys. */
  | { readonly kind: "settings" };

/** Whether the value of this parameter is hidden. */
export type Hides = (parameter: string, value?: unknown) => boolean;

const SECRET: Place = { kind: "secret" };
const PLAIN = fields({});
/** Parameters by name. */
const SETTINGS_PLACE: Place = { kind: "settings" };

/** A rule for connections. */
export const RULE_PLACE: Place = fields({ options: SETTINGS_PLACE });

const ROLE = fields({
  password: SECRET,
  logins: fields({ selfVerifier: SECRET, aVerifier: SECRET, bVerifier: SECRET }),
  memberOf: names(PLAIN),
  settings: SETTINGS_PLACE,
  databaseSettings: names(SETTINGS_PLACE),
});
/** Privileges, by role. */
const GRANTS = names(PLAIN);
const OF_OBJECTS = Object.fromEntries(OBJECT_KINDS.map((kind) => [kind, names(GRANTS)]));
/** By the role that creates objects. */
const DEFAULT_GRANTS = names(fields(Object.fromEntries(MADE_KINDS.map((kind) => [kind, GRANTS]))));
const DATABASE = fields({
  settings: SETTINGS_PLACE,
  extensions: names(PLAIN),
  schemas: names(fields({ privileges: GRANTS, ...OF_OBJECTS, defaultPrivileges: DEFAULT_GRANTS })),
  privileges: GRANTS,
  defaultPrivileges: DEFAULT_GRANTS,
  publications: names(fields({ tables: names(names(PLAIN)) })),
  subscriptions: names(fields({ password: SECRET })),
  logicalSlots: names(PLAIN),
});

/** A `ClusterSpec`, and the members' tags that a document has beside it. */
export const SPEC_PLACE: Place = fields({
  members: names(fields({ custom: names(PLAIN) })),
  postgres: fields({
    parameters: fields({
      cluster: SETTINGS_PLACE,
      primary: SETTINGS_PLACE,
      standby: SETTINGS_PLACE,
      members: names(SETTINGS_PLACE),
    }),
  }),
  access: fields({ hba: names(RULE_PLACE) }),
  declared: fields({ roles: names(ROLE), databases: names(DATABASE) }),
});

/** A `ClusterState`. */
export const STATE_PLACE: Place = fields({
  spec: SPEC_PLACE,
  authority: fields({ privateKeyPem: SECRET }),
  authorityChange: fields({ other: fields({ privateKeyPem: SECRET }) }),
  members: names(PLAIN),
  tokens: names(fields({ secretHash: SECRET })),
  joinTokens: names(fields({ secretHash: SECRET })),
  breakGlass: names(fields({ verifier: SECRET })),
  upgrade: fields({ archive: SETTINGS_PLACE }),
  wayBack: fields({ archive: SETTINGS_PLACE }),
  link: fields({ secret: SECRET, sharedHash: SECRET }),
  spentLinkHashes: names(SECRET),
  following: fields({ source: fields({ password: SECRET }) }),
});

const SECRET_WORD = /secret|passw(?!ord_encryption)|passphrase|verifier|privatekey|hash$/i;
/** Commands and connection strings, which people write passwords into. */
const CARRIERS: ReadonlySet<string> = new Set([
  "archive_cleanup_command",
  "archive_command",
  "primary_conninfo",
  "recovery_end_command",
  "restore_command",
  "ssl_passphrase_command",
]);
/** The same in settings of extensions and applications. */
const CARRIER_WORD =
  /\..*(?:command|program|script|conninfo|conn(?:ection)?_?str(?:ing)?|dsn|(?<![a-z])ur[il])$/i;
/** In settings of applications, such as `app.api_token`. */
const OWN_SECRET_WORD = /\..*(?:key|token|salt|credential)/i;
/** In values that have parts of their own: connection strings and URLs. */
const PASSWORD_SAID = /(passw(?:or)?d\s*=\s*)(?:'[^']*'|\S+)/gi;
const PASSWORD_IN_URL = /(:\/\/[^\s:/@]*:)[^\s@]+@/g;

export const MASK = "***";

function fields(of: Readonly<Record<string, Place>>): Place {
  return { kind: "fields", fields: of };
}

function names(each: Place): Place {
  return { kind: "names", each };
}

/** Whether the value of a parameter is always secret, by the parameter's name. */
export function isSecretParameter(name: string): boolean {
  return SECRET_WORD.test(name);
}

/** The same, with the settings in which applications keep theirs. */
export function isOwnSecret(name: string): boolean {
  return isSecretParameter(name) || OWN_SECRET_WORD.test(name);
}

/** Whether a parameter is a command or a connection string. */
export function isCarrier(name: string): boolean {
  return CARRIERS.has(name.toLowerCase()) || CARRIER_WORD.test(name);
}

/** Whether the value of a parameter may contain a secret, as far as its name tells. */
export function mayCarrySecret(name: string): boolean {
  return isCarrier(name) || isOwnSecret(name);
}

/** Whether a setting is a secret: by its name, or because a value for that name has come from a file. */
export function isSecretIn({ fromFiles }: Pick<ClusterState, "fromFiles">, name: string): boolean {
  return isOwnSecret(name) || fromFiles?.includes(name.toLowerCase()) === true;
}

/** The rule for every reader of the spec: secrets are hidden, and so are the commands and connection strings that may contain one. */
export function hiddenIn(state: Pick<ClusterState, "fromFiles">): Hides {
  return (name) => isCarrier(name) || isSecretIn(state, name);
}

/** The field of a change that makes these settings secrets. It is left out if they are, or if a member may not know it. */
export function newFromFiles(state: ClusterState, names: readonly string[] = []) {
  const fromFiles = names.filter((name) => !isSecretIn(state, name));
  return fromFiles.length === 0 || state.featureLevel < 8 ? {} : { fromFiles };
}

/** The kind of the value with this key in an object. */
export function placeIn(place: Place, key: string, hides: Hides, value?: unknown): Place {
  switch (place.kind) {
    case "secret":
      return SECRET;
    case "names":
      return place.each;
    case "settings":
      return hides(key, value) ? SECRET : PLAIN;
    default: {
      const field = Object.hasOwn(place.fields, key) ? place.fields[key] : undefined;
      return field ?? (SECRET_WORD.test(key) ? SECRET : PLAIN);
    }
  }
}

/** The kind of the items of a list. */
export function placeInList(place: Place): Place {
  return place.kind === "names" ? place.each : place;
}

/** The value at a path of the spec, with every secret masked. */
export function maskedAt(path: readonly string[], value: unknown, hides: Hides): unknown {
  const place = path.reduce((at, key) => placeIn(at, key, hides, value), SPEC_PLACE);
  return masked(value, place, hides);
}

/** The value as JSON, with every secret masked. */
export function masked(value: unknown, place: Place, hides: Hides, inText = maskedText): unknown {
  if (value === null || value === undefined) return null;
  if (place.kind === "secret") return MASK;
  if (typeof value === "string") return inText(value);
  if (Array.isArray(value)) return value.map((each) => masked(each, placeInList(place), hides, inText));
  if (typeof value !== "object") return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, each]) =>
      each === undefined ? [] : [[key, masked(each, placeIn(place, key, hides, each), hides, inText)]],
    ),
  );
}

/** The value of a parameter or setting for a reader. An empty one is shown: it is no secret, and no file could stand for it. */
export function maskedSetting(name: string, value: string, hides: Hides): string {
  return value !== "" && hides(name, value) ? MASK : maskedText(value);
}

/** A text with masked passwords. */
export function maskedText(text: string): string {
  return text.replace(PASSWORD_SAID, `$1${MASK}`).replace(PASSWORD_IN_URL, `$1${MASK}@`);
}

/** The same as the audit trail stores it below feature level 8, where a URL without a user keeps its password. */
export function maskedTextBefore8(text: string): string {
  return text.replace(PASSWORD_SAID, `$1${MASK}`).replace(/(:\/\/[^\s:/@]+:)[^\s@]+@/g, `$1${MASK}@`);
}

/** Whether a text contains a mask in place of a password. */
export function hasMask(text: string): boolean {
  const [said, inUrl] = [PASSWORD_SAID, PASSWORD_IN_URL].map((each) => text.match(each) ?? []);
  return [...(said ?? []), ...(inUrl ?? [])].some((found) => found.includes(MASK));
}

/**
 * The value that a caller means who got it masked and sends it back: the present one.
 *
 * @returns null for a mask without a present value.
 */
export function unmasked(given: string, present: string | undefined): string | null {
  if (given === MASK) return present ?? null;
  if (present !== undefined && given === maskedText(present)) return present;
  return hasMask(given) ? null : given;
}
