/**
 * What a test file tests, as a hash: the product, and the file with everything that it uses. A result holds for as long as that hash stays
 * the same, on any machine and in any clone.
 *
 * A file uses what it imports, and what its string literals name: pages, fixtures, programs that it starts. Naming too much only repeats a
 * test, so a literal that could be a path counts as one. Of the recorded messages it uses only those that it names, so that a recording for
 * one test voids no other's result.
 */

import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { type FoundFile, listFiles } from "../source-tree.ts";
import { namesUsedIn, outputsPathOf } from "../wording/names.ts";
import { parseRecordings, type Recording } from "../wording/recordings.ts";

/** All of these go into the executable or its packages, or decide how they are built. */
const PRODUCT =
  /^(?:src\/|migrations\/|(?:package\.json|bun\.lock|bunfig\.toml|tsconfig\.json|Makefile|Containerfile|LICENSE)$)/;
const WORDING = "test/wording/";
const IS_CODE = /\.(?:tsx?|mjs)$/;
/** A literal, or the beginning of a template up to its first expression. Imports are such literals, too. */
const LITERAL = /["`](?:\$\{import\.meta\.dir\}\/)?([\w./-]+)(["`]|\$\{)/g;
const VARIABLE = /process\.env\["(\w+)"\]/g;
/** These say where things are or what is printed, or the test sets them itself. */
const OF_THE_MACHINE: ReadonlySet<string> = new Set([
  "PATH",
  "TMPDIR",
  "CHROMIUM",
  "ENCLOSURE_MARK",
  "TZ",
  "LOCPATH",
  "SHOW",
]);
/** Some tests read these through a helper. */
const NARROWING = /(?:^|_)SEEDS?$|^GUACAMOLE_TEST_/;

export type Environment = Readonly<Record<string, string | undefined>>;

/** The files of a clone at one moment. Each is read once, when it is first needed. */
export class TestedContent {
  readonly #files: ReadonlyMap<string, FoundFile>;
  readonly #bytes = new Map<string, Buffer>();
  readonly #named = new Map<string, readonly string[]>();
  #product: string | null = null;
  #recordings: readonly Recording[] | null = null;

  constructor(files: readonly FoundFile[] = listFiles()) {
    this.#files = new Map(files.map((file) => [file.path, file]));
  }

  /** @param environment the variables of the run. Those that the file reads, such as a seed, are part of what is tested. */
  hashOf(path: string, environment: Environment): string {
    const used = this.usedBy(path);
    const variables = this.#variablesOf(used, environment);
    this.#product ??= this.#hash([...this.#files.keys()].filter((each) => PRODUCT.test(each)));
    return Bun.SHA256.hash(
      JSON.stringify([this.#product, this.#hash(used), this.#wordingOf(used), variables]),
      "hex",
    );
  }

  /** The same for tests that read every file. In a worktree `.git` is a file, which names a path of the machine. */
  hashOfAll(environment: Environment): string {
    const all = [...this.#files.keys()].filter((path) => path !== ".git");
    const tests = all.filter((path) => path.startsWith("test/"));
    return Bun.SHA256.hash(JSON.stringify([this.#hash(all), this.#variablesOf(tests, environment)]), "hex");
  }

  /** The file itself and all that it uses besides the product, sorted. */
  usedBy(path: string): readonly string[] {
    const used = new Set([path, ...this.#at(outputsPathOf(path), false)]);
    for (const each of used) for (const named of this.#namedIn(each)) used.add(named);
    return [...used].toSorted();
  }

  #variablesOf(used: readonly string[], environment: Environment): readonly unknown[] {
    const read = new Set(
      used
        .filter((each) => IS_CODE.test(each))
        .flatMap((each) => [...this.#text(each).matchAll(VARIABLE)].map(([, name]) => name)),
    );
    return Object.entries(environment)
      .filter(
        ([name, value]) =>
          value !== undefined && (read.has(name) || NARROWING.test(name)) && !OF_THE_MACHINE.has(name),
      )
      .toSorted();
  }

  #wordingOf(used: readonly string[]): readonly Recording[] {
    this.#recordings ??= this.#at(`${WORDING}messages`, false).flatMap((path) =>
      parseRecordings(this.#text(path)),
    );
    const names = new Set(
      used.flatMap((path) => (IS_CODE.test(path) ? namesUsedIn({ path, text: this.#text(path) }) : [])),
    );
    return this.#recordings.filter(({ name }) => names.has(name));
  }

  #namedIn(path: string): readonly string[] {
    const named = this.#named.get(path) ?? (IS_CODE.test(path) ? this.#findNamed(path) : []);
    this.#named.set(path, named);
    return named;
  }

  #findNamed(path: string): readonly string[] {
    const text = this.#text(path);
    const folder = posix.dirname(path);
    const knowsItsFolder = text.includes("import.meta.dir");
    const named = [...text.matchAll(LITERAL)].flatMap(([, literal = "", end]) => {
      const isBeginning = end === "${";
      const isRelative = literal.startsWith(".") || knowsItsFolder;
      // A word such as "test" is no path, although the repository has a folder of that name.
      const isFromRoot = /^\w+\/\w|\.md$/.test(literal);
      const places = [...(isRelative ? [posix.join(folder, literal)] : []), ...(isFromRoot ? [literal] : [])];
      // The way up to the root or to a folder of tests names none of their files.
      return places
        .filter((place) => !`${folder}/`.startsWith(`${place.replace(/\/$/, "")}/`))
        .flatMap((place) => this.#at(place, isBeginning));
    });
    const listsItsFolder = /readdirSync\(import\.meta\.dir/.test(text);
    return [...named, ...(listsItsFolder ? this.#at(folder, false) : [])].filter(
      (each) => !PRODUCT.test(each) && !each.startsWith(WORDING) && !each.endsWith(".test.ts"),
    );
  }

  /** The file of that name, the files in the folder of that name, or all whose paths begin so. */
  #at(place: string, isBeginning: boolean): readonly string[] {
    if (!isBeginning && this.#files.has(place)) return [place];
    const beginning = isBeginning ? place : `${place.replace(/\/$/, "")}/`;
    return [...this.#files.keys()].filter((each) => each.startsWith(beginning));
  }

  #hash(paths: readonly string[]): string {
    const hasher = new Bun.CryptoHasher("sha256");
    for (const path of paths) hasher.update(`${path}\0${this.#read(path).length}\0`).update(this.#read(path));
    return hasher.digest("hex");
  }

  #text(path: string): string {
    return this.#read(path).toString();
  }

  #read(path: string): Buffer {
    const file = this.#files.get(path);
    if (file === undefined) throw new Error(`${path} is no file of this clone`);
    const bytes = this.#bytes.get(path) ?? readFileSync(file.absolutePath);
    this.#bytes.set(path, bytes);
    return bytes;
  }
}
