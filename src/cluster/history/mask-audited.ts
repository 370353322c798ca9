/**
 * Masks an entry of the audit trail again when it is read. The entry may have been stored before a new
 * masking rule or a spec file made one of its values a secret.
 */
import type { AuditedValue } from "../command.ts";
import { type HidingRule, isSecretParameter, MASK, maskedText } from "../spec/secrets.ts";

/** Captures the parameter's name at the end of an audited path. The name may itself contain dots. */
const PARAMETER_PATH =
  /^spec\.(?:postgres\.parameters\.(?:cluster|primary|standby|members\.[^.]+)|declared\..+?\.(?:settings|databaseSettings\.[^.]+))\.(.+)$/;
/** Matches a key with a string value, in JSON that may be truncated at any point. */
const KEY_WITH_STRING = /"([\w.$]+)":"(?:[^"\\]|\\.)*"?/g;
/**
 * Matches any quoted string in such JSON, whether key or value. It captures the content, and the closing
 * quote if there is one.
 */
const QUOTED_STRING = /"((?:[^"\\]|\\.)*)("?)/g;

/** Returns the audited value with the masking that it would get if it were stored at present. */
export function maskAudited({ path, before, after }: AuditedValue, hides: HidingRule): AuditedValue {
  // Names that match `isSecretParameter` are skipped. Every stored entry has those parameters masked, and a
  // role may have such a name without being a secret.
  const isNewlySecret = (name: string) => hides(name) && !isSecretParameter(name);
  const isHidden = isNewlySecret(PARAMETER_PATH.exec(path)?.[1] ?? "");
  const mask = (json: string | null) => {
    if (json === null) return null;
    if (isHidden) return JSON.stringify(MASK);
    return json
      .replace(KEY_WITH_STRING, (all, name: string) => (isNewlySecret(name) ? `"${name}":"${MASK}"` : all))
      .replace(
        QUOTED_STRING,
        (_, text: string, closingQuote: string) => `"${maskedText(text)}${closingQuote}`,
      );
  };
  return { path, before: mask(before), after: mask(after) };
}
