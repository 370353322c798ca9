/** A configuration file with all that it includes, as one text that means the same in any directory. Files may have any encoding, so it is Latin-1. */
import { readdir, readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { messageOf } from "../../base/message-of.ts";

const INCLUDE =
  /^\s*(include(?:_if_exists|_dir)?)(?:\s*=\s*|\s+|(?='))(?:'((?:[^'\\]|\\.|'')*)'|([^\s#']+))\s*(?:#.*)?$/is;
/** As in PostgreSQL, which rejects a file that goes deeper. */
const DEPTH_MAX = 10;

/** Rejects if the file itself cannot be read. Whether an included one may be missing is for PostgreSQL to say. */
export async function readFlatConfig(file: string, depth = 0): Promise<string> {
  const lines: string[] = [];
  for (const line of (await readFile(file, "latin1")).split("\n")) {
    const [, word, quoted, bare = ""] = INCLUDE.exec(line) ?? [];
    if (word === undefined || depth >= DEPTH_MAX) {
      lines.push(line);
      continue;
    }
    const name = quoted?.replaceAll(/''|\\(.)/g, (_all, escaped: string = "'") => escaped) ?? bare;
    const path = resolve(dirname(file), Buffer.from(name, "latin1").toString());
    const read = word.toLowerCase() === "include_dir" ? readDirectory : readFlatConfig;
    lines.push(`# ${line}`, await read(path, depth + 1).catch(asComment));
  }
  return lines.join("\n");
}

async function readDirectory(directory: string, depth: number): Promise<string> {
  const names = (await readdir(directory)).filter((name) => /^[^.].*\.conf$/.test(name)).sort();
  const texts = names.map((name) => readFlatConfig(join(directory, name), depth).catch(asComment));
  return (await Promise.all(texts)).join("\n");
}

function asComment(error: unknown): string {
  return `# ${encodeURI(messageOf(error))}`;
}
