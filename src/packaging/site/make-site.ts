/**
 * Builds the manual as a static site with a search, from the repository's Markdown.
 *
 * Usage: `make-site.ts OUTPUT_DIRECTORY [BASE_PATH]`. BASE_PATH is where the site will be served, such as
 * `/guacamole/manual/`, and `/` by default.
 */
import { existsSync, mkdtempSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { run, write } from "../package-tree.ts";
import { GENERATOR_DIRECTORY, installGenerator, ROOT } from "./generator.ts";
import { siteSources } from "./pages.ts";

const USAGE = "usage: make-site.ts OUTPUT_DIRECTORY [BASE_PATH]";

/** The page on releasing keeps its placeholders, because it is about any release. */
const FILLED_PAGE = /^(?!docs\/releasing\.md$).*\.md$/;

/**
 * @param root is the repository whose pages the site has.
 * @param fill replaces the placeholders in a page.
 */
export function makeSite(root: string, output: string, base: string, fill = (text: string) => text): void {
  if (!/^\/(?:[\w.~-]+\/)*$/.test(base))
    throw new Error(`'${base}' is no base path: write it like /guacamole/manual/, with both slashes`);
  // VitePress empties the directory, and `hashmap.json` shows that it has built a site there.
  if (existsSync(output) && readdirSync(output).length > 0 && !existsSync(join(output, "hashmap.json")))
    throw new Error(
      `${output} has files that are no site, and they would be deleted: choose another directory`,
    );

  installGenerator();
  // The pages must lie below the generator's packages, which they import once they are compiled.
  const sources = mkdtempSync(join(realpathSync(GENERATOR_DIRECTORY), "sources-"));
  try {
    for (const [path, content] of siteSources(root))
      write(join(sources, path), FILLED_PAGE.test(path) ? fill(content.toString()) : content);
    write(
      join(sources, ".vitepress/config.ts"),
      `import { vitepressConfig } from ${JSON.stringify(join(import.meta.dir, "vitepress-config.ts"))};\n` +
        `export default vitepressConfig(...${JSON.stringify([root, base])});\n`,
    );
    const vitepress = join(GENERATOR_DIRECTORY, "node_modules/vitepress/bin/vitepress.js");
    run([process.execPath, "--bun", vitepress, "build", sources, "--outDir", resolve(output)]);
  } finally {
    rmSync(sources, { recursive: true, force: true });
  }
}

if (import.meta.main) {
  try {
    const [output, base = "/", ...surplus] = process.argv.slice(2);
    if (!output || output.startsWith("-") || surplus.length > 0) throw new Error(USAGE);
    makeSite(ROOT, output, base);
  } catch (error) {
    process.stderr.write(`make-site: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
}
