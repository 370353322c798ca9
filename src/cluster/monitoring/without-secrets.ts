/**
 * Removes secrets from guacamole's own documents and logs, for a support bundle. It is stricter than the API,
 * because a bundle is passed on to other people.
 */
import { parseJson } from "../../base/nesting.ts";
import { mapValues } from "../../base/records.ts";
import { defaultHidingRule, MASK, masked, maskedText, STATE_LAYOUT } from "../spec/secrets.ts";
import type { ClusterState } from "../state.ts";
import { filterEmbeddedServerLog } from "./server-messages.ts";
import { PLAIN_VALUE } from "./spec-for-bundle.ts";

/** Matches a variable or a command-line option whose name suggests a secret, and its value. */
const SECRET_ASSIGNMENT =
  /((?:(?:KEY|SECRET|TOKEN|PASS(?:PHRASE)?)(?:_ID)?|(?<=\w-|--)(?:key|secret|token|pass(?:phrase)?)(?:-id)?)=["'\\]*)([^\s"'\\]+)/g;
/**
 * Match the secrets that can be recognized by their form. The first group of each pattern is kept, and the
 * rest is masked.
 */
const SECRET_PATTERNS: readonly RegExp[] = [
  /(-----BEGIN [A-Z ]*PRIVATE KEY-----)[^-]*/g,
  /(SCRAM-SHA-256\$)[\w+/=:$]+/g,
  /\b(md5)[0-9a-f]{32}\b/g,
  /\b(gcm[a-z]*_)[\w.-]{16,}/g,
  /\b(eyJ)[\w-]+\.[\w-]+\.[\w-]*/g,
  /\b((?:ldap|radius)[a-z]+=)(?:"[^"]*"|\S+)/g,
  /\b(PASSWORD\s+)E?'(?:[^']|'')*'?/gi,
  // A quoted password may have several words. In a log line the quotes are escaped.
  /(passw(?:or)?d\s*=\s*)(?:"(?:[^"\\\n]|\\.)*"?|\\".*|'(?:[^'\\\n]|\\.|'')*'?)/gi,
  SECRET_ASSIGNMENT,
  /\b(https?:\/\/[^\s?"]+\?)[^\s"]+/g,
  // These patterns mask the output of hooks and receivers in sentences, which any log line may quote. A
  // stored log may have a refusal at shutdown in any of these wordings.
  /(the hook \S+ of \S+ (?:ran|failed): ).*/gs,
  /(do not reach the (?:webhook|on-event hook): ).*/gs,
  /((?:refuses the switchover|hook refused it|before-switchover refuses): ).*/gs,
  // These patterns mask everything that an error of a row filter or a subscription quotes.
  /(the row filter of .*?: ).*/gs,
  /(PostgreSQL's last error: [^"'«»„“]*)["'«»„“].*/gs,
  /(invalid \w+ value )".*/g,
  // This pattern masks the rows that the errors of subscriptions quote.
  /((?:Key \(.{0,400}?\)=|[Ff]ailing row contains |(?:local|remote) (?:tuple|row) )(?=\()|invalid input (?:syntax|value) for [^:,]{0,200}: (?!\*)).*/gs,
];
/** Matches a log line in the format `text` from the first field that may quote a hook, a receiver or a user. */
const SENSITIVE_FIELD_AND_REST =
  /( (?:(?:hook|notify|audit)\.\S+|log\.repeats-ended) .*?\b(?:detail|problem|changes|values)=).*/;
/** Matches the only part of a hook's or webhook's failure message that is kept. */
const FAILURE_SUMMARY =
  /\b(?:HTTP|ended with|exit code) \d{1,3}\b|the request failed \(\w+\)|no answer within \d+ s/;
/**
 * Matches the path of a changed setting in which even a number may be a secret. The parameters of extensions
 * and applications are recognized by the quotes around them.
 */
const SECRET_PATH = /"|options|passw/;
/**
 * Matches a secret that may also occur as an ordinary word. Such a secret is not searched for, because masks
 * in the place of that word would reveal it.
 */
const WORD_LIKE_SECRET = /^(?:.{0,7}|[a-z]{8,11})$/;

/** Each file of a bundle asks for the secrets, and finding them walks the whole state. */
const secretsCache = new WeakMap<ClusterState, readonly string[]>();

/**
 * Returns the secrets in the cluster state, so that they can be removed from all other texts. Hashes and
 * SCRAM verifiers are left to `SECRET_PATTERNS`, because there may be thousands.
 */
export function secretsOf(state: ClusterState): readonly string[] {
  const cached = secretsCache.get(state);
  if (cached !== undefined) return cached;
  const maskedStringsOf = (original: unknown, maskedValue: unknown): readonly string[] => {
    if (typeof original === "string") return maskedValue === MASK ? [original] : [];
    if (!isObject(original)) return [];
    return Object.entries(original).flatMap(([key, each]) =>
      maskedStringsOf(each, isObject(maskedValue) ? maskedValue[key] : maskedValue),
    );
  };
  const secrets = maskedStringsOf(state, masked(state, STATE_LAYOUT, defaultHidingRule(state))).filter(
    (secret) => !/^SCRAM-SHA-256\$|^[0-9a-f]{64}$/.test(secret),
  );
  secretsCache.set(state, secrets);
  return secrets;
}

/**
 * Returns the secret values that an environment or a command line assigns, so that they can be removed from
 * other texts.
 */
export function assignedSecrets(text: string): readonly string[] {
  const values = [...text.matchAll(SECRET_ASSIGNMENT), ...text.matchAll(/(PASSWORD=["']*)([^\s"']+)/g)];
  return values.map(([, , value = ""]) => value.replace(/;$/, ""));
}

/** Masks the known secrets in a text, and everything that has the form of a secret. */
export function textWithoutSecrets(text: string, knownSecrets: readonly string[]): string {
  const withoutKnown = knownSecrets
    .filter((secret) => !WORD_LIKE_SECRET.test(secret) && text.includes(secret))
    // The longest secret is masked first, because one secret may be part of another.
    .sort((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, MASK), text);
  return maskedText(
    SECRET_PATTERNS.reduce((rest, pattern) => rest.replace(pattern, `$1${MASK}`), withoutKnown),
  );
}

/**
 * Masks the secrets in a JSON value, the output of hooks and receivers, and the old and new texts of changed
 * settings.
 * @param isInsideHook whether the value is part of an object about a hook or a receiver.
 */
export function documentWithoutSecrets(
  value: unknown,
  knownSecrets: readonly string[],
  isInsideHook = false,
): unknown {
  if (typeof value === "string") return textWithoutSecrets(filterEmbeddedServerLog(value), knownSecrets);
  if (Array.isArray(value))
    return value.map((each) => documentWithoutSecrets(each, knownSecrets, isInsideHook));
  if (!isObject(value)) return value;
  // The object may be a log line, the summary of a repeated one, a warning or an event, including the event of
  // a warning. Each has its kind in a different field.
  const { event, of: repeatedEvent, code, name, fields } = value;
  const kind = [event, repeatedEvent, code, ...(isObject(fields) ? [name, fields["code"]] : [])].join(" ");
  const isHook = isInsideHook || "hook" in value || "receiver" in value || /\b(?:hook\b|notif)/.test(kind);
  const maskField = (key: string, each: unknown): unknown => {
    if (each === null || each === undefined || each === "") return each;
    if (isHook && /^(?:detail|message|text|problem)$/.test(key))
      return [FAILURE_SUMMARY.exec(String(each))?.[0] ?? [], MASK].flat().join(" ");
    if ("path" in value && (key === "before" || key === "after"))
      return !isObject(each) &&
        PLAIN_VALUE.test(String(each).replace(/^"|"$/g, "")) &&
        !SECRET_PATH.test(String(value["path"]))
        ? each
        : MASK;
    return documentWithoutSecrets(each, knownSecrets, isHook);
  };
  return mapValues(value, (each, key) => maskField(key, each));
}

/**
 * Masks the log of a member or a supervisor as `documentWithoutSecrets` does. The log may be in the JSON or
 * the text format.
 */
export function logWithoutSecrets(log: string, knownSecrets: readonly string[]): string {
  const maskLine = (line: string): string => {
    try {
      return JSON.stringify(documentWithoutSecrets(parseJson(line), knownSecrets));
    } catch {
      // The line is in the format `text`, or is the runtime's crash output. The end of a field is not certain
      // there, so the rest of the line is masked after a sensitive field.
      const truncatedLine = line.replace(SENSITIVE_FIELD_AND_REST, `$1${MASK}`).replaceAll("\\n", "\n");
      const escapedSecrets = knownSecrets.map((secret) => JSON.stringify(secret).slice(1, -1));
      return textWithoutSecrets(filterEmbeddedServerLog(truncatedLine), [
        ...knownSecrets,
        ...escapedSecrets,
      ]).replaceAll("\n", "\\n");
    }
  };
  return log
    .split("\n")
    .map((line) => (line === "" ? line : maskLine(line)))
    .join("\n");
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
