/**
 * Defines which parts of the cluster state are secret, and masks them.
 *
 * Secrets are identified by their position in the state. The names that people choose for roles, databases,
 * members and rules do not matter, so a role called `secret_agent` is shown. A field that is not listed in
 * this file is masked if its name suggests a secret, so a future field is hidden rather than shown. For
 * parameters, settings and the options of `pg_hba.conf` rules, `hiddenIn` decides.
 */

import { MADE_KINDS, OBJECT_KINDS } from "../roles/grants.ts";
import type { ClusterState } from "../state.ts";

/** Describes where the secrets are within a JSON value. */
export type Place =
  | { readonly kind: "secret" }
  /** An object with known fields. An unlisted field is a secret only if its name suggests one. */
  | { readonly kind: "fields"; readonly fields: Readonly<Record<string, Place>> }
  /** A list, or an object whose keys are names that users choose. All items have the layout `each`. */
  | { readonly kind: "names"; readonly each: Place }
  /**
   * An object whose keys are parameters or rule options. A `Hides` function decides which of the values are
   * secret.
   */
  | { readonly kind: "settings" };

/** Decides whether the value of a parameter is masked. */
export type Hides = (parameter: string, value?: unknown) => boolean;

const SECRET: Place = { kind: "secret" };
const PLAIN = fields({});
/** The layout of an object that maps parameter names to values. */
const SETTINGS_PLACE: Place = { kind: "settings" };

/** The layout of a `pg_hba.conf` rule. */
export const RULE_PLACE: Place = fields({ options: SETTINGS_PLACE });

const ROLE = fields({
  password: SECRET,
  logins: fields({ selfVerifier: SECRET, aVerifier: SECRET, bVerifier: SECRET }),
  memberOf: names(PLAIN),
  settings: SETTINGS_PLACE,
  databaseSettings: names(SETTINGS_PLACE),
});
/** The layout of privileges, keyed by role. */
const GRANTS = names(PLAIN);
const OF_OBJECTS = Object.fromEntries(OBJECT_KINDS.map((kind) => [kind, names(GRANTS)]));
/** The layout of default privileges, keyed by the role that creates the objects. */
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

/** The layout of a `ClusterSpec`, together with the members' tags that a spec document also has. */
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

/** The layout of a `ClusterState`. */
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
/** PostgreSQL's parameters that are commands or connection strings. People write passwords into them. */
const CARRIERS: ReadonlySet<string> = new Set([
  "archive_cleanup_command",
  "archive_command",
  "primary_conninfo",
  "recovery_end_command",
  "restore_command",
  "ssl_passphrase_command",
]);
/**
 * Matches the settings of extensions and applications whose names suggest a command or a connection string.
 */
const CARRIER_WORD =
  /\..*(?:command|program|script|conninfo|conn(?:ection)?_?str(?:ing)?|dsn|(?<![a-z])ur[il])$/i;
/** Matches the settings of applications whose names suggest a secret, such as `app.api_token`. */
const OWN_SECRET_WORD = /\..*(?:key|token|salt|credential)/i;
/** This pattern and the next find a password inside a longer value: a connection string or a URL. */
const PASSWORD_SAID = /(passw(?:or)?d\s*=\s*)(?:'[^']*'|\S+)/gi;
const PASSWORD_IN_URL = /(:\/\/[^\s:/@]*:)[^\s@]+@/g;

export const MASK = "***";

function fields(of: Readonly<Record<string, Place>>): Place {
  return { kind: "fields", fields: of };
}

function names(each: Place): Place {
  return { kind: "names", each };
}

/** Checks whether a parameter's name shows that its value is always a secret. */
export function isSecretParameter(name: string): boolean {
  return SECRET_WORD.test(name);
}

/**
 * Checks whether a name suggests a secret, like `isSecretParameter`, but also recognizes the keys and tokens
 * of applications.
 */
export function isOwnSecret(name: string): boolean {
  return isSecretParameter(name) || OWN_SECRET_WORD.test(name);
}

/** Checks whether a parameter is a command or a connection string. */
export function isCarrier(name: string): boolean {
  return CARRIERS.has(name.toLowerCase()) || CARRIER_WORD.test(name);
}

/** Checks whether a parameter's name suggests that its value may contain a secret. */
export function mayCarrySecret(name: string): boolean {
  return isCarrier(name) || isOwnSecret(name);
}

/**
 * Checks whether a setting is a secret, either by its name or because a value for that name was once read
 * from a file (`fromFiles`).
 */
export function isSecretIn({ fromFiles }: Pick<ClusterState, "fromFiles">, name: string): boolean {
  return isOwnSecret(name) || fromFiles?.includes(name.toLowerCase()) === true;
}

/**
 * Returns the hiding rule for ordinary readers of the spec. It hides secrets, and the commands and connection
 * strings that may contain one.
 */
export function hiddenIn(state: Pick<ClusterState, "fromFiles">): Hides {
  return (name) => isCarrier(name) || isSecretIn(state, name);
}

/**
 * Returns the `fromFiles` field of a spec change, which records these settings as secrets. The field is
 * omitted if all of them are secrets already, and below feature level 8, where a member may not know the
 * field.
 */
export function newFromFiles(state: ClusterState, names: readonly string[] = []) {
  const fromFiles = names.filter((name) => !isSecretIn(state, name));
  return fromFiles.length === 0 || state.featureLevel < 8 ? {} : { fromFiles };
}

/** Returns the layout of the value under `key` in an object. */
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

/** Returns the layout of the items of a list. */
export function placeInList(place: Place): Place {
  return place.kind === "names" ? place.each : place;
}

/** Masks every secret in a value that lies at `path` in the spec. */
export function maskedAt(path: readonly string[], value: unknown, hides: Hides): unknown {
  const place = path.reduce((at, key) => placeIn(at, key, hides, value), SPEC_PLACE);
  return masked(value, place, hides);
}

/**
 * Returns a copy of a JSON value with every secret masked.
 * @param inText masks the passwords inside all other strings.
 */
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

/**
 * Returns the value of a parameter or setting as a reader may see it. An empty value is never masked, because
 * it is no secret, and it could not be supplied from a file.
 */
export function maskedSetting(name: string, value: string, hides: Hides): string {
  return value !== "" && hides(name, value) ? MASK : maskedText(value);
}

/** Masks the passwords in the connection strings and URLs of a text. */
export function maskedText(text: string): string {
  return text.replace(PASSWORD_SAID, `$1${MASK}`).replace(PASSWORD_IN_URL, `$1${MASK}@`);
}

/**
 * Masks a text as the audit trail does below feature level 8. Unlike `maskedText`, it leaves the password in
 * a URL without a user name.
 */
export function maskedTextBefore8(text: string): string {
  return text.replace(PASSWORD_SAID, `$1${MASK}`).replace(/(:\/\/[^\s:/@]+:)[^\s@]+@/g, `$1${MASK}@`);
}

/** Checks whether a text contains a mask instead of a password. */
export function hasMask(text: string): boolean {
  const [said, inUrl] = [PASSWORD_SAID, PASSWORD_IN_URL].map((each) => text.match(each) ?? []);
  return [...(said ?? []), ...(inUrl ?? [])].some((found) => found.includes(MASK));
}

/**
 * Resolves a value that a caller may have received masked and sent back. The masked form of the current value
 * stands for the current value.
 *
 * @returns null if the value contains a mask that does not correspond to a current value.
 */
export function unmasked(given: string, present: string | undefined): string | null {
  if (given === MASK) return present ?? null;
  if (present !== undefined && given === maskedText(present)) return present;
  return hasMask(given) ? null : given;
}
