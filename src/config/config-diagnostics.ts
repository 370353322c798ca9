/** Helps to find an error in a configuration file: the line of a key, and common mistakes. */

import { describeHiddenCharacter } from "../base/plain-text.ts";

/**
 * Finds the line of `section.key`, of a key without a section, or of a section in a TOML text. Lines are
 * numbered from 1. Returns null if no line matches.
 */
export function findKeyLine(text: string, key: string): number | null {
  const [sectionOrKey = "", keyInSection] = key.split(".");
  let section = "";
  for (const [index, line] of text.split("\n").entries()) {
    const header = /^\s*\[+\s*"?([^\]"]+?)"?\s*\]+/.exec(line)?.[1];
    if (header !== undefined) {
      section = header;
      if (header === key) return index + 1;
      continue;
    }
    const name = /^\s*"?([A-Za-z0-9_.-]+)"?\s*=/.exec(line)?.[1];
    if (name === undefined) continue;
    const fullKey = section === "" ? name : `${section}.${name}`;
    if (fullKey === key || (keyInSection !== undefined && section === "" && name === sectionOrKey))
      return index + 1;
  }
  return null;
}

/**
 * Returns a hint, with a leading colon, if a line of invalid TOML has a common mistake. Otherwise returns an
 * empty text.
 */
export function syntaxHintFor(line: string): string {
  const hidden = describeHiddenCharacter(line);
  if (hidden !== null) return `: ${hidden} is in that line, type a plain space instead`;
  if (/=\s*(?:True|TRUE|False|FALSE)\s*(?:#|$)/.test(line)) return ": write true or false in lower case";
  return /=\s*[^\s"'[{\d]/.test(line) ? ": put text in double quotes" : "";
}
