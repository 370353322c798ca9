/** Describes one part of the executable, and reads such a description from an npm package. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { manifestAt } from "../dependencies.ts";
import { installLockedPackages } from "../locked-packages.ts";
import { filesIn } from "../package-tree.ts";

export const ROOT = join(import.meta.dir, "../../..");
/** The packages in this directory are only read for their licences. None of them is compiled in. */
const SOURCES = join(ROOT, ".tools/notices");
const LICENCE_FILE = /^(?:licen[cs]e|copying|copyright|notice)/i;

/** A licence or a notice, with the name of the file or place that it is taken from. */
export type LicenceText = readonly [source: string, text: string];

export interface Component {
  readonly name: string;
  /** Null if the maker of the bundle that contains the component does not publish its version. */
  readonly version: string | null;
  /** An SPDX expression. */
  readonly license: string;
  /** The home of the source code. Null for an npm package, which its name identifies, and for guacamole's own code. */
  readonly website: string | null;
  /** Marks guacamole's own code, which a scanner must not take for an npm package of that name. */
  readonly isOwn?: true;
  readonly texts: readonly LicenceText[];
  /** The components that this one links or bundles. */
  readonly parts: readonly Component[];
}

export function installLicenceSources(): void {
  installLockedPackages(import.meta.dir, SOURCES, "--omit=optional");
}

/** Returns the directory of a package that is read for its licence. @throws {Error} if it is not installed. */
export function licenceSource(name: string): string {
  const directory = join(SOURCES, "node_modules", name);
  if (existsSync(directory)) return directory;
  throw new Error(
    `The executable contains ${name}, whose licence is not at hand. Run 'bun add --exact --lockfile-only ${name}' in src/packaging/notices.`,
  );
}

/** Describes the npm package in a directory. @throws {Error} if it declares no licence. */
export function npmComponent(directory: string): Component {
  const { name, version, license, licenses } = manifestAt(directory);
  const expression = license ?? licenses?.map(({ type }) => type).join(" OR ");
  if (!expression) throw new Error(`${name} does not say which licence it has`);
  return { name, version, license: expression, website: null, texts: licenceTextsIn(directory), parts: [] };
}

/** Describes a package inside somebody else's bundle. The installed copy may have another version. */
export function bundledComponent(name: string): Component {
  return { ...npmComponent(licenceSource(name)), version: null };
}

/** Returns a package's licence and notice files. Without any, it returns what its README or manifest says. */
export function licenceTextsIn(directory: string): readonly LicenceText[] {
  const read = (path: string) => readFileSync(join(directory, path), "utf8");
  const names = readdirSync(directory).toSorted();
  const files = names
    .filter((name) => LICENCE_FILE.test(name))
    .flatMap((name) =>
      statSync(join(directory, name)).isDirectory()
        ? filesIn(join(directory, name)).map((path) => join(name, path))
        : name,
    );
  if (files.length > 0) return files.map((path) => [path, read(path)]);
  const readme = names.find((name) => /^readme/i.test(name));
  const section = readme && /^#*\s*licen[cs]e\s*$[\s\S]*?(?=^#|(?![\s\S]))/im.exec(read(readme))?.[0];
  if (readme && section) return [[readme, section]];
  const { author } = manifestAt(directory);
  const authorName = typeof author === "string" ? author : author?.name;
  return authorName ? [["package.json", `Author: ${authorName}`]] : [];
}
