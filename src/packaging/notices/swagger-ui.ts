/** Describes the packages inside the two files of Swagger UI that the executable serves. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { bundledComponent, type Component, npmComponent } from "./component.ts";

const SCRIPT = "swagger-ui-bundle.js";
/** The bundler's report lists the script's packages. The source map beside it is from an older build. */
const REPORT = "log.bundle-sizes.swagger-ui.txt";
/** The style sheet contains Tachyons, which in turn contains normalize.css. */
const STYLE_PACKAGES = ["normalize.css", "tachyons-sass"];

/**
 * @param directory the installed package `swagger-ui-dist`.
 * @throws {Error} if the packages in the script cannot be listed, or the licence of one is not at hand.
 */
export function swaggerUiComponent(directory: string): Component {
  const read = (name: string) => readFileSync(join(directory, name), "utf8");
  const names = read(REPORT).match(/[@\w][\w./-]*(?=: [\d.]+ [KM]?B)/g);
  if (names === null) throw new Error(`${REPORT} of swagger-ui-dist no longer lists the bundled packages`);
  const versions = statedVersions(read(SCRIPT));
  const parts = [...new Set([...names, ...STYLE_PACKAGES])]
    .toSorted()
    .map((name) => ({ ...bundledComponent(name), version: versions.get(name) ?? null }));
  const own = npmComponent(directory);
  return { ...own, texts: [...own.texts, [`${SCRIPT}.LICENSE.txt`, read(`${SCRIPT}.LICENSE.txt`)]], parts };
}

/** Swagger UI publishes no versions of what it bundles, but a few packages state theirs in the script. */
function statedVersions(script: string): ReadonlyMap<string, string> {
  const statements = script.matchAll(/\b([A-Z]\w+)\.version="(\d[\w.-]*)"/g);
  return new Map([...statements].map(([, name = "", version = ""]) => [name.toLowerCase(), version]));
}
