/**
 * Reads a PostgreSQL configuration file and inlines all files that it includes, so that the resulting text
 * means the same in any directory. The files may have any encoding, so they are read as Latin-1, which
 * preserves every byte.
 */
import { readdir, readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { messageOf } from "../../base/message-of.ts";

const INCLUDE_DIRECTIVE =
  /^\s*(include(?:_if_exists|_dir)?)(?:\s*=\s*|\s+|(?='))(?:'((?:[^'\\]|\\.|'')*)'|([^\s#']+))\s*(?:#.*)?$/is;
/**
 * The maximum nesting depth of includes. PostgreSQL has the same limit, and rejects a file that nests deeper.
 */
const DEPTH_MAX = 10;

/**
 * Returns the text of `file` with its includes inlined, and rejects if `file` itself cannot be read. An
 * included file that cannot be read becomes a comment, because PostgreSQL decides whether that is an error.
 */
export async function readFlatConfig(file: string, depth = 0): Promise<string> {
  const lines: string[] = [];
  for (const line of (await readFile(file, "latin1")).split("\n")) {
    const [, directive, quoted, unquoted = ""] = INCLUDE_DIRECTIVE.exec(line) ?? [];
    if (directive === undefined || depth >= DEPTH_MAX) {
      lines.push(line);
      continue;
    }
    const name = quoted?.replaceAll(/''|\\(.)/g, (_all, escaped: string = "'") => escaped) ?? unquoted;
    const path = resolve(dirname(file), Buffer.from(name, "latin1").toString());
    const readIncluded = directive.toLowerCase() === "include_dir" ? readDirectory : readFlatConfig;
    lines.push(`# ${line}`, await readIncluded(path, depth + 1).catch(asComment));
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
