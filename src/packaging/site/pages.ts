/** Chooses the files of the site, and its sidebar, by following the links in the repository's Markdown. */
import { readFileSync, statSync } from "node:fs";
import { extname, join, posix } from "node:path";

/** The site has these pages, and everything that their links lead to. */
const FIRST_PAGES = ["README.md", "docs/README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"];
const INDEX = "docs/README.md";
const IMAGE = /\.(?:png|jpg|svg)$/;

export interface SidebarGroup {
  readonly text: string;
  readonly items: readonly { readonly text: string; readonly link: string }[];
}

/** Returns where a file of the repository lies among the site's sources. Any file but an image becomes a page. */
export function sitePathOf(path: string): string {
  if (IMAGE.test(path)) return path;
  return path.endsWith(".md") ? path.replace(/(^|\/)README\.md$/, "$1index.md") : `${path}.md`;
}

/** Returns the contents of the site's sources, by their paths. */
export function siteSources(root: string): ReadonlyMap<string, string | Uint8Array> {
  const paths = new Set(FIRST_PAGES);
  for (const path of paths)
    if (path.endsWith(".md"))
      for (const link of linksIn(root, path, readFileSync(join(root, path), "utf8"))) paths.add(link.path);
  return new Map(
    [...paths].map((path) => {
      const content = readFileSync(join(root, path));
      return [sitePathOf(path), sitePathOf(path) === `${path}.md` ? listing(path, `${content}`) : content];
    }),
  );
}

/** Lists the pages of the manual's index, under its headings, in its order and with its labels. */
export function sidebarOf(root: string): readonly SidebarGroup[] {
  const [, ...sections] = readFileSync(join(root, INDEX), "utf8").split(/^## /m);
  return sections.map((section) => ({
    text: asSidebarText(section.slice(0, section.indexOf("\n"))),
    items: linksIn(root, INDEX, section).map(({ label, path }) => ({
      text: asSidebarText(label),
      link: `/${sitePathOf(path)}`,
    })),
  }));
}

/** The sidebar takes HTML. */
function asSidebarText(markdown: string): string {
  return markdown.replaceAll("`", "").replaceAll("<", "&lt;");
}

/** Returns the links to files of the repository in a text of the page. VitePress reports those that lead nowhere. */
function linksIn(root: string, page: string, text: string): readonly { label: string; path: string }[] {
  return [...text.matchAll(/([^[\]]*)\]\(([^)#\s:]+)[)#]/g)]
    .map(([, label = "", target = ""]) => ({ label, path: posix.join(posix.dirname(page), target) }))
    .filter(({ path }) => statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
    .filter(({ path }) => !path.startsWith("../"));
}

/** The site shows a linked source file itself, because it does not know where the repository is hosted. */
function listing(path: string, text: string): string {
  const fence = "`".repeat(8);
  return `# \`${path}\`\n\n${fence}${extname(path).slice(1)}\n${text.trimEnd()}\n${fence}\n`;
}
