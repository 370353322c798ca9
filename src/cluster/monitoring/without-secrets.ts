/**
 * Removes secrets from guacamole's own documents and logs, for a support bundle. It is stricter than the API,
 * because a bundle is passed on to other people.
 */
import { parseJson } from "../../base/nesting.ts";
import { hiddenIn, MASK, masked, maskedText, STATE_PLACE } from "../spec/secrets.ts";
import type { ClusterState } from "../state.ts";
import { withServerMessages } from "./server-messages.ts";
import { PLAIN_VALUE } from "./shown-spec.ts";

/** Matches a variable or a command-line option whose name suggests a secret, and its value. */
const ASSIGNED =
  /((?:(?:KEY|SECRET|TOKEN|PASS(?:PHRASE)?)(?:_ID)?|(?<=\w-|--)(?:key|secret|token|pass(?:phrase)?)(?:-id)?)=["'\\]*)([^\s"'\\]+)/g;
/**
 * Match the secrets that can be recognized by their form. The first group of each pattern is kept, and the
 * rest is masked.
 */
const FORMS: readonly RegExp[] = [
  /(-----BEGIN [A-Z ]*PRIVATE KEY-----)[^-]*/g,
  /(SCRAM-SHA-256\$)[\w+/=:$]+/g,
  /\b(md5)[0-9a-f]{32}\b/g,
  /\b(gcm[a-z]*_)[\w.-]{16,}/g,
  /\b(eyJ)[\w-]+\.[\w-]+\.[\w-]*/g,
  /\b((?:ldap|radius)[a-z]+=)(?:"[^"]*"|\S+)/g,
  /\b(PASSWORD\s+)E?'(?:[^']|'')*'?/gi,
  // A quoted password may have several words. In a log line the quotes are escaped.
  /(passw(?:or)?d\s*=\s*)(?:"(?:[^"\\\n]|\\.)*"?|\\".*|'(?:[^'\\\n]|\\.|'')*'?)/gi,
  ASSIGNED,
  /\b(https?:\/\/[^\s?"]+\?)[^\s"]+/g,
  // These patterns mask a hook's output, and everything that an error of a row filter or a subscription
  // quotes.
  /(the row filter of .*?: ).*/gs,
  /(refuses the switchover: ).*/gs,
  /(PostgreSQL's last error: [^"'«»„“]*)["'«»„“].*/gs,
  /(invalid \w+ value )".*/g,
  // This pattern masks the rows that the errors of subscriptions quote.
  /((?:Key \(.{0,400}?\)=|[Ff]ailing row contains |(?:local|remote) (?:tuple|row) )(?=\()|invalid input (?:syntax|value) for [^:,]{0,200}: (?!\*)).*/gs,
];
/** Matches the only part of a hook's or webhook's failure message that is kept. */
const HOW_IT_FAILED =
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
const LIKE_A_WORD = /^(?:.{0,7}|[a-z]{8,11})$/;

/**
 * Returns the secrets in the cluster state, so that they can be removed from all other texts. Hashes and
 * SCRAM verifiers are left to `FORMS`, because there may be thousands.
 */
export function secretsOf(state: ClusterState): readonly string[] {
  const differing = (whole: unknown, shown: unknown): readonly string[] => {
    if (typeof whole === "string") return shown === MASK ? [whole] : [];
    if (!isObject(whole)) return [];
    return Object.entries(whole).flatMap(([key, each]) =>
      differing(each, isObject(shown) ? shown[key] : shown),
    );
  };
  return differing(state, masked(state, STATE_PLACE, hiddenIn(state))).filter(
    (secret) => !/^SCRAM-SHA-256\$|^[0-9a-f]{64}$/.test(secret),
  );
}

/**
 * Returns the secret values that an environment or a command line assigns, so that they can be removed from
 * other texts.
 */
export function assignedSecrets(text: string): readonly string[] {
  const values = [...text.matchAll(ASSIGNED), ...text.matchAll(/(PASSWORD=["']*)([^\s"']+)/g)];
  return values.map(([, , value = ""]) => value.replace(/;$/, ""));
}

/** Masks the known secrets in a text, and everything that has the form of a secret. */
export function textWithoutSecrets(text: string, known: readonly string[]): string {
  const withoutKnown = known
    .filter((secret) => !LIKE_A_WORD.test(secret) && text.includes(secret))
    // The longest secret is masked first, because one secret may be part of another.
    .sort((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, MASK), text);
  return maskedText(FORMS.reduce((rest, form) => rest.replace(form, `$1${MASK}`), withoutKnown));
}

/**
 * Masks the secrets in a JSON value, the output of hooks and receivers, and the old and new texts of changed
 * settings.
 * @param isOfHook whether the value is part of an object about a hook or a receiver.
 */
export function documentWithoutSecrets(value: unknown, known: readonly string[], isOfHook = false): unknown {
  if (typeof value === "string") return textWithoutSecrets(withServerMessages(value), known);
  if (Array.isArray(value)) return value.map((each) => documentWithoutSecrets(each, known, isOfHook));
  if (!isObject(value)) return value;
  // The object may be a log line, a warning or an event, including the event of a warning. Each has its kind
  // in a different field.
  const { event, code, name, fields } = value;
  const kind = [event, code, ...(isObject(fields) ? [name, fields["code"]] : [])].join(" ");
  const isHook = isOfHook || "hook" in value || "receiver" in value || /\b(?:hook\b|notif)/.test(kind);
  const shown = (key: string, each: unknown): unknown => {
    if (each === null || each === undefined || each === "") return each;
    if (isHook && /^(?:detail|message|text|problem)$/.test(key))
      return [HOW_IT_FAILED.exec(String(each))?.[0] ?? [], MASK].flat().join(" ");
    if ("path" in value && (key === "before" || key === "after"))
      return !isObject(each) &&
        PLAIN_VALUE.test(String(each).replace(/^"|"$/g, "")) &&
        !SECRET_PATH.test(String(value["path"]))
        ? each
        : MASK;
    return documentWithoutSecrets(each, known, isHook);
  };
  return mapValues(value, shown);
}

/**
 * Masks the log of a member or a supervisor as `documentWithoutSecrets` does. The log may be in the JSON or
 * the text format.
 */
export function logWithoutSecrets(log: string, known: readonly string[]): string {
  const shown = (line: string): string => {
    try {
      return JSON.stringify(documentWithoutSecrets(parseJson(line), known));
    } catch {
      // The line is in the format `text`, or is the runtime's crash output. The end of a field is not certain
      // there, so the rest of the line is masked after a sensitive field.
      const cut = line
        .replace(/( (?:hook|notify|audit)\.\S+ .*?\b(?:detail|problem|changes|values)=).*/, `$1${MASK}`)
        .replaceAll("\\n", "\n");
      const quoted = known.map((secret) => JSON.stringify(secret).slice(1, -1));
      return textWithoutSecrets(withServerMessages(cut), [...known, ...quoted]).replaceAll("\n", "\\n");
    }
  };
  return log
    .split("\n")
    .map((line) => (line === "" ? line : shown(line)))
    .join("\n");
}

function mapValues(object: object, map: (key: string, value: unknown) => unknown): unknown {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(key, value)]));
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}
