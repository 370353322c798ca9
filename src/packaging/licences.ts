/** Collects the licences of everything that is compiled into the executable, with their full texts. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly dependencies?: Readonly<Record<string, string>>;
}

const BUN_LICENCE_NOTICE = `Bun: MIT. It contains JavaScriptCore (LGPL-2.1), BoringSSL, SQLite, zlib and others: https://bun.sh/docs/project/license
`;

/**
 * Returns the licences of guacamole, Bun and all runtime dependencies as one text.
 * @param root the root of the repository, in which the npm packages are installed.
 * @throws {Error} if a package declares no licence.
 */
export function licences(root: string): string {
  const rootManifest = manifestAt(root);
  const licenceByPackage = new Map<string, string>();
  const pendingNames = Object.keys(rootManifest.dependencies ?? {});
  for (let name = pendingNames.pop(); name !== undefined; name = pendingNames.pop()) {
    if (licenceByPackage.has(name)) continue;
    const directory = join(root, "node_modules", name);
    const { version, license, dependencies = {} } = manifestAt(directory);
    if (license === undefined) throw new Error(`${name} does not say which licence it has`);
    licenceByPackage.set(name, `${name} ${version}: ${license}\n\n${licenceTextIn(directory)}`);
    pendingNames.push(...Object.keys(dependencies));
  }
  const separator = `\n${"-".repeat(78)}\n`;
  const packages = [...licenceByPackage].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, text]) => text);
  const guacamoleLicence = `guacamole: ${rootManifest.license}\n\n${licenceTextIn(root)}`;
  return [guacamoleLicence, `The executable contains:\n\n${BUN_LICENCE_NOTICE}`, ...packages].join(separator);
}

function manifestAt(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, "package.json"), "utf8")) as Manifest;
}

/**
 * Returns the text of a package's licence file, or an empty string, because some packages only name their
 * licence.
 */
function licenceTextIn(directory: string): string {
  const file = readdirSync(directory).find((name) => /^licen[cs]e/i.test(name));
  return file === undefined ? "" : readFileSync(join(directory, file), "utf8");
}
