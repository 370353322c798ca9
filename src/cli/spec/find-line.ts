/**
 * Finds the path in a spec file to which a member's refusal refers. A member never sees the file, so its
 * refusal mentions only fields, names and values.
 */
import { isRecord } from "../../base/records.ts";
import type { Path } from "./coerce-to-schema.ts";

/**
 * Converts the field of an API error to a path in the spec.
 * @param field keys separated by dots, possibly truncated.
 * @returns the longest prefix of the field that exists in the spec.
 */
export function pathOfField(spec: unknown, field: string): Path {
  // In errors, rules are numbered from 1, as `guacamole hba show` lists them.
  const [, list, position] = /^(?:access\.)?(rules|identMaps)\.(\d+)$/.exec(field) ?? [];
  return list === undefined
    ? longestExistingPath(spec, field)
    : ["access", list, String(Number(position) - 1)];
}

function longestExistingPath(spec: unknown, field: string): Path {
  // A key may itself contain dots, so the longest matching key is taken.
  const [next] = entriesOf(spec)
    .filter(([key]) => `${field}.`.startsWith(`${key}.`))
    .sort(([a], [b]) => b.length - a.length);
  return next === undefined
    ? []
    : [next[0], ...longestExistingPath(next[1], field.slice(next[0].length + 1))];
}

/**
 * Returns the spec paths that best match an error message. A path scores for each of its keys that the
 * message mentions, and for its value. The message must mention at least the path's last key or its value.
 * Several paths are returned if they have the same best score.
 */
export function pathsMentionedIn(spec: unknown, errorMessage: string): readonly Path[] {
  let best: { score: number; paths: Path[] } = { score: 0, paths: [] };
  const visit = (value: unknown, path: Path, parentScore: number) => {
    for (const [key, each] of entriesOf(value)) {
      const keyScore = Array.isArray(value) ? 0 : mentionScore(errorMessage, key);
      const entryScore = keyScore + (typeof each === "string" ? mentionScore(errorMessage, each) : 0);
      const [score, entryPath] = [parentScore + entryScore, [...path, key]];
      if (entryScore > 0 && score > best.score) best = { score, paths: [] };
      if (entryScore > 0 && score === best.score) best.paths.push(entryPath);
      visit(each, entryPath, parentScore + keyScore);
    }
  };
  visit(spec, [], 0);
  return best.paths;
}

/**
 * Scores how clearly a message mentions a word: 2 in quotes, 1 without quotes, 0 not at all. A number or a
 * lowercase word may belong to the message's own wording, so without quotes it scores only before a colon or
 * as part of a dotted path.
 */
function mentionScore(errorMessage: string, word: string): number {
  if (word === "" || !errorMessage.includes(word)) return 0;
  if (errorMessage.includes(`'${word}'`) || errorMessage.includes(`"${word}"`)) return 2;
  const lookahead = /^([a-z]+|\d+)$/.test(word) ? String.raw`(?=:|\.\w)` : String.raw`(?![\w-])`;
  return new RegExp(String.raw`(?<![\w-])${RegExp.escape(word)}${lookahead}`).test(errorMessage) ? 1 : 0;
}

function entriesOf(value: unknown): (readonly [string, unknown])[] {
  return isRecord(value) || Array.isArray(value) ? Object.entries(value) : [];
}
