/** Collects the licences of everything that is compiled into the executable, with their full texts. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { manifestAt, runtimeDependencies } from "./dependencies.ts";

const BUN_LICENCE_NOTICE = `Bun: MIT. It contains JavaScriptCore (LGPL-2.1), BoringSSL, SQLite, zlib and others: https://bun.sh/docs/project/license
`;

/**
 * Returns the licences of guacamole, Bun and all runtime dependencies as one text.
 * @param root the root of the repository, in which the npm packages are installed.
 * @throws {Error} if a package declares no licence.
 */
export function licences(root: string): string {
  const separator = `\n${"-".repeat(78)}\n`;
  const packages = runtimeDependencies(root).map(
    ({ name, version, license, directory }) =>
      `${name} ${version}: ${license}\n\n${licenceTextIn(directory)}`,
  );
  const guacamoleLicence = `guacamole: ${manifestAt(root).license}\n\n${licenceTextIn(root)}`;
  return [guacamoleLicence, `The executable contains:\n\n${BUN_LICENCE_NOTICE}`, ...packages].join(separator);
}

/**
 * Returns the text of a package's licence file, or an empty string, because some packages only name their
 * licence.
 */
function licenceTextIn(directory: string): string {
  const file = readdirSync(directory)
    .toSorted()
    .find((name) => /^licen[cs]e/i.test(name));
  return file === undefined ? "" : readFileSync(join(directory, file), "utf8");
}
