/** Describes the Bun that runs this script, which has also compiled the executables and is part of them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { manifestAt } from "../dependencies.ts";
import { BUN_LIBRARIES, type BunLibrary, REVIEWED_BUN, VERSIONS_OF_NO_LIBRARY } from "./bun-libraries.ts";
import {
  bundledComponent,
  type Component,
  type LicenceText,
  licenceSource,
  licenceTextsIn,
  ROOT,
} from "./component.ts";

type Versions = Readonly<Record<string, string | undefined>>;

/** Bun's own package has no licence file, but this one has Bun's manual. */
const BUN_TYPES = join(ROOT, "node_modules/bun-types");
const LICENCE_PAGE = "docs/project/license.mdx";
const REVIEW = "Review src/packaging/notices/bun-libraries.ts, as docs/releasing.md says.";

export const readBunLicencePage = (): string => readFileSync(join(BUN_TYPES, LICENCE_PAGE), "utf8");

/**
 * @param versions is `process.versions`.
 * @param pageVersion is the version of Bun that the licence page describes.
 * @throws {Error} if the list of libraries was not made for this Bun.
 */
export function requireReviewedBun(versions: Versions, pageVersion = manifestAt(BUN_TYPES).version): void {
  const bun = versions["bun"];
  if (bun !== REVIEWED_BUN)
    throw new Error(`The licences are those of Bun ${REVIEWED_BUN}, but this is Bun ${bun}. ${REVIEW}`);
  if (pageVersion !== bun)
    throw new Error(`bun-types ${pageVersion} has another Bun's licences. Set it to ${bun} in package.json.`);
  const listed = BUN_LIBRARIES.flatMap(({ versionKey }) => versionKey ?? []);
  const unlisted = Object.keys(versions).filter(
    (key) => ![...listed, ...VERSIONS_OF_NO_LIBRARY].includes(key),
  );
  if (unlisted.length > 0)
    throw new Error(`The licences lack ${unlisted.join(", ")}, which Bun ${bun} reports. ${REVIEW}`);
  const gone = listed.filter((key) => versions[key] === undefined);
  if (gone.length > 0) throw new Error(`Bun ${bun} reports no version of ${gone.join(", ")}. ${REVIEW}`);
}

/** Returns the names in the first column of a table on Bun's licence page. @throws {Error} if it has none. */
export function namesUnder(heading: string, page: string): readonly string[] {
  const section = page.split(/^## /m).find((each) => each.startsWith(`${heading}\n`)) ?? "";
  const names = [...section.matchAll(/^\|[^|[]*\[`?([^`\]]+)/gm)].map(([, name = ""]) => name);
  if (names.length === 0) throw new Error(`Bun's ${LICENCE_PAGE} has no table '${heading}'. ${REVIEW}`);
  return names;
}

/** @throws {Error} if the list of libraries was not made for this Bun. */
export function bunComponent(): Component {
  requireReviewedBun(process.versions);
  const page = readBunLicencePage();
  const packages = ["Polyfills", "Type declarations"].flatMap((heading) => namesUnder(heading, page));
  return {
    name: "bun",
    version: Bun.version,
    license: "MIT",
    website: null,
    texts: [[`${LICENCE_PAGE} in bun-types`, page]],
    parts: [...BUN_LIBRARIES.map(libraryComponent), ...packages.map(bundledComponent)],
  };
}

function libraryComponent(library: BunLibrary): Component {
  const { name, license, website, versionKey, npmPackage, copiedFrom, notices } = library;
  const texts: LicenceText[] = [];
  if (notices !== undefined) texts.push(["notice", notices.join("\n")]);
  if (npmPackage !== undefined) texts.push(...licenceTextsIn(licenceSource(npmPackage)));
  if (copiedFrom !== undefined)
    texts.push([
      copiedFrom,
      readFileSync(join(import.meta.dir, `texts/${name.toLowerCase()}.licence`), "utf8"),
    ]);
  const version = versionKey === undefined ? null : (process.versions[versionKey] ?? null);
  return { name, version, license, website, texts, parts: [] };
}
