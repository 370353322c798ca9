/**
 * Masks an entry of the audit trail again when it is read. The entry may have been stored before a higher
 * feature level or a spec file made one of its values a secret.
 */
import type { AuditedValue } from "../command.ts";
import { type Hides, isSecretParameter, MASK, maskedText } from "../spec/secrets.ts";

/** Captures the parameter's name at the end of an audited path. The name may itself contain dots. */
const PARAMETER =
  /^spec\.(?:postgres\.parameters\.(?:cluster|primary|standby|members\.[^.]+)|declared\..+?\.(?:settings|databaseSettings\.[^.]+))\.(.+)$/;
/** Matches a key with a string value, in JSON that may be truncated at any point. */
const NAMED_TEXT = /"([\w.$]+)":"(?:[^"\\]|\\.)*"?/g;
/**
 * Matches any quoted string in such JSON, whether key or value. It captures the content, and the closing
 * quote if there is one.
 */
const QUOTED = /"((?:[^"\\]|\\.)*)("?)/g;

/** Returns the audited value with the masking that it would get if it were stored at present. */
export function maskAudited({ path, before, after }: AuditedValue, hides: Hides): AuditedValue {
  // Names that match `isSecretParameter` are skipped. Every release has already masked those parameters, and
  // a role may have such a name without being a secret.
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
