/** Finds the npm packages from which the executable is compiled. The licences and the SBOM list them. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** The fields of `package.json` that are read here. */
export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly description?: string;
  readonly license?: string;
  /** Old packages have this in place of `license`. */
  readonly licenses?: readonly { readonly type: string }[];
  readonly author?: string | { readonly name?: string };
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
}

export interface Dependency {
  readonly name: string;
  readonly version: string;
  readonly directory: string;
}

/**
 * Returns the runtime dependencies of guacamole and theirs, each version once, sorted by name.
 * @param root the root of the repository, in which the npm packages are installed.
 * @throws {Error} if a package is not installed.
 */
export function runtimeDependencies(root: string): readonly Dependency[] {
  const found = new Map<string, Dependency>();
  const visitDependenciesOf = (parent: string): void => {
    for (const name of importedNames(manifestAt(parent))) {
      const directory = installedDirectory(name, parent);
      const { version } = manifestAt(directory);
      if (found.has(`${name} ${version}`)) continue;
      found.set(`${name} ${version}`, { name, version, directory });
      visitDependenciesOf(directory);
    }
  };
  visitDependenciesOf(root);
  return [...found].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, dependency]) => dependency);
}

export function manifestAt(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, "package.json"), "utf8")) as Manifest;
}

/** A package also imports its optional dependencies, which Bun installs, and the peers that it requires. */
function importedNames(manifest: Manifest): readonly string[] {
  const { dependencies, optionalDependencies, peerDependencies = {}, peerDependenciesMeta } = manifest;
  const peers = Object.keys(peerDependencies).filter((name) => !peerDependenciesMeta?.[name]?.optional);
  return [...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers];
}

/** Searches as the bundler does, because a package may have its own version of a dependency. */
function installedDirectory(name: string, from: string): string {
  const directory = join(from, "node_modules", name);
  if (existsSync(directory)) return directory;
  if (dirname(from) === from) throw new Error(`${name} is not installed: run 'make setup'`);
  return installedDirectory(name, dirname(from));
}
