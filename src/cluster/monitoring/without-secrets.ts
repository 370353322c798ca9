/** Takes secrets out of guacamole's own documents and logs, for a support bundle. It is stricter than the API, because a bundle is passed on. */
import { parseJson } from "../../base/nesting.ts";
import { hiddenIn, MASK, masked, maskedText, STATE_PLACE } from "../spec/secrets.ts";
import type { ClusterState } from "../state.ts";
import { withServerMessages } from "./server-messages.ts";
import { PLAIN_VALUE } from "./shown-spec.ts";

/** A variable or an option of a command that is named like a key, and its value. */
const ASSIGNED =
  /((?:(?:KEY|SECRET|TOKEN|PASS(?:PHRASE)?)(?:_ID)?|(?<=\w-|--)(?:key|secret|token|pass(?:phrase)?)(?:-id)?)=["'\\]*)([^\s"'\\]+)/g;
/** Secrets that have a form of their own. The first group stays. */
const FORMS: readonly RegExp[] = [
  /(-----BEGIN [A-Z ]*PRIVATE KEY-----)[^-]*/g,
  /(SCRAM-SHA-256\$)[\w+/=:$]+/g,
  /\b(md5)[0-9a-f]{32}\b/g,
  /\b(gcm[a-z]*_)[\w.-]{16,}/g,
  /\b(eyJ)[\w-]+\.[\w-]+\.[\w-]*/g,
  /\b((?:ldap|radius)[a-z]+=)(?:"[^"]*"|\S+)/g,
  /\b(PASSWORD\s+)E?'(?:[^']|'')*'?/gi,
  // In quotes it may have several words. In a line of a log the quotes are escaped.
  /(passw(?:or)?d\s*=\s*)(?:"(?:[^"\\\n]|\\.)*"?|\\".*|'(?:[^'\\\n]|\\.|'')*'?)/gi,
  ASSIGNED,
  /\b(https?:\/\/[^\s?"]+\?)[^\s"]+/g,
  // A hook's output, and all that an error of a row filter or a subscription quotes.
  /(the row filter of .*?: ).*/gs,
  /(refuses the switchover: ).*/gs,
  /(PostgreSQL's last error: [^"'«»„“]*)["'«»„“].*/gs,
  /(invalid \w+ value )".*/g,
  // Rows, in the errors of subscriptions.
  /((?:Key \(.{0,400}?\)=|[Ff]ailing row contains |(?:local|remote) (?:tuple|row) )(?=\()|invalid input (?:syntax|value) for [^:,]{0,200}: (?!\*)).*/gs,
];
/** The part that is kept of a failure of a hook or the webhook. */
const HOW_IT_FAILED =
  /\b(?:HTTP|ended with|exit code) \d{1,3}\b|the request failed \(\w+\)|no answer within \d+ s/;
/** In a path, the parameters of extensions and applications are quoted. There even a number may be a secret. */
const SECRET_PATH = /"|options|passw/;
/** Such a secret also occurs as an ordinary word, and masks in those places would give it away. */
const LIKE_A_WORD = /^(?:.{0,7}|[a-z]{8,11})$/;

/** The secrets of the cluster state, to look for them in all other texts. Hashes and verifiers are left to `FORMS`: there may be thousands. */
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

/** The keys that an environment or a command assigns, to look for them in other texts. */
export function assignedSecrets(text: string): readonly string[] {
  const values = [...text.matchAll(ASSIGNED), ...text.matchAll(/(PASSWORD=["']*)([^\s"']+)/g)];
  return values.map(([, , value = ""]) => value.replace(/;$/, ""));
}

/** The text without the known secrets, and without what has the form of one. */
export function textWithoutSecrets(text: string, known: readonly string[]): string {
  const withoutKnown = known
    .filter((secret) => !LIKE_A_WORD.test(secret) && text.includes(secret))
    // One may be a part of another.
    .sort((a, b) => b.length - a.length)
    .reduce((rest, secret) => rest.replaceAll(secret, MASK), text);
  return maskedText(FORMS.reduce((rest, form) => rest.replace(form, `$1${MASK}`), withoutKnown));
}

/** A JSON value without secrets, what hooks and receivers have said, and the texts that settings were changed from and to. */
export function documentWithoutSecrets(value: unknown, known: readonly string[], isOfHook = false): unknown {
  if (typeof value === "string") return textWithoutSecrets(withServerMessages(value), known);
  if (Array.isArray(value)) return value.map((each) => documentWithoutSecrets(each, known, isOfHook));
  if (!isObject(value)) return value;
  // A line of the log, a warning, or an event, which may be that of a warning.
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

/** The same for the log of a member or a supervisor, in either format. */
export function logWithoutSecrets(log: string, known: readonly string[]): string {
  const shown = (line: string): string => {
    try {
      return JSON.stringify(documentWithoutSecrets(parseJson(line), known));
    } catch {
      // The format `text`, or the runtime's last words. Where a field ends is not certain there.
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
