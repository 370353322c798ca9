/** Collects the licences of everything that is compiled into the executable, with their full texts. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
}

const BUN = `Bun: MIT. It contains JavaScriptCore (LGPL-2.1), BoringSSL, SQLite, zlib and others: https://bun.sh/docs/project/license
`;

/**
 * Returns the licences of guacamole, Bun and all runtime dependencies as one text.
 * @param root the root of the repository, in which the npm packages are installed.
 * @throws {Error} if a package declares no licence.
 */
export function licences(root: string): string {
  const own = manifestAt(root);
  const found = new Map<string, string>();
  const waiting = Object.keys(own.dependencies ?? {});
  for (let name = waiting.pop(); name !== undefined; name = waiting.pop()) {
    if (found.has(name)) continue;
    const directory = join(root, "node_modules", name);
    const { version, license, dependencies = {} } = manifestAt(directory);
    if (license === undefined) throw new Error(`${name} does not say which licence it has`);
    found.set(name, `${name} ${version}: ${license}\n\n${textIn(directory)}`);
    waiting.push(...Object.keys(dependencies));
  }
  const line = `\n${"-".repeat(78)}\n`;
  const packages = [...found].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, text]) => text);
  const ours = `guacamole: ${own.license}\n\n${textIn(root)}`;
  return [ours, `The executable contains:\n\n${BUN}`, ...packages].join(line);
}

function manifestAt(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, "package.json"), "utf8")) as Manifest;
}

/**
 * Returns the text of a package's licence file, or an empty string, because some packages only name their
 * licence.
 */
function textIn(directory: string): string {
  const file = readdirSync(directory).find((name) => /^licen[cs]e/i.test(name));
  return file === undefined ? "" : readFileSync(join(directory, file), "utf8");
}
