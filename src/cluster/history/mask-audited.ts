/** An entry of the audit trail may be older than the feature level or the spec file that made a value secret. It is masked for whoever reads. */
import type { AuditedValue } from "../command.ts";
import { type Hides, isSecretParameter, MASK, maskedText } from "../spec/secrets.ts";

/** The name at the end of a parameter's path. It may have dots of its own. */
const PARAMETER =
  /^spec\.(?:postgres\.parameters\.(?:cluster|primary|standby|members\.[^.]+)|declared\..+?\.(?:settings|databaseSettings\.[^.]+))\.(.+)$/;
/** A name with a text as its value, in JSON that may be cut off anywhere. */
const NAMED_TEXT = /"([\w.$]+)":"(?:[^"\\]|\\.)*"?/g;
/** What is between the quotes of such a text, or of a name. */
const QUOTED = /"((?:[^"\\]|\\.)*)("?)/g;

/** The value as it would be stored today. */
export function maskAudited({ path, before, after }: AuditedValue, hides: Hides): AuditedValue {
  // Every release has masked those parameters, and a role may have such a name.
  const isLate = (name: string) => hides(name) && !isSecretParameter(name);
  const isHidden = isLate(PARAMETER.exec(path)?.[1] ?? "");
  const mask = (json: string | null) => {
    if (json === null) return null;
    if (isHidden) return JSON.stringify(MASK);
    return json
      .replace(NAMED_TEXT, (all, name: string) => (isLate(name) ? `"${name}":"${MASK}"` : all))
      .replace(QUOTED, (_, text: string, end: string) => `"${maskedText(text)}${end}`);
  };
  return { path, before: mask(before), after: mask(after) };
}
